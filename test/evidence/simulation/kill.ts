import type { SimulatedMutant } from '../mutants/mutant.js';
import { type Check, check } from './check.js';
import { drawFor } from './plan.js';
import { run } from './run.js';
import { eachMutant, search } from './search.js';
import { workloadNamed } from './workloads.js';

/** Only guards against a hang. A mutant gets little CPU time while real clusters run beside it. */
const limitMs = 300_000;

/**
 * Runs each mutant with its recorded seed, which must violate the recorded invariant. The same seeds must
 * pass with the unmodified library.
 */
export async function killMutants(mutants: readonly SimulatedMutant[]): Promise<Check[]> {
  const checks: Check[] = [];
  await eachMutant(mutants, async (mutant) => {
    const { workload, size, seed, rule } = mutant.simulation;
    const { what } = await search(mutant, { firstSeed: seed, lastSeed: seed, limitMs, rule });
    const title = `mutant: ${mutant.name}: ${workload}, ${size}, seed ${seed}`;
    const shown = `${rule}: ${what?.split('\n')[0]?.slice(0, 120) ?? 'not violated'}`;
    checks.push(check(title, what !== undefined, shown));
  });
  const killed = checks.filter(({ state }) => state === 'passed').length;
  const figures = `${killed} of ${mutants.length}; by ${countByRule(mutants)}`;
  checks.push(check('mutants: all are killed', killed === mutants.length, figures));
  const innocent = await playInnocent(mutants);
  checks.push(
    check('mutants: their seeds pass with the unmodified library', innocent === undefined, innocent),
  );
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

/** Runs the mutants' seeds with the unmodified library, and describes the first violation, if any. */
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
