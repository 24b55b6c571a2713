import type { ClientContext } from '../../core/context/client-context.js';
import { isTransient } from '../../core/context/is-transient.js';
import { defaultBackoff, restartBackoff, restartDelayMs } from '../../store/request/retry.js';

/**
 * The delays between consecutive failures of maintenance. etcd can recover or get space at any moment, so after a
 * transient error, maintenance retries as often as the workers do. After other failures, it backs off further.
 */
export class MaintenanceBackoff {
  failures = 0;
  readonly #client: ClientContext;
  readonly #minMs: number;
  /** The failures that doubled the delay. Those at a low maximum must not lengthen a later delay. */
  #steps = 0;

  constructor(client: ClientContext, minMs = 50) {
    this.#client = client;
    this.#minMs = minMs;
  }

  /**
   * Counts a failure, and returns the delay before the next attempt.
   *
   * @param tookMs the duration of the attempt. It can read a large queue, so the delay may still grow to ten times
   *   that. With 50,000 held jobs over quota, the attempts then use 8% of a core instead of 44%.
   */
  nextMs(error: unknown, tookMs = 0): number {
    const minMs = this.#minMs;
    const limitMs = isTransient(this.#client, error) ? Math.max(defaultBackoff.maxMs, 10 * tookMs) : Infinity;
    const maxMs = Math.min(limitMs, restartBackoff.maxMs);
    const steps = this.#steps;
    this.failures++;
    if (minMs * 2 ** steps < maxMs) this.#steps++;
    return restartDelayMs(this.#client.runtime, steps, error, { ...restartBackoff, minMs, maxMs });
  }

  reset(): void {
    this.failures = 0;
    this.#steps = 0;
  }
}
