import { setTimeout as delay } from 'node:timers/promises';

/** Ten times the longest expected wait. It only keeps a scenario from hanging. */
export const guardMs = 60_000;

/**
 * Polls until `attempt` returns a value other than undefined or false.
 *
 * @throws on timeout
 */
export async function until<T>(
  what: string,
  attempt: () => T | undefined | false | Promise<T | undefined | false>,
  limitMs: number = guardMs,
): Promise<T> {
  const end = performance.now() + limitMs;
  for (;;) {
    const found = await attempt();
    if (found !== undefined && found !== false) return found;
    if (performance.now() > end) throw new Error(`not within ${limitMs} ms: ${what}`);
    await delay(10);
  }
}

/** The outcome of a promise, and the time at which it settled. */
export interface Settled<T> {
  readonly value?: T;
  readonly error?: unknown;
  readonly at: number;
}

export function settled<T>(promise: Promise<T>): Promise<Settled<T>> {
  return promise.then(
    (value) => ({ value, at: performance.now() }),
    (error: unknown) => ({ error, at: performance.now() }),
  );
}

/** Resolves with the time at which the signal aborts. */
export function abortedAt(signal: AbortSignal): Promise<number> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(performance.now());
    else signal.addEventListener('abort', () => resolve(performance.now()), { once: true });
  });
}
