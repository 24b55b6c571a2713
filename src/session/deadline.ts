import type { Runtime } from '../base/runtime.js';
import type { Renewal } from '../store/lease/keep-alive.js';

/**
 * Until when a lease can be trusted, judged by this process alone.
 *
 * The server counts the TTL from a moment after the renewal was SENT, so `sent + TTL` is never later than its own end of
 * the lease; the margin covers clocks that run at different rates and the time a caller needs to stop.
 */
export class Deadline {
  readonly #runtime: Runtime;
  #latest: Renewal;
  // Fields, not accessors: each step of each call asks for them.
  /** By the monotonic clock. */
  at = 0;
  /** When the renewal that counts, at first the grant, was sent. */
  sentAt = 0;
  ttlMs = 0;
  marginMs = 0;

  constructor(runtime: Runtime, granted: Renewal) {
    this.#runtime = runtime;
    this.#latest = granted;
    this.#count(granted);
  }

  renewed(renewal: Renewal): void {
    if (renewal.sentAt >= this.sentAt) this.#count(renewal);
  }

  /**
   * True if the wall clock has run ahead of the monotonic one since the last counted renewal was sent: the machine may
   * have been suspended (the monotonic clock of Linux stands still then) while the store's clock went on. What goes
   * unnoticed may not use up the margin, which is there for slow clocks and slow callers: half of it at the most.
   */
  isSuspect(): boolean {
    const { sentAt, sentAtWall } = this.#latest;
    return this.#runtime.wallNow() - sentAtWall - (this.#runtime.now() - sentAt) > this.marginMs / 2;
  }

  #count(renewal: Renewal): void {
    this.#latest = renewal;
    this.sentAt = renewal.sentAt;
    this.ttlMs = renewal.ttlSeconds * 1_000;
    this.marginMs = Math.max(this.ttlMs / 5, 500);
    this.at = renewal.sentAt + this.ttlMs - this.marginMs;
  }
}
