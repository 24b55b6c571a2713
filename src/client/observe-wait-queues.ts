// Reads the statuses of tickets for the command line. The dashboard derives them from its cache.
import { toText } from '../base/bytes.js';
import { isConclaveError } from '../base/errors.js';
import { decodeName, delayKey, folderPrefix, ticketNameIn } from '../base/keys.js';
import type { ClientContext } from '../core/context/client-context.js';
import { type WaitQueueKind, waitQueueOf } from '../core/wait-queue/kinds.js';
import { readTicket, type TicketInfo } from '../core/wait-queue/ticket-value.js';
import { get, prefix } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { readInBatches } from '../store/read/read-together.js';
import { keysBelow, type ListEntry, type ListOptions, waitQueuesIn } from './list-wait-queues.js';
import { observeMutexes, observeWaitQueue, statusOf, type TicketStatus } from './ticket-status.js';

type Client = Pick<ClientContext, 'store' | 'namespace'>;

export interface ObservedEntry extends ListEntry {
  readonly holders: readonly (TicketInfo & TicketStatus)[];
  readonly waiters: readonly (TicketInfo & TicketStatus)[];
}

/** Like `Conclave.list`, but reads everything first, because a multi-lock holds only if it is first in each mutex. */
export async function observeAll(client: Client, options: ListOptions): Promise<readonly ObservedEntry[]> {
  const all = await Array.fromAsync(waitQueuesIn(client, options), ({ kind, name, contents }) => ({
    kind,
    name,
    ...observeWaitQueue(kind, contents),
  }));
  const mutexes = all.filter(({ kind }) => kind === 'mutex');
  const delays = keysBelow(client.store, delayKey(client.namespace, ''), options.signal);
  const markers = mutexes.length === 0 ? [] : await Array.fromAsync(delays).catch(noneIfDenied);
  return [...observeMutexes(mutexes, markers), ...all.filter(({ kind }) => kind !== 'mutex')].map((each) => {
    const infoOf = (ticket: KeyValue): TicketInfo & TicketStatus => ({
      ...readTicket(ticket),
      ...statusOf(each, ticket),
    });
    const { kind, name, holders, waiters } = each;
    return { kind, name, holders: holders.map(infoOf), waiters: waiters.map(infoOf) };
  });
}

/**
 * Returns the statuses in one wait queue by fencing token, at a cost that is independent of the number of locks. In a
 * mutex, only the first ticket gets a status.
 */
export async function readStatuses(
  client: Client,
  kind: WaitQueueKind,
  name: string,
): Promise<ReadonlyMap<bigint, TicketStatus>> {
  const waitQueue = waitQueueOf(client.namespace, kind, name);
  const contents = waitQueue.stateOf(0n, (await client.store.get(prefix(waitQueue.prefix))).kvs);
  const [first] = contents.tickets;
  if (kind !== 'mutex' || !first) return observeWaitQueue(kind, contents).statuses ?? new Map();
  const status = await mutexStatus(client, name, first);
  return new Map([[first.createRevision, status]]);
}

async function mutexStatus(client: Client, name: string, ticket: KeyValue): Promise<TicketStatus> {
  const { store, namespace } = client;
  const names = [...new Set([name, ...(await namesOfTicket(client, ticket).catch(noneIfDenied))])];
  const parts = names.map((each) => ({ name: each, waitQueue: waitQueueOf(namespace, 'mutex', each) }));
  const read = async (keys: readonly Parameters<typeof get>[0][]): Promise<(readonly KeyValue[])[]> =>
    (
      await readInBatches(
        store,
        keys.map((each) => get(each)),
      )
    ).map(({ kvs }) => kvs);
  const tickets = await read(parts.map(({ waitQueue }) => prefix(waitQueue.prefix))).catch(noneIfDenied);
  const markers = await read(parts.map(({ waitQueue }) => delayKey(namespace, waitQueue.prefix))).catch(
    noneIfDenied,
  );
  const mutexes = parts.map((part, i) => ({
    name: part.name,
    ...observeWaitQueue('mutex', part.waitQueue.stateOf(0n, tickets[i] ?? [])),
  }));
  const [own] = observeMutexes(mutexes, markers.flat());
  return own ? statusOf(own, ticket) : {};
}

/** Returns the mutexes that have a key of this ticket. The keys of a multi-lock share their name and their lease. */
async function namesOfTicket(
  { store, namespace }: Client,
  { key, lease }: KeyValue,
): Promise<readonly string[]> {
  if (lease === 0n) return [];
  const start = folderPrefix(namespace, 'lock');
  const end = `/${ticketNameIn(toText(key))}`;
  const { keys } = await store.lease.timeToLive(lease, { keys: true });
  return keys
    .map((each) => toText(each))
    .filter((each) => each.startsWith(start) && each.endsWith(end))
    .map((each) => decodeName(each.slice(start.length, -end.length)));
}

/** A role that may read a mutex need not have access to other mutexes, lock delays or the keys of a lease. */
function noneIfDenied(error: unknown): [] {
  if (!isConclaveError(error, 'AUTH')) throw error;
  return [];
}
