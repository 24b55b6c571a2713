import type { Worker } from './activity.js';

/** A worker has no ticket for a moment between two jobs, so its count is kept for a while. */
const keepCountMs = 600_000;

/** The durations of a queue's jobs, according to the worker that reports the longest. */
export interface Durations {
  readonly usualMs: number;
  readonly longestMs: number;
}

/** Accumulates the figures that the workers of a queue report. */
export class WorkerStatistics {
  /** The latest reported durations. They are kept when the workers restart. */
  durations: Durations | undefined;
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
