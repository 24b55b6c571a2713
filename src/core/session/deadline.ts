import type { Runtime } from '../../base/runtime.js';
import type { Renewal } from '../../store/lease/keep-alive.js';

/**
 * Tracks how long a lease can be trusted, using only the clocks of this process.
 *
 * The server restarts the TTL at some point after a renewal was sent, so `sent + TTL` is never later than the
 * expiry on the server. The deadline is earlier still, by a safety margin (`marginMs`) that covers clock
 * drift and the time that a caller needs to stop.
 */
export class Deadline {
  readonly #runtime: Runtime;
  #latest: Renewal;
  // These are fields instead of getters for speed, because every operation reads them repeatedly.
  /** The deadline on the monotonic clock. */
  at = 0;
  /** When the latest accepted renewal (initially the grant) was sent. */
  sentAt = 0;
  ttlMs = 0;
  marginMs = 0;

  constructor(runtime: Runtime, granted: Renewal) {
    this.#runtime = runtime;
    this.#latest = granted;
    this.#apply(granted);
  }

  renewed(renewal: Renewal): void {
    if (renewal.sentAt >= this.sentAt) this.#apply(renewal);
  }

  /**
   * Returns whether the wall clock has advanced further than the monotonic clock since the latest accepted
   * renewal was sent. If so, the machine may have been suspended, which stops the monotonic clock on Linux
   * while etcd's clock keeps running. The threshold is half of the safety margin. A suspension too short to
   * be detected therefore leaves the other half for clock drift and slow callers.
   *
   * With the full margin as the threshold, a TTL of 5 s, a clock that runs 5% slow and a 1.04 s suspension would
   * produce two holders. A smaller fraction would react to ordinary NTP steps.
   */
  isSuspect(): boolean {
    const { sentAt, sentAtWall } = this.#latest;
    return this.#runtime.wallNow() - sentAtWall - (this.#runtime.now() - sentAt) > this.marginMs / 2;
  }

  #apply(renewal: Renewal): void {
    this.#latest = renewal;
    this.sentAt = renewal.sentAt;
    this.ttlMs = renewal.ttlSeconds * 1_000;
    this.marginMs = Math.max(this.ttlMs / 5, 500);
    this.at = renewal.sentAt + this.ttlMs - this.marginMs;
  }
}
