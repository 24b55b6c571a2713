import { isConclaveError } from '../base/errors.js';
import { compare, put, remove, txn, type TxnOp } from '../store/model/operations.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { retry } from '../store/request/retry.js';
import { sightOf } from './take-reads.js';
import { namesOf, type Ticket } from './ticket.js';

/** How a ticket was given up. */
export interface TicketRemoval {
  /** False if one of its keys was gone before, or may have been: what it held had been lost. */
  readonly wasThere: boolean;
  /** The new ticket, if one was taken. */
  readonly next: Ticket | undefined;
}

/**
 * Removes the ticket, guarded by its create revision, until that is answered or the session is over. A delete needs no
 * space, so it works while the store is over its quota, and a late copy of it can never hit another ticket.
 */
export function removeTicket(ticket: Ticket): Promise<TicketRemoval> {
  return giveUp(ticket, removeOnce);
}

/**
 * Gives up the place. Never rejects: what is refused now, by a withdrawn permission for example, is tried again until the
 * session is over, for the ticket would block the line for as long.
 */
export async function leaveLine(ticket: Ticket): Promise<void> {
  const { session } = ticket;
  await retry(session.options.runtime, () => removeTicket(ticket), {
    signal: session.signal,
    again: () => session.isAlive(),
  }).catch(() => {});
}

/**
 * Leaves and takes a new ticket at the end of the line, in one transaction. Consumes its own create revision, so a late
 * copy does nothing. While the store is over its quota it only leaves.
 */
export async function requeueTicket(ticket: Ticket): Promise<TicketRemoval> {
  const { messages } = ticket.session;
  const name = ticket.session.nextTicketName(ticket.title, namesOf(ticket.request.lines));
  const nextKeys = ticket.spots.map(({ line }) => line.keyOf(name));
  let given: TicketRemoval | undefined;
  try {
    given = await giveUp(ticket, (_, attempts) => exchangeOnce(ticket, nextKeys, attempts));
    return given;
  } finally {
    if (!given?.next) messages.end(name);
  }
}

interface Attempts {
  /** An earlier one may have been applied. */
  isRepeated: boolean;
  /** The store is over its quota. */
  isFull: boolean;
}

async function giveUp(
  ticket: Ticket,
  attempt: (ticket: Ticket, attempts: Readonly<Attempts>) => Promise<TicketRemoval>,
): Promise<TicketRemoval> {
  const { session } = ticket;
  const attempts: Attempts = { isRepeated: false, isFull: false };
  const wasValid = session.isValid();
  try {
    const { wasThere, next } = await retry(session.options.runtime, () => attempt(ticket, attempts), {
      signal: session.signal,
      maxDelayMs: 500,
      again: (error) => {
        if (isConclaveError(error, 'OUTCOME_UNKNOWN')) attempts.isRepeated = true;
        else if (!isConclaveError(error, 'UNAVAILABLE')) return false;
        if (isSpaceExceeded(error)) attempts.isFull = true;
        return session.isAlive();
      },
    });
    ticket.hasLeft(wasThere && !attempts.isRepeated);
    // An earlier attempt without an answer may have removed it: then "not found" means done.
    return { wasThere: wasThere || attempts.isRepeated || next !== undefined, next };
  } catch (error) {
    if (isConclaveError(error, 'CLOSED')) return { wasThere: true, next: undefined };
    // The lease takes it away; if it has done so already, what was held may have been lost before this was asked for.
    if (!session.isAlive()) return { wasThere: wasValid && !isRevoked(session), next: undefined };
    throw error;
  }
}

/** The store has removed the lease, before or after the ticket was removed: nothing tells which. */
function isRevoked({ signal }: Ticket['session']): boolean {
  const reason: unknown = signal.reason;
  return isConclaveError(reason, 'SESSION_LOST') && reason.reason === 'revoked';
}

/** Each key by a transaction of its own inside: if one is gone, the others are removed all the same. */
async function removeOnce(ticket: Ticket): Promise<TicketRemoval> {
  const { session, spots, createRevision } = ticket;
  const removals = spots.map(({ line, key }): TxnOp => {
    const mine = compare.createRevision(key, '=', createRevision);
    return { kind: 'txn', if: [mine], then: [remove(key), ...line.opsToLeave(key)], else: [] };
  });
  const [only, ...others] = removals;
  const removal: TxnOp =
    only && others.length === 0
      ? { ...only, then: [...only.then, ticket.removeRequest()] }
      : txn({ then: [...removals, ticket.removeMessages()] });
  const { requestTimeoutMs: timeoutMs, signal } = session;
  const answer = await session.store.commit(removal, { timeoutMs, signal, isUrgent: ticket.isWanted });
  // It was gone: what was said about it is left.
  if (!answer.succeeded)
    await session.store.commit(ticket.removeMessages(), { timeoutMs, signal }).catch(() => {});
  const hadEach =
    others.length === 0 || answer.responses.every((each) => each.kind !== 'txn' || each.succeeded);
  return { wasThere: answer.succeeded && hadEach, next: undefined };
}

async function exchangeOnce(
  ticket: Ticket,
  nextKeys: readonly string[],
  { isFull }: Readonly<Attempts>,
): Promise<TicketRemoval> {
  const { session, spots, request } = ticket;
  const value = request.spec.ticketValue(session);
  const exchange = spots.flatMap(({ line, key }, i) => [
    remove(key),
    ...line.opsToLeave(key),
    ...(isFull ? [] : [put(nextKeys[i] ?? '', value, { lease: session.leaseId })]),
  ]);
  const sight = sightOf(request);
  const reads = isFull ? [] : sight.readsAsPut(request.lines);
  const { requestTimeoutMs: timeoutMs, signal } = session;
  const answer = await session.store.commit(
    txn({
      if: ticket.guards(),
      then: [...exchange, ticket.removeRequest(), ...reads],
      // An earlier attempt may have put the next ticket.
      else: [...sight.readsToFind(request.lines, nextKeys), ticket.removeMessages()],
    }),
    { timeoutMs, signal, apart: request.lines, isUrgent: ticket.isWanted },
  );
  session.options.runtime.probe('ticket.requeued');
  const { revision } = answer.header;
  if (!answer.succeeded)
    return { wasThere: false, next: sight.found({ revision, results: answer.responses }, request, nextKeys) };
  const results = answer.responses.slice(exchange.length + 1);
  return { wasThere: true, next: isFull ? undefined : sight.asPut({ revision, results }, request, nextKeys) };
}
