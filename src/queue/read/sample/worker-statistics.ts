import type { Rate } from '../../../core/rate-tokens/rate.js';
import type { WorkerProfile } from '../../model/worker-profile.js';
import type { Worker } from './activity.js';

/** A worker has no ticket for a moment between two jobs, so its count is kept for a while. */
const keepCountMs = 600_000;

/** The durations of a queue's jobs, according to the worker that reports the longest. */
export interface Durations {
  readonly usualMs: number;
  readonly longestMs: number;
}

/** The limits in the workers' code. */
export interface DefaultLimits {
  readonly maxRunning?: number | undefined;
  readonly rate?: Rate | undefined;
  /** Undefined if no worker reports the defaults for groups. */
  readonly groupConcurrency?: number | undefined;
  readonly groupRate?: Rate | undefined;
  readonly strictGroupOrder?: boolean;
}

/** Accumulates the figures that the workers of a queue report. */
export class WorkerStatistics {
  /** The latest reported durations. They are kept when the workers restart. */
  durations: Durations | undefined;
  /** The latest reported limits. They are kept while no worker has a ticket. */
  defaults: DefaultLimits = {};
  readonly #failures = new Map<
    string,
    { readonly count: number; readonly revision: bigint; readonly seenAt: number }
  >();

  /** @returns the number of attempts that have failed since the previous call */
  observe(workers: readonly Worker[], now: number): number {
    const timed = workers.flatMap(({ profile: { usualMs, longestMs = 0 } = {} }) =>
      usualMs === undefined ? [] : [{ usualMs, longestMs }],
    );
    if (timed.length > 0)
      this.durations = {
        usualMs: Math.max(...timed.map(({ usualMs }) => usualMs)),
        longestMs: Math.max(...timed.map(({ longestMs }) => longestMs)),
      };
    if (workers.length > 0) this.defaults = defaultsOf(workers.flatMap(({ profile }) => profile ?? []));
    let failed = 0;
    for (const { key, revision, profile: { failures = 0 } = {} } of workers) {
      const previous = this.#failures.get(key);
      if (previous && revision < previous.revision) continue; // its newer tickets are gone
      // The count starts over if a process restarts with the same name and process id.
      if (previous) failed += failures >= previous.count ? failures - previous.count : failures;
      this.#failures.set(key, { count: failures, revision, seenAt: now });
    }
    for (const [key, { seenAt }] of this.#failures)
      if (now - seenAt > keepCountMs) this.#failures.delete(key);
    return failed;
  }
}

function defaultsOf(profiles: readonly WorkerProfile[]): DefaultLimits {
  return {
    maxRunning: Math.max(0, ...profiles.map(({ maxRunning = 0 }) => maxRunning)) || undefined,
    rate: profiles.find(({ rate }) => rate)?.rate,
    groupConcurrency:
      Math.max(0, ...profiles.map(({ groupConcurrency = 1 }) => groupConcurrency)) || undefined,
    groupRate: profiles.find(({ groupRate }) => groupRate)?.groupRate,
    strictGroupOrder: profiles.some(({ strictGroupOrder }) => strictGroupOrder),
  };
}
