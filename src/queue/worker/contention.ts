import type { Runtime } from '../../base/runtime.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import type { WaitingJob } from '../model/search.js';
import { maxSpares } from './claim.js';

/** Bounds the pause after a large claim has lost all its jobs to other processes. */
const maxPauseMs = 250;
/** A read is stale after this many round trips, or once others have probably claimed this many more jobs. */
const staleAfter = 5;

/** A claim that got no job. */
interface LostClaim {
  readonly wanted: number;
  readonly tookMs: number;
  readonly age: number | undefined;
}

/**
 * Adapts the claims of a process to the jobs that others claim first. No guarantee depends on it.
 *
 * The `age` of a read is the number of round trips between its response and the claim that uses it.
 */
export class ClaimContention {
  /** Whether a claim has lost even the maximum of spares since the latest success. */
  isCongested = false;
  readonly #runtime: Runtime;
  /** The number of consecutive lost claims, and the key of the first job of the latest. */
  #losses: { readonly count: number; readonly key: string | undefined } | undefined;
  /** The moving average of the jobs that others claim per round trip. */
  #rate = 0;
  #roundTripMs = 0;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Returns how many jobs a claim should name beyond those it wants. */
  spares(age = 0): number {
    const gone = this.#rate * (1 + age);
    // The square root is the standard deviation of a number of independent claims.
    return this.#rate < 0.1 ? 0 : Math.min(maxSpares, Math.ceil(gone + Math.sqrt(gone)) + 1);
  }

  /** The spares that a search has to find, so that they last until it is stale. */
  get sparesToRead(): number {
    return Math.min(maxSpares, this.spares() + staleAfter);
  }

  /** Records that the response to a claim has arrived, and returns a function for the age of its reads. */
  responded(sentAt: number): () => number {
    const now = this.#runtime.now();
    this.#roundTripMs = average(this.#roundTripMs || now - sentAt, now - sentAt);
    return () => (this.#runtime.now() - now) / (this.#roundTripMs || Number.EPSILON);
  }

  isStale(age: number): boolean {
    return age * Math.max(1, this.#rate) > staleAfter;
  }

  /** Records that a claim got a job after `skipped` that were gone. */
  won(skipped: number, age = 0): void {
    this.#rate = average(this.#rate, skipped / (1 + age));
    this.#losses = undefined;
    this.isCongested = false;
  }

  /** Records that a claim got none of `jobs`, and returns how long to pause. */
  lost(jobs: readonly WaitingJob[], { wanted, tookMs, age = 0 }: LostClaim): number {
    if (this.isStale(age)) return 0;
    const before = this.#losses;
    this.#losses = { count: (before?.count ?? 0) + 1, key: jobs[0]?.key };
    // No other process had claimed the job, so a condition keeps failing.
    if (before?.key === this.#losses.key) return backoffMs(this.#runtime, 1, defaultBackoff);
    if (wanted > maxSpares) {
      // A large claim has no room for enough spares, so collisions would only slow down the winner.
      this.#rate = 0;
      return this.#runtime.random() * Math.min(maxPauseMs, tookMs * 2 ** (1 + this.#losses.count));
    }
    // A loss shows only a lower bound, so the average would need many of them to reach a new level.
    const rate = (jobs.length + 1) / (1 + age);
    const isNewLevel = before !== undefined || this.spares() === 0;
    this.#rate = Math.max(this.#rate, isNewLevel ? rate : average(this.#rate, rate));
    this.isCongested ||= jobs.length === wanted + maxSpares;
    return 0;
  }
}

function average(previous: number, sample: number): number {
  return previous + (sample - previous) / 4;
}
