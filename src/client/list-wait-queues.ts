import type { AbortOptions } from '../base/abort-options.js';
import { toText } from '../base/bytes.js';
import { CompactedError } from '../base/errors.js';
import { checkOptions, checkSignal } from '../base/wait.js';
import { decodeName, folderPrefix } from '../base/keys.js';
import { prefix } from '../store/model/operations.js';
import { type ScanPage, scanPage, type ScanPosition } from '../store/read/scan.js';
import type { KeyValue } from '../store/model/results.js';
import type { Store } from '../store/store.js';
import type { ClientContext } from '../core/context/client-context.js';
import { checkKind, waitQueueAt, waitQueueKinds, type WaitQueueKind } from '../core/wait-queue/kinds.js';
import type { WaitQueueContents } from '../core/wait-queue/rules.js';
import { readTicket, type TicketInfo } from '../core/wait-queue/ticket-value.js';

const pageSize = 500;

/** A lock, semaphore or election returned by `Conclave.list`. */
export interface ListEntry {
  readonly kind: WaitQueueKind;
  readonly name: string;
  /** The current holders. Both `holders` and `waiters` are in wait queue order. */
  readonly holders: readonly TicketInfo[];
  readonly waiters: readonly TicketInfo[];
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
  for await (const { kind: each, name, contents } of waitQueuesIn({ store, namespace }, { kind, signal })) {
    const { holders, waiters } = waitQueueKinds[each].divide(contents);
    closing.throwIfAborted();
    signal?.throwIfAborted();
    yield { kind: each, name, holders: holders.map(readTicket), waiters: waiters.map(readTicket) };
  }
}

export interface NamedWaitQueue {
  readonly kind: WaitQueueKind;
  readonly name: string;
  readonly contents: WaitQueueContents;
}

/** Reads the non-empty wait queues, ordered by kind and name. Keys are read in pages, but each entry is complete. */
export async function* waitQueuesIn(
  { store, namespace }: Pick<ClientContext, 'store' | 'namespace'>,
  { kind: only, signal }: ListOptions,
): AsyncGenerator<NamedWaitQueue, void, undefined> {
  for (const kind of only ? [checkKind(only)] : (Object.keys(waitQueueKinds) as WaitQueueKind[])) {
    const start = folderPrefix(namespace, waitQueueKinds[kind].folder);
    for await (const [folder, kvs] of byFolder(keysBelow(store, start, signal), start)) {
      const contents = waitQueueAt(kind, { prefix: `${start}${folder}/`, title: folder }).stateOf(0n, kvs);
      // An unused semaphore keeps its stored limit.
      if (contents.tickets.length > 0) yield { kind, name: decodeName(folder), contents };
    }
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
export async function* keysBelow(
  store: Store,
  start: string,
  signal?: AbortSignal,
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
