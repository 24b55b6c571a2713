import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { mayPass } from '../../core/context/long-running.js';
import type { QueueContext } from '../model/context.js';
import type { QueueState } from '../model/queue-state.js';
import { queueEvents } from './events.js';

/** The state of a queue, and the number of jobs that have finished since observation started. */
export interface QueueProgress {
  readonly state: QueueState;
  readonly ended: number;
}

interface ObserveQueueOptions {
  readonly signal: AbortSignal;
  /** A group is polled, because events do not name their group. `ended` then stays 0. */
  readonly group?: string | undefined;
  readonly onRetry?: (error: unknown) => void;
  /** Delays each read after the first. It must resolve when the signal aborts. */
  readonly untilNeeded?: () => Promise<void>;
}

/** The minimum interval between reads, however many events arrive. */
const minIntervalMs = 100;
/** The maximum interval between reads. Some changes, such as a delayed job becoming due, emit no event. */
const maxIntervalMs = 2_000;

/**
 * Yields the state of a queue, initially and after each change. Keeps running after errors that may pass,
 * and stops when the signal aborts.
 *
 * @throws AuthError
 */
export async function* observeQueue(
  context: QueueContext,
  { signal, group, onRetry, untilNeeded }: ObserveQueueOptions,
): AsyncGenerator<QueueProgress, void, undefined> {
  const { client } = context;
  const inspect = context.form.inspector(context, group);
  const stop = new AbortController();
  const observed = { ended: 0, wake: (): void => {}, error: undefined as unknown };
  const forget = whenAborted(signal, () => observed.wake());
  const reading = group === undefined ? readEvents(context, observed, stop.signal) : undefined;
  try {
    while (!signal.aborted) {
      const woken = new Cancellation();
      observed.wake = () => woken.abort(undefined);
      const state = await raceSignal(inspect(signal), signal).catch((error: unknown) => {
        if (signal.aborted) return;
        if (!mayPass(client, error)) throw error;
        onRetry?.(error);
      });
      if (state) yield { state, ended: observed.ended };
      if (observed.error !== undefined) throw observed.error;
      // etcd visits each key to count it, so a backlog is read less often.
      const pauseMs = Math.min(maxIntervalMs, Math.max(minIntervalMs, state ? remaining(state) / 10 : 0));
      await sleep(client.runtime, pauseMs, { signal }).catch(() => {});
      await sleep(client.runtime, maxIntervalMs - pauseMs, { signal: woken }).catch(() => {});
      await untilNeeded?.();
    }
  } finally {
    forget();
    stop.abort();
    await reading;
  }
}

/** Counts finished jobs and wakes the observer on each event. Never rejects. */
async function readEvents(
  context: QueueContext,
  observed: { ended: number; wake: () => void; error: unknown },
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const { kind } of queueEvents(context, { signal })) {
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
