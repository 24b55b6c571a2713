import { setTimeout as delay } from 'node:timers/promises';
import type { Queue, QueueState } from '../../../index.js';
import { mayPass, warnRetrying } from '../../retrying.js';

/** The state of a queue, and the number of jobs that have finished since observation started. */
export interface QueueProgress {
  readonly state: QueueState;
  readonly ended: number;
}

/** The minimum interval between reads, however many events arrive. */
const minIntervalMs = 100;
/** The maximum interval between reads. Some changes, such as a delayed job becoming due, emit no event. */
const maxIntervalMs = 2_000;

/**
 * Yields the state of a queue, initially and after each change. Keeps running after errors that may pass,
 * and stops when the signal aborts.
 *
 * @param group is polled, because events do not name their group. `ended` then stays 0.
 * @throws AuthError
 */
export async function* observeQueue(
  queue: Queue,
  signal: AbortSignal,
  group?: string,
): AsyncGenerator<QueueProgress, void, undefined> {
  const stop = new AbortController();
  const observed = { ended: 0, wake: (): void => {}, error: undefined as unknown };
  const onAbort = (): void => stop.abort();
  signal.addEventListener('abort', onAbort, { once: true });
  if (signal.aborted) onAbort();
  const reading = group === undefined ? readEvents(queue, observed, stop.signal) : undefined;
  try {
    while (!stop.signal.aborted) {
      const woken = new Promise<void>((resolve) => (observed.wake = resolve));
      const state = await queue.inspect({ group }).catch((error: unknown) => {
        if (!mayPass(error)) throw error;
        warnRetrying(error);
      });
      if (state) yield { state, ended: observed.ended };
      if (observed.error !== undefined) throw observed.error;
      const timerOptions = { signal: stop.signal, ref: true };
      await delay(minIntervalMs, undefined, timerOptions).catch(() => {});
      await Promise.race([woken, delay(maxIntervalMs, undefined, timerOptions).catch(() => {})]);
    }
  } finally {
    signal.removeEventListener('abort', onAbort);
    stop.abort();
    await reading;
  }
}

/** Counts finished jobs and wakes the observer on each event. Never rejects. */
async function readEvents(
  queue: Queue,
  observed: { ended: number; wake: () => void; error: unknown },
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const { kind } of queue.events({ signal })) {
      if (kind === 'completed' || kind === 'cancelled' || kind === 'dead') observed.ended++;
      observed.wake();
    }
  } catch (error) {
    if (!signal.aborted) observed.error = error;
    observed.wake();
  }
}

/** Returns the number of unfinished jobs. */
export function remaining({ ready, delayed, grouped, held, running }: QueueState): number {
  return ready + delayed + grouped + held + running.length;
}
