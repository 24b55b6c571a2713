import { decodeName } from '../../../base/keys.js';
import { isoTime, type Runtime } from '../../../base/runtime.js';
import {
  observeMutexes,
  type ObservedWaitQueue,
  observeWaitQueue,
  statusOf,
} from '../../../client/ticket-status.js';
import { waitQueueAt, type WaitQueueKind, waitQueueKinds } from '../../../core/wait-queue/kinds.js';
import { currentLimit } from '../../../core/wait-queue/rules.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { CacheEntry, NamespaceCache } from '../cache/namespace-cache.js';
import type { LockView, ResourceId, TicketView } from '../views.js';
import { permitsOf, sinceOf, ticketView } from './tickets.js';

/** The wait queue of a lock or an election, divided into holders and waiters. */
export interface DecodedWaitQueue extends ResourceId, ObservedWaitQueue {
  readonly kind: WaitQueueKind;
  readonly limit: number | undefined;
}

const kinds = Object.keys(waitQueueKinds) as readonly WaitQueueKind[];

const decoded = new WeakMap<CacheEntry, DecodedWaitQueue>();

/** Returns the locks and elections of a namespace that have a holder or a waiter. */
export function waitQueuesIn(cache: NamespaceCache): readonly DecodedWaitQueue[] {
  const all = [...decodeWaitQueues(cache)];
  const mutexes = all.filter(({ kind }) => kind === 'mutex');
  const markers = [...cache.folders.delay.values()].flatMap(({ kvs }) => [...kvs.values()]);
  return [...observeMutexes(mutexes, markers), ...all.filter(({ kind }) => kind !== 'mutex')];
}

/** Returns the start of the longest wait. In an election with priorities, that need not be the first waiter's. */
export function oldestSinceOf({ waiters }: DecodedWaitQueue): number {
  return waiters.reduce((oldest, ticket) => Math.min(oldest, sinceOf(ticket) ?? Infinity), Infinity);
}

/**
 * Decodes all wait queues and their tickets ahead of use, and yields to the event loop in between. Otherwise the
 * first snapshot and the first search would each decode thousands of them in one block.
 */
export async function predecodeWaitQueues(cache: NamespaceCache, runtime: Runtime): Promise<void> {
  for (const { holders, waiters } of decodeWaitQueues(cache)) {
    for (const ticket of [...holders, ...waiters]) contentOf(ticket);
    const turn = runtime.untilLoopTurns?.();
    if (turn) await turn;
  }
}

function* decodeWaitQueues({
  name: namespace,
  folders,
}: NamespaceCache): Generator<DecodedWaitQueue, void, undefined> {
  for (const kind of kinds) {
    const { folder } = waitQueueKinds[kind] as { readonly folder: 'lock' | 'rw' | 'semaphore' | 'election' };
    for (const [name, entry] of folders[folder]) {
      let waitQueue = decoded.get(entry);
      if (!waitQueue) {
        waitQueue = divide(namespace, kind, name, entry);
        decoded.set(entry, waitQueue);
      }
      if (waitQueue.holders.length + waitQueue.waiters.length > 0) yield waitQueue; // a stored limit remains
    }
  }
}

function divide(namespace: string, kind: WaitQueueKind, name: string, { kvs }: CacheEntry): DecodedWaitQueue {
  const { folder } = waitQueueKinds[kind];
  const waitQueue = waitQueueAt(kind, { prefix: `${namespace}/${folder}/${name}/`, title: name });
  const state = waitQueue.stateOf(0n, [...kvs.values()]);
  const limit = kind === 'semaphore' ? currentLimit(state) : undefined;
  return { namespace, kind, name: decodeName(name), limit, ...observeWaitQueue(kind, state) };
}

/**
 * @param maxTickets the number of holders, and of waiters, to show
 * @param leases sessions of which one ticket is shown regardless of its position
 */
export function lockView(
  waitQueue: DecodedWaitQueue,
  maxTickets: number,
  leases: readonly bigint[] = [],
): LockView {
  const { namespace, kind, name, holders, waiters, limit } = waitQueue;
  const oldestSince = oldestSinceOf(waitQueue);
  const show = (tickets: readonly KeyValue[]): readonly TicketView[] => {
    const missing = new Set(leases);
    return tickets
      .filter(({ lease }, i) => missing.delete(lease) || i < maxTickets)
      .map((ticket) => ({ ...ticketView(kind, ticket), ...statusOf(waitQueue, ticket) }));
  };
  return {
    namespace,
    kind,
    name,
    holders: show(holders),
    holderCount: holders.length,
    waiters: show(waiters),
    waiterCount: waiters.length,
    ...(oldestSince !== Infinity && { oldestSince: isoTime(oldestSince) }),
    ...(limit !== undefined && { limit, used: permitsOf(holders) }),
  };
}
