import pRetry from 'p-retry';
import type { Signal } from '../../base/cancellation.js';
import { type Runtime, sleep } from '../../base/runtime.js';

export interface RetryOptions {
  /** Whether to try again after this error; it may throw a better one. Not asked about `tryAgain`. @default never */
  readonly again?: (error: unknown, attempt: number) => boolean;
  /** Longest pause before the second attempt; doubles with each one. @default 20 */
  readonly minDelayMs?: number;
  /** @default 1000 */
  readonly maxDelayMs?: number;
  /** `Runtime.now()` at which a pause ends at the latest, for the last attempt or for `again` to say no. @default Infinity */
  readonly until?: number;
  /** Ends a pause (rejecting with its reason): read when that begins. An attempt under way is never cut off: its result would be lost. */
  readonly signal?: Signal | undefined;
}

/** Thrown by an attempt that has dealt with what was in its way: `retry` goes on without asking `again`. */
export const tryAgain: Error = new Error('try again');

/** The longest pause after so many failures in a row: doubles with each of them. */
export function backOffMs(failures: number, minMs: number, maxMs: number): number {
  return Math.min(maxMs, minMs * 2 ** failures);
}

/**
 * Runs `attempt` until it resolves or `again` says no, pausing in between: exponential back-off with full jitter.
 *
 * p-retry drives the loop but is told to wait 0 ms; the pause is taken here, on the Runtime, so that virtual time
 * governs it. Its own `signal` is not used: it would throw away an answer that arrived together with the abort.
 */
export async function retry<T>(
  runtime: Runtime,
  attempt: () => Promise<T>,
  options: RetryOptions = {},
): Promise<T> {
  // p-retry wraps what is not an Error; a caller's abort reason may be anything, and must come out as it went in.
  let thrown: unknown;
  // Nearly always this is all, and p-retry would cost a third of what is done for a request above its transport.
  try {
    return await attempt();
  } catch (error) {
    thrown = error;
  }
  const { again = () => false, minDelayMs = 20, maxDelayMs = 1_000, until = Infinity } = options;
  const pauseOrStop = async (failures: number): Promise<void> => {
    if (thrown !== tryAgain && !again(thrown, failures)) throw thrown;
    const ceilingMs = backOffMs(failures - 1, minDelayMs, maxDelayMs);
    const remainingMs = Math.max(0, until - runtime.now());
    const { signal } = options;
    await sleep(runtime, Math.min(runtime.random() * ceilingMs, remainingMs), { signal });
  };
  await pauseOrStop(1);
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
    onFailedAttempt: ({ attemptNumber }) => pauseOrStop(attemptNumber + 1),
  });
}
