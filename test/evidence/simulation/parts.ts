import { availableParallelism } from 'node:os';
import type { Probe } from '../../../src/base/probes.js';
import { runEnduranceTests } from '../connections/run.js';
import type { Workload } from '../workload/workload.js';
import { checkLeaks } from './check-leaks.js';
import type { Check } from './check.js';
import { runOnOtherVersions, runScenarios } from './clusters.js';
import { runCorpus } from './corpus.js';
import { checkDeterminism } from './determinism.js';
import { runPermanentFaults } from './permanent-faults.js';
import { runMonth } from './month.js';
import { runPlacements } from './placements.js';
import { runSeeds } from './seeds.js';
import type { SimulatedWorkload } from './simulated-workload.js';

export type Part = () => Promise<readonly Check[]>;

export interface PartsOptions {
  readonly workloads: readonly SimulatedWorkload[];
  readonly isLong: boolean;
  /** The CPU time that each process spends on seeds. */
  readonly seconds: number;
  /** The minimum number of micro runs per workload. */
  readonly atLeast: number;
  /** The wall-clock limit for seeds. It applies when the CPUs are busy or more seeds are needed. */
  readonly maxSeconds: number;
  readonly firstSeed: number;
  /**
   * The numbers of the scenarios to run on real clusters.
   *
   * @default all
   */
  readonly scenarios?: readonly number[] | undefined;
  /**
   * Selects the connection tests whose titles contain this string.
   *
   * @default all
   */
  readonly connection?: string | undefined;
}

/** The probes at which faults are placed: all that a lock and an election pass without a compaction. */
const pairedProbes: readonly Probe[] = [
  'session.granted',
  'ticket.take',
  'ticket.taken',
  'ticket.waiting',
  'line.watching',
  'hold.granted',
  'hold.release',
  'keep-alive.send',
];

/** The parts of `--short`. They run the same seeds on every machine, too few to require rare states. */
export function shortPartsOf({ workloads, firstSeed, maxSeconds }: PartsOptions): Record<string, Part> {
  const microRuns = 20;
  return {
    corpus: runCorpus,
    seeds: () =>
      runSeeds({
        workloads,
        processes: 1,
        firstSeed,
        slice: microRuns,
        seconds: 0,
        atLeast: microRuns,
        timesReached: 0,
        atMost: microRuns,
        maxSeconds,
      }),
  };
}

/** All parts of a run, in order. docs/internals/evidence.md describes each. */
export function partsOf({
  workloads,
  isLong,
  seconds,
  atLeast,
  maxSeconds,
  firstSeed,
  scenarios,
  connection,
}: PartsOptions): Record<string, Part> {
  const each = async (
    some: readonly Workload[],
    run: (workload: Workload) => Promise<Check>,
  ): Promise<Check[]> => {
    const checks: Check[] = [];
    for (const workload of some) checks.push(await run(workload));
    return checks;
  };
  const withRounds = workloads.filter((workload) => 'runRound' in workload);
  const withTwoClients = withRounds.filter(({ name }) => ['mutex', 'election'].includes(name));
  // A round of every-method waits for longer than the limit even without a fault.
  const withShortRounds = withRounds.filter(
    ({ name }) => !/^every-method$|(quiet|silent)-work-queue$/.test(name),
  );
  return {
    corpus: runCorpus,
    determinism: async () => [await checkDeterminism(withRounds, isLong ? 1_000 : 100)],
    placements: () =>
      each(withTwoClients, (workload) => runPlacements(workload, pairedProbes, isLong ? 1 : 9)),
    lasting: () => each(withShortRounds, (workload) => runPermanentFaults(workload, isLong ? 1 : 5)),
    month: () => runMonth(isLong ? 30 : 5),
    leaks: () => checkLeaks(withRounds),
    scenarios: () => runScenarios({ extent: isLong ? 'full' : 'standard', only: scenarios }),
    versions: () => runOnOtherVersions(isLong ? 'all' : 'standard'),
    connections: () => runEnduranceTests(isLong, connection),
    seeds: () =>
      runSeeds({
        workloads,
        processes: Math.min(2, availableParallelism()),
        firstSeed,
        slice: 100,
        seconds,
        atLeast,
        timesReached: isLong ? 100 : 1,
        atMost: (isLong ? 20 : 3) * atLeast,
        maxSeconds,
      }),
  };
}
