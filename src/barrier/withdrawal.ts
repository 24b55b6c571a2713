import { ticketNameIn } from '../base/keys.js';
import type { Ticket, TicketEntry } from '../core/wait-queue/ticket.js';
import { kvsOf } from '../store/model/results.js';
import { compare, type Compare, type Op, put, remove, txn } from '../store/model/operations.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../store/request/retry.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type ArrivalResult, arrivalResultIn } from './arrival-decision.js';
import { BarrierState } from './barrier-state.js';
import type { TicketId } from './ticket-list.js';
import { removeAllIf } from './unneeded-keys.js';

/**
 * Returns the operation with which an arrival creates the withdrawal key, unless it exists. The key must exist
 * in advance, so that deleting it can record a withdrawal while etcd is over quota.
 */
export function createWithdrawalKey({ withdrawal }: BarrierKeys): Op {
  return txn({ if: [compare.createRevision(withdrawal, '=', 0n)], then: [put(withdrawal, '')] });
}

/**
 * Returns the operation that records a withdrawal for an arrival that etcd rejected as over quota. The arrival
 * that exceeds the quota is applied anyway, and the deletion of its ticket must not look like a crash.
 */
export function withdrawRejected({ withdrawal }: BarrierKeys, ticketKey: string): Op {
  return txn({ if: [compare.createRevision(ticketKey, '>', 0n)], then: [remove(withdrawal)] });
}

/**
 * Deletes the ticket of a party that gives up, unless an outcome already covers it. Succeeds only if the
 * ticket's create revision is unchanged, so a delayed duplicate request has no effect. Retries until etcd
 * responds or the session ends. Works while etcd is over quota.
 *
 * @param also the operations to commit with the deletion
 * @returns the decided result if the ticket still exists, or undefined if it was deleted
 * @throws AuthError
 */
export async function withdraw(
  keys: BarrierKeys,
  ticket: Ticket,
  also: readonly Op[],
): Promise<ArrivalResult | undefined> {
  const { session } = ticket;
  const turning = session.options.runtime.untilLoopTurns?.(); // 1,000 parties may give up in one turn
  if (turning) await turning;
  let record: Op = put(keys.withdrawal, ticketNameIn(ticket.key));
  const result = await retry(session.options.runtime, () => withdrawOnce(keys, ticket, { record, also }), {
    signal: session.signal,
    backoff: fastBackoff,
    shouldRetry: (error) => {
      if (isSpaceExceeded(error)) record = remove(keys.withdrawal);
      return session.isAlive() && isUnavailableOrUnknown(error);
    },
  });
  if (result === undefined) ticket.markRemoved(false);
  return result;
}

/** Returns a condition that is true if no outcome covers the ticket. */
export function isUndecided(keys: BarrierKeys, { createRevision }: TicketId): Compare {
  return compare.createRevision(keys.outcomesFrom(createRevision), '=', 0n);
}

/**
 * Returns the operation that withdraws an undecided ticket. The other parties see the deletion and the
 * withdrawal at the same revision. If there are none, no withdrawal is recorded, so that no keys remain.
 *
 * @param record changes the withdrawal key, which invalidates every proposal that counts this party
 */
export function deleteAsWithdrawn(
  keys: BarrierKeys,
  { waitQueue, key }: Pick<TicketEntry, 'waitQueue' | 'key'>,
  record: Op,
): Op {
  return txn({
    if: waitQueue.onlyTicketConditions(key),
    then: [remove(key), removeAllIf(keys, [])],
    else: [remove(key), record],
  });
}

async function withdrawOnce(
  keys: BarrierKeys,
  ticket: Ticket,
  { record, also }: { readonly record: Op; readonly also: readonly Op[] },
): Promise<ArrivalResult | undefined> {
  const { session, key, entries } = ticket;
  const waitQueue = entries[0]?.waitQueue;
  if (!waitQueue) return undefined;
  const then = [deleteAsWithdrawn(keys, { waitQueue, key }, record), ...also];
  const reads = waitQueue.reads();
  const { succeeded, header, responses } = await session.store.commitAlone(
    { if: [...ticket.guards(), isUndecided(keys, ticket)], then, else: reads },
    { timeoutMs: session.requestTimeoutMs, signal: session.signal },
  );
  session.options.runtime.probe('barrier.withdrawn');
  if (succeeded) return undefined;
  const barrier = new BarrierState(keys, header.revision, kvsOf(responses));
  // If an earlier attempt of this request deleted the ticket, a later outcome does not apply to it.
  return barrier.hasTicket(ticket) ? arrivalResultIn(barrier, ticket) : undefined;
}
