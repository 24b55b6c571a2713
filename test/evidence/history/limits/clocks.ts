import { parseFacts, textOf } from '../facts.js';
import { type InjectedFaults, latencyOf } from '../injected-faults.js';
import type { JobHistory } from '../jobs/job-history.js';

/** The clocks of a simulated run, before any fault. */
export interface ClockSettings {
  /** The wall-clock time of all processes at time 0. */
  readonly wallStart: number;
  /** The rate of the fastest clock, and at least 1. */
  readonly maxRate: number;
}

/** The latency of the workloads with limits. */
export const ordinaryLatencyMs = 10;
/** The messages that a new limit keeper may need until it has made its first read. */
const firstReadMessages = 20;
/** A worker of format 2 keeps its mirror for at least this long after it opened it or found itself dispatching. */
const mirrorKeptMs = 60_000;
/** Stored times are rounded. */
const roundingMs = 2;
/** The changes of one transaction are recorded within this time. */
const momentMs = 0.01;

/** Bounds what the clocks of a run can show, and finds when a limit may depend on their agreement. */
export class Clocks {
  readonly #settings: ClockSettings;
  readonly #faults: InjectedFaults;
  /** Each change of the limit keeper. */
  readonly #keepers: { readonly at: number; readonly name: string | undefined }[] = [];
  /** In format 2: each turn. */
  readonly #turns: readonly { readonly at: number; readonly worker: string }[];

  constructor({ changes, prefix, faults }: JobHistory, settings: ClockSettings) {
    this.#settings = settings;
    this.#faults = faults;
    this.#turns = changes
      .filter(({ key }) => key === `${prefix}live/turn`)
      .map(({ at, value }) => ({ at, worker: textOf(parseFacts(value), 'worker') }));
    const tickets = new Map<string, string>();
    for (const { key, type, value, at } of changes) {
      if (!key.startsWith(`${prefix}limit-keepers/`)) continue;
      const [before] = tickets.keys();
      if (type === 'delete') tickets.delete(key);
      else tickets.set(key, (JSON.parse(value) as { holder: { name: string } }).holder.name);
      const [first] = tickets;
      if (first?.[0] !== before) this.#keepers.push({ at, name: first?.[1] });
    }
  }

  /** Returns the longest time that any process can measure between two events. */
  elapsed(from: number, to: number): number {
    return (to - from) * this.#settings.maxRate + roundingMs;
  }

  /** Returns a time that no wall clock has passed. */
  latestWall(at: number): number {
    const aheadMs = this.#faults.wallJumpsUntil(at).reduce((sum, ms) => sum + Math.max(0, ms), 0);
    return this.#settings.wallStart + this.elapsed(0, at) + aheadMs;
  }

  /** Checks whether a limit keeper or dispatcher may, by `now`, have found a write in its first read instead of watching it. */
  mayBeInherited(writtenAt: number, now: number): boolean {
    if (this.#turns.length > 0) return this.#hasNewDispatcher(writtenAt, now);
    const keeper = this.#keepers.findLast(({ at }) => at <= now);
    if (keeper?.name === undefined) return true;
    const faults = this.#faults.delaying({ from: writtenAt, to: writtenAt }, keeper.name);
    const latencyMs = latencyOf(faults.filter(({ what }) => what !== 'jumpWall'));
    return writtenAt < keeper.at + firstReadMessages * Math.max(ordinaryLatencyMs, latencyMs);
  }

  /** Only an earlier turn proves that a worker had a mirror. The turn that ends a pause is recorded a moment later. */
  #hasNewDispatcher(from: number, to: number): boolean {
    const workersBetween = (start: number, end: number): Set<string> =>
      new Set(this.#turns.filter(({ at }) => start < at && at <= end).map(({ worker }) => worker));
    const [before, after] = [
      workersBetween(to - mirrorKeptMs, from + momentMs),
      workersBetween(from + momentMs, to + momentMs),
    ];
    return !after.isSubsetOf(before);
  }
}
