import type { Runtime } from '../../base/runtime.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import type { WaitingJob } from '../model/search.js';
import { maxSpares } from './claim.js';

/** Bounds the pause after a large claim has lost all its jobs to other processes. */
const maxPauseMs = 250;

/** Adapts the claims of a process to the jobs that others claim first. No guarantee depends on it. */
export class ClaimContention {
  /** How many jobs a claim should name beyond those it wants. */
  spares = 0;
  /** Whether a claim has lost even the maximum of spares since the latest success. */
  isCongested = false;
  readonly #runtime: Runtime;
  /** The number of consecutive lost claims, and the key of the first job of the latest. */
  #losses: { readonly count: number; readonly key: string | undefined } | undefined;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** The spares that a search has to find, in case the claim that carries it is lost. */
  get sparesToRead(): number {
    return sparesFor(this.spares + 1);
  }

  /** Returns when others will probably have claimed all the jobs in a response that has just arrived. */
  staleAt(sentAt: number): number {
    const now = this.#runtime.now();
    return now + ((now - sentAt) * maxSpares) / Math.max(this.spares, sparesFor(1));
  }

  /** Records that a claim got a job after `skipped` that were gone. */
  won(skipped: number): void {
    this.#follow(skipped);
    this.#losses = undefined;
    this.isCongested = false;
  }

  /** Records that a claim got none of `jobs`, and returns how long to pause. */
  lost(jobs: readonly WaitingJob[], wanted: number, tookMs: number): number {
    const before = this.#losses;
    this.#losses = { count: (before?.count ?? 0) + 1, key: jobs[0]?.key };
    // No other process had claimed the job, so a condition keeps failing.
    if (before?.key === this.#losses.key) return backoffMs(this.#runtime, 1, defaultBackoff);
    if (wanted > maxSpares) {
      // A large claim has no room for enough spares, so collisions would only slow down the winner.
      this.spares = 0;
      return this.#runtime.random() * Math.min(maxPauseMs, tookMs * 2 ** (1 + this.#losses.count));
    }
    this.#follow(jobs.length);
    this.isCongested ||= jobs.length === wanted + maxSpares;
    return 0;
  }

  /** Follows the recent peak. */
  #follow(gone: number): void {
    this.spares = Math.max(Math.floor(0.9 * this.spares), sparesFor(gone));
  }
}

function sparesFor(gone: number): number {
  return gone > 0 ? Math.min(maxSpares, Math.ceil(1.5 * gone) + 3) : 0;
}
