/** How long a prefetched job may wait for a slot before it is returned to the queue. */
export const maxWaitMs = 250;
/** How long a prefetched job is expected to wait at most. The margin absorbs variation between jobs. */
const plannedWaitMs = 100;
/** How much of a slow job's duration is remembered after each faster job. */
const decay = 7 / 8;

/**
 * Decides how many jobs a worker prefetches: only as many as it is likely to start soon, and no more than it
 * has run since it last returned jobs. These heuristics save requests; no guarantee depends on them.
 */
export class Depth {
  readonly #max: number;
  readonly #concurrency: number;
  /** The number of jobs that have finished since the latest restart. */
  #finished = 0;
  /** The recent peak of the time that a job occupies a slot. */
  #jobMs = 0;

  constructor(max: number, concurrency: number) {
    this.#max = max;
    this.#concurrency = concurrency;
  }

  get value(): number {
    const startable = Math.floor(plannedWaitMs / this.#jobMs) * this.#concurrency;
    return Math.min(this.#max, this.#finished, startable);
  }

  /** Records that a job occupied its slot for `ms`. */
  finished(ms: number): void {
    this.#finished++;
    // The cap lets a worker recover quickly from a single very slow job.
    this.#jobMs = Math.max(Math.min(ms, 4 * maxWaitMs), decay * this.#jobMs);
  }

  /** Starts again from 0, because prefetching did not pay off. */
  restart(): void {
    this.#finished = 0;
  }
}
