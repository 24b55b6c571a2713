import { availableParallelism } from 'node:os';
import { Mutex } from 'async-mutex';
import { drawFor } from '../simulation/plan.js';
import { run } from '../simulation/run.js';
import { simulatedWorkloadNamed } from '../simulation/workloads.js';
import { editsOf, type Mutant, type Test } from './mutant.js';
import { runTest, search } from './search.js';

export interface Verdict {
  readonly isKilled: boolean;
  readonly reason: string;
}

/**
 * Over ten times the seeds that the rarer mutants need on average (about 400 and 40), so that a change of scheduling
 * is unlikely to hide one. A search stops at the first kill, so only a survivor costs that many.
 */
const defaultMaxSeeds = { micro: 5_000, full: 500 };
/** Control runs share this process, so they must not overlap. */
const control = new Mutex();

/** Searches, for each mutant, for a seed that violates its rule and passes with the unmodified library. */
export async function kill(
  mutants: readonly Mutant[],
  firstSeed: number,
  onVerdict: (mutant: Mutant, verdict: Verdict) => void,
): Promise<void> {
  const pending = [...mutants];
  const work = async (): Promise<void> => {
    for (let mutant = pending.shift(); mutant; mutant = pending.shift()) {
      const verdict = await simulate(mutant, firstSeed).catch((error: unknown) => ({
        isKilled: false,
        reason: String(error),
      }));
      onVerdict(mutant, verdict);
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));
}

async function runAgainst(mutant: Mutant, test: Test): Promise<Verdict> {
  const { ran, failed } = await runTest(editsOf(mutant), test);
  return { isKilled: failed > 0, reason: `${failed} of ${ran} tests with "${test.title}" failed` };
}

async function simulate(mutant: Mutant, firstSeed: number): Promise<Verdict> {
  if ('test' in mutant) return runAgainst(mutant, mutant.test);
  const { simulation } = mutant;
  const lastSeed = firstSeed + (simulation.maxSeeds ?? defaultMaxSeeds[simulation.size]) - 1;
  const { seed, what } = await search(editsOf(mutant), { ...simulation, firstSeed, lastSeed });
  if (seed === undefined) return { isKilled: false, reason: what };
  const workload = simulatedWorkloadNamed(simulation.workload);
  const plan = drawFor(workload, simulation.size, seed);
  const [violation] = (await control.runExclusive(() => run(plan, workload, { trace: false }))).violations;
  return violation
    ? {
        isKilled: false,
        reason: `seed ${seed} fails without the mutant: ${violation.rule}: ${violation.what}`,
      }
    : { isKilled: true, reason: `seed ${seed}: ${simulation.rule}: ${what}` };
}
