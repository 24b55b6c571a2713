import { isConclaveError } from '../../base/errors.js';
import { compare, put, remove, txn, type TxnOp } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { removeAbandoned } from './abandoned-ticket.js';
import { readStrategyOf } from './read-strategy.js';
import { namePoolOf, type Ticket } from './ticket.js';

/** The result of removing a ticket. */
export interface TicketRemoval {
  /**
   * False if one of the ticket's keys was, or may have been, already gone. The hold was then lost before the
   * removal.
   */
  readonly existed: boolean;
  /** The new ticket, if one was created. */
  readonly next: Ticket | undefined;
}

/**
 * Removes a ticket, guarded by its create revision, and retries until etcd responds or the session ends. A
 * delete needs no space, so this works while etcd is over quota. A delayed duplicate can never remove another
 * ticket.
 */
export function removeTicket(ticket: Ticket): Promise<TicketRemoval> {
  return removeWithRetry(ticket, removeOnce);
}

/**
 * Leaves the wait queue. Never rejects. Any failure, such as a revoked permission, is retried until the
 * session ends, because a ticket that is left behind blocks the wait queue until then.
 */
export async function leaveWaitQueue(ticket: Ticket): Promise<void> {
  const { session } = ticket;
  await retry(session.options.runtime, () => removeTicket(ticket), {
    signal: session.signal,
    shouldRetry: () => session.isAlive(),
  }).catch(() => {});
}

/**
 * Atomically removes a ticket and creates a new one at the back of the wait queue. The transaction deletes
 * the key whose create revision it compares, so a delayed duplicate has no effect. While etcd is over quota,
 * it only removes the ticket.
 *
 * @throws the error that etcd rejected the request with. Both tickets are then removed in the background.
 */
export async function requeueTicket(ticket: Ticket): Promise<TicketRemoval> {
  const { messages } = ticket.session;
  const name = ticket.session.nextTicketName(ticket.title, namePoolOf(ticket.request));
  const nextKeys = ticket.entries.map(({ waitQueue }) => waitQueue.keyOf(name));
  let removed: TicketRemoval | undefined;
  try {
    removed = await removeWithRetry(ticket, (_, attempts) => exchangeOnce(ticket, nextKeys, attempts));
    if (!removed.next || removed.next.createRevision > ticket.createRevision) return removed;
    // A snapshot restore revived an earlier ticket with the new name. Its fencing token is outdated.
    await leaveWaitQueue(removed.next);
    return { existed: false, next: undefined };
  } catch (error) {
    // An earlier attempt may have created the next ticket, or may still do so until the old ticket is gone.
    const removal = leaveWaitQueue(ticket).then(() => removeAbandoned(ticket.request, nextKeys));
    ticket.session.runInBackground(ticket.session.revived.ignoreDuring(nextKeys, removal));
    throw error;
  } finally {
    if (!removed?.next) messages.end(name);
  }
}

interface Attempts {
  /** True if an earlier attempt may have been applied. */
  isRepeated: boolean;
  /** True if etcd is over quota. */
  isOverQuota: boolean;
}

async function removeWithRetry(
  ticket: Ticket,
  attempt: (ticket: Ticket, attempts: Readonly<Attempts>) => Promise<TicketRemoval>,
): Promise<TicketRemoval> {
  const { session } = ticket;
  const attempts: Attempts = { isRepeated: false, isOverQuota: false };
  const wasValid = session.isValid();
  try {
    const { existed, next } = await retry(session.options.runtime, () => attempt(ticket, attempts), {
      signal: session.signal,
      backoff: fastBackoff,
      shouldRetry: (error) => {
        if (!isUnavailableOrUnknown(error)) return false;
        if (isConclaveError(error, 'OUTCOME_UNKNOWN')) attempts.isRepeated = true;
        if (isSpaceExceeded(error)) attempts.isOverQuota = true;
        return session.isAlive();
      },
    });
    ticket.markRemoved(existed && !attempts.isRepeated);
    // An earlier attempt whose response was lost may have removed the ticket. In that case, "not found" means
    // success.
    return { existed: existed || attempts.isRepeated || next !== undefined, next };
  } catch (error) {
    if (isConclaveError(error, 'CLOSED')) return { existed: true, next: undefined };
    // The ticket is deleted together with the lease. If the session was already invalid, or etcd revoked the
    // lease, the hold may have been lost before this call.
    if (!session.isAlive()) return { existed: wasValid && !isRevoked(session), next: undefined };
    throw error;
  }
}

/**
 * Checks whether etcd revoked the lease. There is no way to know whether that happened before or after the
 * ticket was removed.
 */
function isRevoked({ signal }: Ticket['session']): boolean {
  const reason: unknown = signal.reason;
  return isConclaveError(reason, 'SESSION_LOST') && reason.reason === 'revoked';
}

/**
 * Removes each key in its own nested transaction, so that one missing key does not prevent removing the
 * others.
 */
async function removeOnce(ticket: Ticket): Promise<TicketRemoval> {
  const { session, entries, createRevision } = ticket;
  const removals = entries.map(({ waitQueue, key }): TxnOp => {
    const mine = compare.createRevision(key, '=', createRevision);
    const leaving = ticket.isLost && waitQueue.delay ? [] : waitQueue.opsToLeave(key);
    return { kind: 'txn', if: [mine], then: [remove(key), ...leaving], else: [] };
  });
  const [only, ...others] = removals;
  const removal: TxnOp =
    only && others.length === 0
      ? { ...only, then: [...only.then, ticket.removeRequest()] }
      : txn({ then: [...removals, ticket.removeMessages()] });
  const { requestTimeoutMs: timeoutMs, signal } = session;
  const response = await session.store.commit(removal, { timeoutMs, signal, isUrgent: ticket.isContended });
  // The ticket was already gone, but messages about it may remain.
  if (!response.succeeded)
    await session.store.commit(ticket.removeMessages(), { timeoutMs, signal }).catch(() => {});
  const hadEach =
    others.length === 0 || response.responses.every((each) => each.kind !== 'txn' || each.succeeded);
  return { existed: response.succeeded && hadEach, next: undefined };
}

async function exchangeOnce(
  ticket: Ticket,
  nextKeys: readonly string[],
  { isOverQuota }: Readonly<Attempts>,
): Promise<TicketRemoval> {
  const { session, entries, request } = ticket;
  const value = request.spec.ticketValue(session);
  const exchange = entries.flatMap(({ waitQueue, key }, i) => [
    remove(key),
    ...waitQueue.opsToLeave(key),
    ...(isOverQuota ? [] : [put(nextKeys[i] ?? '', value, { lease: session.leaseId })]),
  ]);
  const strategy = readStrategyOf(request);
  const reads = isOverQuota ? [] : strategy.readsOnCreate(request.waitQueues, nextKeys);
  const { requestTimeoutMs: timeoutMs, signal } = session;
  const response = await session.store.commit(
    txn({
      if: ticket.guards(),
      then: [...exchange, ticket.removeRequest(), ...reads],
      // An earlier attempt may have created the next ticket.
      else: [...strategy.readsToFind(request.waitQueues, nextKeys), ticket.removeMessages()],
    }),
    { timeoutMs, signal, exclusiveRanges: request.waitQueues, isUrgent: ticket.isContended },
  );
  session.options.runtime.probe('ticket.requeued');
  const { revision } = response.header;
  if (!response.succeeded)
    return {
      existed: false,
      next: strategy.ticketFromFind({ revision, results: response.responses }, request, nextKeys),
    };
  const results = response.responses.slice(exchange.length + 1);
  return {
    existed: true,
    next: isOverQuota ? undefined : strategy.ticketFromCreate({ revision, results }, request, nextKeys),
  };
}
