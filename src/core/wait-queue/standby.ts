import type { Signal } from '../../base/cancellation.js';
import { chunks } from '../../base/collections.js';
import { raceSignal } from '../../base/wait.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { Session } from '../session/session.js';
import { compare, get, put, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Watch } from '../../store/watch/watch.js';
import type { WaitQueue, WaitQueueState } from './wait-queue.js';
import type { TicketRequest } from './ticket.js';

/** A key as a state shows it. The mod revision of a missing key is 0. */
export type WatchedKey = Pick<KeyValue, 'key' | 'modRevision'>;

export interface StandbyOptions {
  readonly waitQueue: WaitQueue;
  readonly state: WaitQueueState;
  /** The keys of `state` to watch. */
  readonly watched: readonly WatchedKey[];
  /** Receives the wait queue at each periodic resync. */
  readonly onResync: (state: WaitQueueState) => void;
}

/**
 * Resolves when one of the watched keys may have changed. That includes every failure to watch or read them,
 * because the caller then turns to a view, which retries or reports the error.
 *
 * @throws the signal's reason
 */
export async function standBy(
  { session, views }: TicketRequest,
  { waitQueue, state, watched, onResync }: StandbyOptions,
  signal: Signal,
): Promise<void> {
  const watches: Watch[] = [];
  const link = views.resync.add({
    resyncRead: () => ({
      reads: [get(waitQueue.range)],
      keyCount: state.tickets.length,
      onResult: (readAt, [result]) => {
        if (result) onResync(waitQueue.stateOf(readAt, result.kvs));
        for (const watch of watches) watch.skipThrough(readAt);
      },
    }),
  });
  const untilChanged = ({ key, modRevision }: WatchedKey): Promise<unknown> =>
    new Promise((wake) => {
      // etcd delays a watch with a start revision, so a read covers the time before the watch started.
      const checkGap = async (startedAt: bigint): Promise<void> => {
        if (startedAt <= state.revision) return;
        const read = await views.reads.read([get(key, { keysOnly: true })]);
        const coversGap = read.revision >= startedAt;
        const isUnchanged = (read.results[0]?.kvs[0]?.modRevision ?? 0n) === modRevision;
        if (!coversGap || !isUnchanged) wake(undefined);
      };
      const created = (startedAt: bigint): void => void checkGap(startedAt).catch(wake);
      watches.push(session.store.listen(key, {}, { created, events: wake, ended: wake }));
    });
  try {
    await raceSignal(Promise.race(watched.map(untilChanged)), signal);
  } finally {
    views.resync.remove(link);
    for (const watch of watches) watch.cancel();
  }
}

/**
 * Rewrites tickets unchanged, which wakes the sessions that stand by behind them. A duplicate request has no
 * effect. Makes one attempt and never rejects, because the check for stalls finds missing marks.
 */
export async function markTickets(session: Session, tickets: readonly KeyValue[]): Promise<void> {
  const { store, signal } = session;
  const marks = tickets.map(({ key, modRevision }) =>
    txn({
      if: [compare.modRevision(key, '=', modRevision)],
      then: [put(key, '', { ignoreValue: true, ignoreLease: true })],
    }),
  );
  for (const then of chunks(marks, maxBatchOps)) {
    const request = txn({ then });
    await store.commitAlone(request, { timeoutMs: session.requestTimeoutMs, signal }).catch(() => {});
  }
}
