import pRetry from 'p-retry';
import type { Signal } from '../../base/cancellation.js';
import { type Runtime, sleep } from '../../base/runtime.js';

export interface RetryOptions {
  /**
   * Returns whether to retry after this error, or throws a more informative error. Not called for `tryAgain`.
   * @default never retry
   */
  readonly shouldRetry?: (error: unknown, attempt: number) => boolean;
  /** The maximum backoff before the second attempt. Doubles with each attempt. @default 20 */
  readonly minDelayMs?: number;
  /** The upper limit of the backoff. @default 1000 */
  readonly maxDelayMs?: number;
  /**
   * The value of `Runtime.now()` at which a backoff is cut short, to allow a last attempt or a last call of
   * `shouldRetry`.
   *
   * @default Infinity
   */
  readonly until?: number;
  /**
   * Aborts a backoff and rejects with the signal's reason. This property is read at the start of each
   * backoff. An attempt in flight is never interrupted, because its result would be lost.
   */
  readonly signal?: Signal | undefined;
}

/**
 * Thrown by an attempt that has already handled its failure. `retry` then retries without calling
 * `shouldRetry`.
 */
export const tryAgain: Error = new Error('try again');

/** Returns the maximum backoff after a number of consecutive failures. It doubles with each failure. */
export function backOffMs(failures: number, minMs: number, maxMs: number): number {
  return Math.min(maxMs, minMs * 2 ** failures);
}

/**
 * Runs `attempt` until it resolves or `shouldRetry` returns false, using exponential backoff with full
 * jitter.
 *
 * p-retry drives the loop with a delay of 0 ms. The actual backoff uses the Runtime, so that it follows
 * virtual time. The `signal` option of p-retry is not used, because it would discard a result that arrives
 * together with the abort.
 */
export async function retry<T>(
  runtime: Runtime,
  attempt: () => Promise<T>,
  options: RetryOptions = {},
): Promise<T> {
  // p-retry wraps values that are not errors, but an abort reason can be any value and must be rethrown
  // unchanged.
  let thrown: unknown;
  // Fast path: the first attempt almost always succeeds, and p-retry would account for a third of the
  // per-request cost above the transport.
  try {
    return await attempt();
  } catch (error) {
    thrown = error;
  }
  const { shouldRetry = () => false, minDelayMs = 20, maxDelayMs = 1_000, until = Infinity } = options;
  const backOffOrThrow = async (failures: number): Promise<void> => {
    if (thrown !== tryAgain && !shouldRetry(thrown, failures)) throw thrown;
    const ceilingMs = backOffMs(failures - 1, minDelayMs, maxDelayMs);
    const remainingMs = Math.max(0, until - runtime.now());
    const { signal } = options;
    await sleep(runtime, Math.min(runtime.random() * ceilingMs, remainingMs), { signal });
  };
  await backOffOrThrow(1);
  const recording = async (): Promise<T> => {
    try {
      return await attempt();
    } catch (error) {
      thrown = error;
      throw error;
    }
  };
  return pRetry(recording, {
    retries: Infinity,
    minTimeout: 0,
    maxTimeout: 0,
    onFailedAttempt: ({ attemptNumber }) => backOffOrThrow(attemptNumber + 1),
  });
}
