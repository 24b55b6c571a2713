import type { SimulatedMutant } from '../mutants/mutant.js';
import { type Check, check } from './check.js';
import { drawFor } from './plan.js';
import { run } from './run.js';
import { eachMutant, search } from './search.js';
import { workloadNamed } from './workloads.js';

/** Only against a hang: beside real clusters a mutant gets what they leave of the processors. */
const limitMs = 300_000;

/** Plays with a broken library the seed that first showed it: it breaks the same rule again. With the library as it is nothing shows. */
export async function killMutants(mutants: readonly SimulatedMutant[]): Promise<Check[]> {
  const checks: Check[] = [];
  await eachMutant(mutants, async (mutant) => {
    const { workload, size, seed, rule } = mutant.simulation;
    const { what } = await search(mutant, { firstSeed: seed, lastSeed: seed, limitMs, rule });
    const title = `mutant: ${mutant.name}: ${workload}, ${size}, seed ${seed}`;
    const shown = `${rule}: ${what?.split('\n')[0]?.slice(0, 120) ?? 'not broken'}`;
    checks.push(check(title, what !== undefined, shown));
  });
  const killed = checks.filter(({ state }) => state === 'passed').length;
  const figures = `${killed} of ${mutants.length}; by ${countByRule(mutants)}`;
  checks.push(check('mutants: all show', killed === mutants.length, figures));
  const innocent = await playInnocent(mutants);
  checks.push(check('mutants: without them their seeds show nothing', innocent === undefined, innocent));
  return checks;
}

function countByRule(mutants: readonly SimulatedMutant[]): string {
  const counts = new Map<string, number>();
  for (const { simulation } of mutants) counts.set(simulation.rule, (counts.get(simulation.rule) ?? 0) + 1);
  return [...counts]
    .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
    .map(([rule, count]) => `${rule} ${count}`)
    .join(', ');
}

/** @returns what a seed shows though nothing is broken */
async function playInnocent(mutants: readonly SimulatedMutant[]): Promise<string | undefined> {
  const seeds = new Map(
    mutants.map(({ simulation: each }) => [`${each.workload} ${each.size} ${each.seed}`, each]),
  );
  for (const { workload: name, size, seed } of seeds.values()) {
    const workload = workloadNamed(name);
    const [violation] = (await run(drawFor(workload, size, seed), workload, { trace: false })).violations;
    if (violation) return `${name}, ${size}, seed ${seed}: ${violation.rule}: ${violation.what}`;
  }
  return undefined;
}
