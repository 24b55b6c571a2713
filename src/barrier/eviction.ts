import { ResourceExhaustedError } from '../base/errors.js';
import { ticketNameIn } from '../base/keys.js';
import type { Runtime } from '../base/runtime.js';
import type { Wait } from '../base/wait.js';
import { WaitQueue } from '../core/wait-queue/wait-queue.js';
import { compare, type Op, put, remove, txn } from '../store/model/operations.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../store/request/retry.js';
import type { BarrierKeys } from './barrier-keys.js';
import type { TicketId } from './ticket-list.js';
import { removeAllIf } from './unneeded-keys.js';
import { deleteAsWithdrawn, isUndecided } from './withdrawal.js';

/**
 * Returns the operation that withdraws the ticket of another call. A delayed duplicate has no effect.
 *
 * @param ifDecided what to do with the ticket if an outcome already covers it
 */
export function evict(keys: BarrierKeys, ticket: TicketId, ifDecided: 'keep' | 'delete'): Op {
  const { key, createRevision } = ticket;
  const waitQueue = new WaitQueue({ prefix: keys.prefix, ticketPrefix: keys.arrivals, title: keys.title });
  const record = put(keys.withdrawal, ticketNameIn(key));
  const eviction = txn({
    if: [isUndecided(keys, ticket)],
    then: [deleteAsWithdrawn(keys, { waitQueue, key }, record)],
    else: ifDecided === 'keep' ? [] : [remove(key), removeAllIf(keys, waitQueue.onlyTicketConditions(key))],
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
