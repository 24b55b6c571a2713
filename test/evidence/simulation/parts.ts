import { availableParallelism } from 'node:os';
import type { Probe } from '../../../src/base/probes.js';
import { playEndurances } from '../connections/play.js';
import type { Workload } from '../workload/workload.js';
import { checkLeaks } from './check-leaks.js';
import type { Check } from './check.js';
import { playScenarios } from './clusters.js';
import { playCorpus } from './corpus.js';
import { playTwice } from './determinism.js';
import { playLasting } from './lasting.js';
import { playMonth } from './month.js';
import { playPlacements } from './placements.js';
import { playSeeds } from './seeds.js';
import type { SimulatedWorkload } from './simulated-workload.js';

export type Part = () => Promise<readonly Check[]>;

export interface PartsOptions {
  /** The root of the checkout, with a trailing "/". */
  readonly root: string;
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
const places: readonly Probe[] = [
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
export function shortPartsOf({ root, workloads, firstSeed, maxSeconds }: PartsOptions): Record<string, Part> {
  const microRuns = 40;
  return {
    corpus: () => playCorpus(root),
    seeds: () =>
      playSeeds({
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
  root,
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
    play: (workload: Workload) => Promise<Check>,
  ): Promise<Check[]> => {
    const checks: Check[] = [];
    for (const workload of some) checks.push(await play(workload));
    return checks;
  };
  const withRounds = workloads.filter((workload) => 'turn' in workload);
  const withTwoClients = withRounds.filter(({ name }) => ['mutex', 'election'].includes(name));
  // A round of every-method waits for longer than the limit even without a fault.
  const withShortRounds = withRounds.filter(({ name }) => name !== 'every-method');
  return {
    corpus: () => playCorpus(root),
    determinism: async () => [await playTwice(withRounds, isLong ? 1_000 : 100)],
    placements: () => each(withTwoClients, (workload) => playPlacements(workload, places, isLong ? 1 : 9)),
    lasting: () => each(withShortRounds, (workload) => playLasting(workload, isLong ? 1 : 5)),
    month: () => playMonth(isLong ? 30 : 5),
    leaks: () => checkLeaks(withRounds),
    scenarios: () => playScenarios(isLong, scenarios),
    connections: () => playEndurances(isLong, connection),
    seeds: () =>
      playSeeds({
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
