import { setTimeout as delay } from 'node:timers/promises';
import { isConclaveError, type Queue, type QueueState } from '../../../index.js';

/** The state of a queue, and the number of jobs that have finished since observation started. */
export interface QueueView {
  readonly state: QueueState;
  readonly ended: number;
}

/** The minimum interval between reads, however many events arrive. */
const leastMs = 100;
/** The maximum interval between reads. Some changes, such as a delayed job becoming due, emit no event. */
const mostMs = 2_000;

/**
 * Yields the state of a queue, initially and after each change. Keeps running while etcd is unavailable, and
 * stops when the signal aborts.
 *
 * @throws AuthError
 */
export async function* observeQueue(
  queue: Queue,
  signal: AbortSignal,
): AsyncGenerator<QueueView, void, undefined> {
  const over = new AbortController();
  const told = { ended: 0, wake: (): void => {}, error: undefined as unknown };
  const onAbort = (): void => over.abort();
  signal.addEventListener('abort', onAbort, { once: true });
  if (signal.aborted) onAbort();
  const reading = readEvents(queue, told, over.signal);
  try {
    while (!over.signal.aborted) {
      const woken = new Promise<void>((resolve) => (told.wake = resolve));
      const state = await queue.inspect().catch((error: unknown) => {
        if (!isConclaveError(error, 'UNAVAILABLE')) throw error;
      });
      if (state) yield { state, ended: told.ended };
      if (told.error !== undefined) throw told.error;
      const pause = { signal: over.signal, ref: true };
      await delay(leastMs, undefined, pause).catch(() => {});
      await Promise.race([woken, delay(mostMs, undefined, pause).catch(() => {})]);
    }
  } finally {
    signal.removeEventListener('abort', onAbort);
    over.abort();
    await reading;
  }
}

/** Counts finished jobs and wakes the observer on each event. Never rejects. */
async function readEvents(
  queue: Queue,
  told: { ended: number; wake: () => void; error: unknown },
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const { kind } of queue.events({ signal })) {
      if (kind === 'completed' || kind === 'cancelled' || kind === 'dead') told.ended++;
      told.wake();
    }
  } catch (error) {
    if (!signal.aborted) told.error = error;
    told.wake();
  }
}

/** Returns the number of unfinished jobs. */
export function remaining({ ready, delayed, grouped, held, running }: QueueState): number {
  return ready + delayed + grouped + held + running.length;
}
