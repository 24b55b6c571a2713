import { ResourceExhaustedError } from '../../base/errors.js';
import { ticketNameIn } from '../../base/keys.js';
import type { Runtime } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import {
  compare,
  type Compare,
  get,
  type Op,
  prefix,
  put,
  remove,
  txn,
} from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { BarrierState, type RoundOutcome, type TicketId } from './barrier-state.js';
import type { BarrierKeys } from './layout.js';

/**
 * Deletes the ticket of a party that gives up, unless an outcome already covers it. Succeeds only if the
 * ticket's create revision is unchanged, so a delayed duplicate request has no effect. Retries until etcd
 * responds or the session ends. Works while etcd is over quota.
 *
 * @param also the operations to commit with the deletion
 * @returns the outcome that covers the ticket, or undefined if the ticket was deleted
 * @throws AuthError
 */
export async function withdraw(
  keys: BarrierKeys,
  ticket: Ticket,
  also: readonly Op[],
): Promise<RoundOutcome | undefined> {
  const { session, key } = ticket;
  const { runtime } = session.options;
  const turning = runtime.untilLoopTurns?.(); // 1,000 parties may give up in one turn
  if (turning) await turning;
  let record: Op = put(keys.withdrawal, ticketNameIn(key));
  const attempt = async (): Promise<RoundOutcome | undefined> => {
    const then = [deleteAsWithdrawn(keys, key, record), ...also];
    const { succeeded, header, responses } = await session.store.commitAlone(
      { if: [...ticket.guards(), isUndecided(keys, ticket)], then, else: [get(prefix(keys.prefix))] },
      { timeoutMs: session.requestTimeoutMs, signal: session.signal },
    );
    runtime.probe('barrier.withdrawn');
    if (succeeded) return undefined;
    const state = new BarrierState(keys, header.revision, kvsOf(responses));
    // If an earlier attempt of this request deleted the ticket, a later outcome does not apply to it.
    return state.hasTicket(ticket) ? state.outcomeOf(ticket) : undefined;
  };
  const outcome = await retry(runtime, attempt, {
    signal: session.signal,
    backoff: fastBackoff,
    shouldRetry: (error) => {
      if (isSpaceExceeded(error)) record = remove(keys.withdrawal);
      return session.isAlive() && isUnavailableOrUnknown(error);
    },
  });
  if (!outcome) ticket.recordRemoval({ isSettled: false });
  return outcome;
}

/**
 * Returns the operation that records a withdrawal for an arrival that failed but may have been applied, such as
 * one whose ticket etcd refuses to read. The deletion of that ticket must not look like a crash. Works while etcd
 * is over quota.
 */
export function withdrawRejected({ withdrawal }: BarrierKeys, ticketKey: string): Op {
  return txn({ if: [compare.createRevision(ticketKey, '>', 0n)], then: [remove(withdrawal)] });
}

/**
 * Returns the operation that withdraws the ticket of another call. A delayed duplicate has no effect.
 *
 * @param ifDecided what to do with the ticket if an outcome already covers it
 */
export function evict(keys: BarrierKeys, ticket: TicketId, ifDecided: 'keep' | 'delete'): Op {
  const { key, createRevision } = ticket;
  const record = put(keys.withdrawal, ticketNameIn(key));
  const eviction = txn({
    if: [isUndecided(keys, ticket)],
    then: [deleteAsWithdrawn(keys, key, record)],
    else: ifDecided === 'keep' ? [] : [remove(key), keys.removeAllIf(isOnlyTicket(keys, key))],
  });
  return txn({ if: [compare.createRevision(key, '=', createRevision)], then: [eviction] });
}

/**
 * Sends a request that prepares an arrival, and retries until etcd responds. It must be safe to apply twice
 * or late.
 *
 * @throws the abort reason of `wait`; AuthError; ResourceExhaustedError, as the arrival itself would
 */
export function sendBeforeArrival<T>(runtime: Runtime, wait: Wait, send: () => Promise<T>): Promise<T> {
  wait.ended.throwIfAborted();
  return retry(runtime, () => wait.race(send()), {
    signal: wait.ended,
    backoff: fastBackoff,
    shouldRetry: (cause) => {
      if (!isSpaceExceeded(cause)) return isUnavailableOrUnknown(cause);
      throw new ResourceExhaustedError('etcd is over its space quota: cannot replace a ticket', { cause });
    },
  });
}

/** Returns a condition that is true if no outcome covers the ticket. */
function isUndecided(keys: BarrierKeys, { createRevision }: TicketId): Compare {
  return compare.createRevision(keys.outcomesFrom(createRevision), '=', 0n);
}

/**
 * Returns the operation that withdraws an undecided ticket. The other parties see the deletion and the
 * withdrawal at the same revision. If there are none, no withdrawal is recorded, so that no keys remain.
 *
 * @param record changes the withdrawal key, which invalidates every proposal that counts this party
 */
function deleteAsWithdrawn(keys: BarrierKeys, key: string, record: Op): Op {
  return txn({
    if: isOnlyTicket(keys, key),
    then: [remove(key), keys.removeAllIf([])],
    else: [remove(key), record],
  });
}

function isOnlyTicket(keys: BarrierKeys, key: string): readonly Compare[] {
  const waitQueue = new WaitQueue({ prefix: keys.prefix, ticketPrefix: keys.arrivals, title: keys.title });
  return waitQueue.onlyTicketConditions(key);
}
