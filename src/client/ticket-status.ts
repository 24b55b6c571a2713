/**
 * Tells an observer which tickets hold. The rule of a wait queue is not enough for that: a ticket that it admits
 * can still be waiting, for a reason that only other keys reveal.
 */
import { toText } from '../base/bytes.js';
import { weakMemo } from '../base/collections.js';
import { ticketNameIn } from '../base/keys.js';
import { type WaitQueueKind, waitQueueKinds } from '../core/wait-queue/kinds.js';
import {
  currentLimit,
  type HoldersAndWaiters,
  type WaitQueueContents,
  weightOf,
} from '../core/wait-queue/rules.js';
import { contentOf } from '../core/wait-queue/ticket-value.js';
import { orderOf } from '../election/order.js';
import type { KeyValue } from '../store/model/results.js';

/** Why the first ticket of a wait queue does not hold. */
export interface WaitReason {
  /**
   * `multi-lock`: its multi-lock is behind other tickets in `names`. `lock-delay`: the lock delay of `names` is
   * running. `yield`: it is a candidate that is about to yield to a better one.
   */
  readonly reason: 'multi-lock' | 'lock-delay' | 'yield';
  /** The names of mutexes. Empty for `yield`. */
  readonly names: readonly string[];
}

/** What other keys reveal about a ticket. */
export interface TicketStatus {
  /** All names of the ticket's multi-lock, except for any `{ path }`. */
  readonly multiLock?: readonly string[];
  /** Set on a waiter that has no ticket ahead of it. */
  readonly waitsFor?: WaitReason;
  /**
   * Set on a holder beyond the lowered limit of a semaphore, until it records `heldSince`. etcd does not show
   * whether it acquired its permits before the change.
   */
  readonly mayBeWaiting?: true;
}

export interface ObservedWaitQueue extends HoldersAndWaiters {
  /** The tickets that have a status, by create revision. The tickets of a multi-lock share one `multiLock` array. */
  readonly statuses?: ReadonlyMap<bigint, TicketStatus>;
}

export function statusOf({ statuses }: ObservedWaitQueue, ticket: KeyValue | undefined): TicketStatus {
  return (ticket && statuses?.get(ticket.createRevision)) ?? {};
}

/** Divides one wait queue. Mutexes also need `observeMutexes`. */
export function observeWaitQueue(kind: WaitQueueKind, contents: WaitQueueContents): ObservedWaitQueue {
  const { holders, waiters } = waitQueueKinds[kind].divide(contents);
  const [first] = holders;
  if (kind === 'election' && first && isAboutToYield(first, contents.tickets)) {
    const status: TicketStatus = { waitsFor: { reason: 'yield', names: [] } };
    return { holders: [], waiters: contents.tickets, statuses: new Map([[first.createRevision, status]]) };
  }
  if (kind !== 'semaphore') return { holders, waiters };
  const statuses = new Map<bigint, TicketStatus>();
  let free = currentLimit(contents) ?? Infinity;
  for (const ticket of holders) {
    if (!contentOf(ticket)) break;
    free -= weightOf(ticket);
    if (free < 0 && isUnconfirmed(ticket)) statuses.set(ticket.createRevision, { mayBeWaiting: true });
  }
  return { holders, waiters, statuses };
}

/** A transfer puts a leader out of order too. */
function isAboutToYield(first: KeyValue, tickets: readonly KeyValue[]): boolean {
  const isTransferring = contentOf(first)?.transferTo !== undefined;
  return isUnconfirmed(first) && !isTransferring && orderOf(tickets, 0n).isFirstOutOfOrder;
}

/** Reservations and other kinds of clients hold as soon as the rule admits them. */
function isUnconfirmed(ticket: KeyValue): boolean {
  const content = contentOf(ticket);
  return content !== undefined && content.heldSince === undefined;
}

type Mutex = ObservedWaitQueue & { readonly name: string };

/** A ticket in the wait queue of a mutex. */
interface Part {
  readonly mutex: Mutex;
  readonly ticket: KeyValue;
}

/**
 * Marks the tickets of multi-locks, and turns each holder that is still waiting into the first waiter.
 *
 * @param mutexes all mutexes of a namespace
 * @param markers the lock-delay markers of that namespace
 */
export function observeMutexes<M extends Mutex>(mutexes: readonly M[], markers: readonly KeyValue[]): M[] {
  const isDelayed = delaysIn(markers);
  const statuses = new Map<Mutex, Map<bigint, TicketStatus>>();
  for (const parts of acquisitionsIn(mutexes)) {
    const multiLock = parts.length > 1 && { multiLock: namesOf(parts) };
    const waitsFor = waitReasonOf(parts, isDelayed);
    if (!multiLock && !waitsFor) continue;
    for (const part of parts) {
      const status = { ...multiLock, ...(waitsFor && isFirst(part) && { waitsFor }) };
      statuses.getOrInsertComputed(part.mutex, () => new Map()).set(part.ticket.createRevision, status);
    }
  }
  return mutexes.map((mutex) => {
    const own = statuses.get(mutex);
    if (!own) return mutex;
    const marked = { ...mutex, statuses: own };
    if (!statusOf(marked, mutex.holders[0]).waitsFor) return marked;
    return { ...marked, holders: [], waiters: [...mutex.holders, ...mutex.waiters] };
  });
}

/** The keys of a multi-lock share their name and create revision. A batch of other tickets shares only the revision. */
const acquisitionOf = weakMemo(
  ({ key, createRevision }: KeyValue) => `${createRevision} ${ticketNameIn(toText(key))}`,
);

function acquisitionsIn(mutexes: readonly Mutex[]): Iterable<readonly Part[]> {
  const parts: Part[] = [];
  for (const mutex of mutexes)
    for (const tickets of [mutex.holders, mutex.waiters])
      for (const ticket of tickets) if (contentOf(ticket)) parts.push({ mutex, ticket });
  return Map.groupBy(parts, ({ ticket }) => acquisitionOf(ticket)).values();
}

function waitReasonOf(
  parts: readonly Part[],
  isDelayed: (ticket: KeyValue) => boolean,
): WaitReason | undefined {
  if (!parts.some(isFirst) || !parts.every(({ ticket }) => isUnconfirmed(ticket))) return undefined;
  const behind = parts.filter((part) => !isFirst(part));
  if (behind.length > 0) return { reason: 'multi-lock', names: namesOf(behind) };
  const delayed = parts.filter(({ ticket }) => isDelayed(ticket));
  return delayed.length > 0 ? { reason: 'lock-delay', names: namesOf(delayed) } : undefined;
}

/**
 * Returns a function that checks whether a lock delay is running for a ticket's mutex. A contender that honors the
 * delay attaches a lease to the marker, which names the previous holder's key. A client without the option ignores it.
 */
function delaysIn(markers: readonly KeyValue[]): (ticket: KeyValue) => boolean {
  const prefixOf = (key: string): string => key.slice(0, key.lastIndexOf('/'));
  const running = markers.filter(({ lease }) => lease !== 0n);
  const prefixes = new Set(running.map(({ value }) => prefixOf(toText(value))));
  return ({ key }) => prefixes.size > 0 && prefixes.has(prefixOf(toText(key)));
}

function isFirst({ mutex, ticket }: Part): boolean {
  return mutex.holders[0] === ticket;
}

function namesOf(parts: readonly Part[]): readonly string[] {
  return parts.map(({ mutex }) => mutex.name).sort();
}
