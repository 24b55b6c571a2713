import type { AbortOptions } from '../base/abort-options.js';
import { toText } from '../base/bytes.js';
import { CompactedError, isConclaveError } from '../base/errors.js';
import { checkOptions, checkSignal } from '../base/wait.js';
import { decodeName, delayKey, folderPrefix } from '../base/keys.js';
import { serializable } from '../base/serializable.js';
import { prefix } from '../store/model/operations.js';
import { type ScanPage, scanPage, type ScanPosition } from '../store/read/scan.js';
import type { KeyValue } from '../store/model/results.js';
import type { Store } from '../store/store.js';
import type { ClientContext } from '../core/context/client-context.js';
import { checkKind, waitQueueAt, waitQueueKinds, type WaitQueueKind } from '../core/wait-queue/kinds.js';
import { readTicket, type TicketInfo } from '../core/wait-queue/ticket-value.js';
import {
  observeMutexes,
  type ObservedWaitQueue,
  observeWaitQueue,
  statusOf,
  type TicketStatus,
} from './ticket-status.js';

const pageSize = 500;

/** A lock, semaphore or election returned by `Conclave.list`. */
export interface ListEntry {
  readonly kind: WaitQueueKind;
  readonly name: string;
  /** The current holders. Both `holders` and `waiters` are in wait queue order. */
  readonly holders: readonly (TicketInfo & TicketStatus)[];
  readonly waiters: readonly (TicketInfo & TicketStatus)[];
}

export interface ListOptions extends AbortOptions {
  /** Lists only this kind of primitive. @default all kinds */
  readonly kind?: WaitQueueKind | undefined;
}

/** Lists all non-empty wait queues in a namespace. @throws TypeError for an unknown kind */
export async function* listWaitQueues(
  { namespace, store, closing }: ClientContext,
  options: ListOptions,
): AsyncGenerator<ListEntry, void, undefined> {
  checkOptions(options, ['kind', 'signal'], 'list');
  const signal = checkSignal(options, 'list');
  const { kind } = options;
  for (const each of kind ? [checkKind(kind)] : (Object.keys(waitQueueKinds) as WaitQueueKind[])) {
    const waitQueues =
      each === 'mutex'
        ? await mutexesOf(store, namespace, signal)
        : waitQueuesOf(store, namespace, each, signal);
    for await (const waitQueue of waitQueues) {
      closing.throwIfAborted();
      signal?.throwIfAborted();
      const infoOf = (ticket: KeyValue): TicketInfo & TicketStatus =>
        serializable({ ...readTicket(ticket), ...statusOf(waitQueue, ticket) });
      const { name, holders, waiters } = waitQueue;
      yield { kind: each, name, holders: holders.map(infoOf), waiters: waiters.map(infoOf) };
    }
  }
}

type NamedWaitQueue = ObservedWaitQueue & { readonly name: string };

/** Reads all mutexes before it returns any, because a multi-lock holds only if it is first in each of them. */
async function mutexesOf(
  store: Store,
  namespace: string,
  signal: AbortSignal | undefined,
): Promise<readonly NamedWaitQueue[]> {
  const mutexes = await Array.fromAsync(waitQueuesOf(store, namespace, 'mutex', signal));
  if (mutexes.length === 0) return [];
  const markers = await Array.fromAsync(keysBelow(store, delayKey(namespace, ''), signal)).catch(
    (error: unknown) => {
      if (isConclaveError(error, 'AUTH')) return []; // a role that uses no lock delay needs no access to them
      throw error;
    },
  );
  return observeMutexes(mutexes, markers);
}

/**
 * Lists the non-empty wait queues of one kind, ordered by name. Keys are read in pages, but each entry is
 * complete.
 */
async function* waitQueuesOf(
  store: Store,
  namespace: string,
  kind: WaitQueueKind,
  signal: AbortSignal | undefined,
): AsyncGenerator<NamedWaitQueue, void, undefined> {
  const start = folderPrefix(namespace, waitQueueKinds[kind].folder);
  for await (const [folder, kvs] of byFolder(keysBelow(store, start, signal), start)) {
    const waitQueue = waitQueueAt(kind, { prefix: `${start}${folder}/`, title: folder });
    const observed = observeWaitQueue(kind, waitQueue.stateOf(0n, kvs));
    if (observed.holders.length + observed.waiters.length === 0) continue; // an unused semaphore
    yield { name: decodeName(folder), ...observed };
  }
}

async function* byFolder(
  kvs: AsyncIterable<KeyValue>,
  start: string,
): AsyncGenerator<readonly [folder: string, kvs: readonly KeyValue[]], void, undefined> {
  let current: { folder: string; kvs: KeyValue[] } | undefined;
  for await (const kv of kvs) {
    const folder = toText(kv.key).slice(start.length).split('/')[0] ?? '';
    if (current && current.folder !== folder) yield [current.folder, current.kvs];
    if (current?.folder === folder) current.kvs.push(kv);
    else current = { folder, kvs: [kv] };
  }
  if (current) yield [current.folder, current.kvs];
}

/**
 * Reads all keys under a prefix in pages, at the revision of the first page. If that revision is compacted in
 * the meantime, the remaining pages are read at the current revision.
 */
async function* keysBelow(
  store: Store,
  start: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<KeyValue, void, undefined> {
  const keys = prefix(start);
  let revision = 0n;
  for (let next: ScanPosition | undefined = { from: keys.key }; next;) {
    const position = next;
    const page: ScanPage = await scanPage(store, keys, position, { pageSize, revision, signal }).catch(
      (error: unknown) => {
        if (!(error instanceof CompactedError)) throw error;
        return scanPage(store, keys, position, { pageSize, signal });
      },
    );
    yield* page.kvs;
    ({ revision, next } = page);
  }
}
