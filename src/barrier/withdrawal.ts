import { isConclaveError } from '../base/errors.js';
import { ticketNameIn } from '../base/keys.js';
import type { Ticket } from '../line/ticket.js';
import { kvsOf } from '../store/model/results.js';
import { compare, put, remove, txn } from '../store/model/operations.js';
import { retry } from '../store/request/retry.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type ArrivalResult, arrivalResultIn } from './arrival-decision.js';
import { BarrierState } from './barrier-state.js';
import { removeAllIf } from './unneeded-keys.js';

/**
 * Removes the ticket of a party that gives up, unless an outcome covers it already. Compares the create revision of the ticket,
 * so a late copy does nothing. Tries again until the store answers or the session is over.
 *
 * @returns what was decided, if the ticket still exists; undefined if it is gone
 * @throws AuthError
 */
export async function withdraw(keys: BarrierKeys, ticket: Ticket): Promise<ArrivalResult | undefined> {
  const { session } = ticket;
  const result = await retry(session.options.runtime, () => withdrawOnce(keys, ticket), {
    signal: session.signal,
    maxDelayMs: 500,
    again: (error) => session.isAlive() && isConclaveError(error, 'OUTCOME_UNKNOWN', 'UNAVAILABLE'),
  });
  if (result === undefined) session.messages.end(ticket.key);
  return result;
}

async function withdrawOnce(keys: BarrierKeys, ticket: Ticket): Promise<ArrivalResult | undefined> {
  const { session, key, spots } = ticket;
  const line = spots[0]?.line;
  if (!line) return undefined;
  const isUndecided = compare.createRevision(keys.outcomesFrom(ticket.createRevision), '=', 0n);
  // The others see at the same revision that the ticket is gone and that it was withdrawn. If there are no others, nobody needs
  // to see that, and nothing may be left behind.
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
  // If an earlier copy of this request removed the ticket, a later outcome does not concern it.
  return barrier.stands(ticket) ? arrivalResultIn(barrier, ticket) : undefined;
}
