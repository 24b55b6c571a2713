import { ticketNameIn } from '../base/keys.js';
import type { Ticket } from '../line/ticket.js';
import { kvsOf } from '../store/model/results.js';
import { compare, put, remove, txn } from '../store/model/operations.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../store/request/retry.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type ArrivalResult, arrivalResultIn } from './arrival-decision.js';
import { BarrierState } from './barrier-state.js';
import { removeAllIf } from './unneeded-keys.js';

/**
 * Deletes the ticket of a party that gives up, unless an outcome already covers it. Succeeds only if the
 * ticket's create revision is unchanged, so a delayed duplicate request has no effect. Retries until etcd
 * responds or the session ends.
 *
 * @returns the decided result if the ticket still exists, or undefined if it was deleted
 * @throws AuthError
 */
export async function withdraw(keys: BarrierKeys, ticket: Ticket): Promise<ArrivalResult | undefined> {
  const { session } = ticket;
  const result = await retry(session.options.runtime, () => withdrawOnce(keys, ticket), {
    signal: session.signal,
    backoff: fastBackoff,
    shouldRetry: (error) => session.isAlive() && isUnavailableOrUnknown(error),
  });
  if (result === undefined) session.messages.end(ticket.key);
  return result;
}

async function withdrawOnce(keys: BarrierKeys, ticket: Ticket): Promise<ArrivalResult | undefined> {
  const { session, key, entries } = ticket;
  const line = entries[0]?.line;
  if (!line) return undefined;
  const isUndecided = compare.createRevision(keys.outcomesFrom(ticket.createRevision), '=', 0n);
  // The other parties see the deletion and the withdrawal at the same revision. If there are no other
  // parties, no withdrawal is recorded, so that no keys are left behind.
  const withdrawal = txn({
    if: line.isOnly(key),
    then: [remove(key), removeAllIf(keys, [])],
    else: [remove(key), put(keys.withdrawal, ticketNameIn(key))],
  });
  const reads = line.reads();
  const { succeeded, header, responses } = await session.store.txn(
    { if: [...ticket.guards(), isUndecided], then: [withdrawal], else: reads },
    { timeoutMs: session.requestTimeoutMs, signal: session.signal },
  );
  session.options.runtime.probe('barrier.withdrawn');
  if (succeeded) return undefined;
  const barrier = new BarrierState(keys, header.revision, kvsOf(responses));
  // If an earlier attempt of this request deleted the ticket, a later outcome does not apply to it.
  return barrier.hasTicket(ticket) ? arrivalResultIn(barrier, ticket) : undefined;
}
