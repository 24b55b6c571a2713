import { toBytes } from '../base/bytes.js';
import type { Signal } from '../base/cancellation.js';
import { isConclaveError, ResourceExhaustedError } from '../base/errors.js';
import { retry } from '../store/request/retry.js';
import { compare, type Compare, type Op, put, remove } from '../store/model/operations.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { isAdmittedAtOnce } from './admission.js';
import { leaveLine } from './remove-ticket.js';
import { commitAndSettle } from '../session/commit-and-settle.js';
import { sightOf } from './take-reads.js';
import { namesOf, type TicketRequest, statesOf, Ticket } from './ticket.js';

export interface TakeOptions {
  /** No further attempt is sent once it has aborted; one under way is still settled. */
  readonly signal: Signal;
  /** Ride out an unreachable store until `signal` or the session's end. @default false */
  readonly isPatient?: boolean;
}

export interface ConditionalTake extends TakeOptions {
  readonly if: readonly Compare[];
  /** What else to do if they hold. */
  readonly then?: readonly Op[];
}

/**
 * Puts a ticket at the end of every line, and reads the lines in the same transaction.
 *
 * An answer that is lost is settled before anything else happens: when this rejects, no ticket is left and no copy of
 * the request can put one later (or the session is over).
 *
 * @throws SessionLostError; UnavailableError if the store cannot be reached; ConflictError if a line refuses the ticket;
 * the signal's reason
 */
export async function takeTicket(request: TicketRequest, options: TakeOptions): Promise<Ticket> {
  const taken = await takeTicketIf(request, { ...options, if: [] });
  // Without conditions nothing but the line itself can refuse, and that throws.
  if (!(taken instanceof Ticket)) throw new TypeError('no ticket was taken');
  return taken;
}

/** Each line as it was when the conditions did not hold; nothing for a ticket that follows its predecessor alone. */
export type NotTaken = ReturnType<typeof statesOf>;

/**
 * Takes a ticket if the conditions hold when the store gets the request. Rejections leave nothing behind, as with
 * `takeTicket`.
 *
 * @returns the lines as they are if they do not hold; nothing was put then, and no copy of the request can put it later
 */
export async function takeTicketIf(
  request: TicketRequest,
  options: ConditionalTake,
): Promise<Ticket | NotTaken> {
  const { session, lines } = request;
  const line = namesOf(lines);
  const name = session.nextTicketName(request.title, line);
  const keys = lines.map((line) => line.keyOf(name));
  let taken: Ticket | NotTaken | undefined;
  let attempts = 0;
  const attempt = (): Promise<Ticket | NotTaken> => {
    attempts++;
    return tryToTake(request, keys, options);
  };
  try {
    taken = await retry(session.options.runtime, attempt, {
      signal: options.signal,
      maxDelayMs: 500,
      again: (error) =>
        Boolean(options.isPatient) && isConclaveError(error, 'UNAVAILABLE') && session.isAlive(),
    });
    return taken;
  } finally {
    if (!(taken instanceof Ticket)) session.messages.end(name);
    // Refused by the answer to the only request that names it.
    if (line !== undefined && attempts === 1 && Array.isArray(taken)) session.names.giveBack(line, name);
  }
}

/**
 * Takes a ticket only if the rule admits it at once. One round trip if the line is empty; otherwise two: who would be let pass by
 * what the first one has shown takes a ticket, and gives it back in the rare case that somebody came in between.
 */
export async function takeIfAdmitted(request: TicketRequest, signal: Signal): Promise<Ticket | undefined> {
  const free = request.lines.flatMap((line) => line.isFree());
  const taken = await takeTicketIf(request, { signal, if: free });
  if (taken instanceof Ticket) return keepIfAdmitted(taken);
  const { rule, ticketValue, follows } = request.spec;
  if (follows === 'predecessor') return undefined; // somebody stands there
  const refusal = refusalIn(taken);
  if (refusal) throw refusal;
  const value = toBytes(ticketValue(request.session));
  if (!taken.every(([line, state]) => line.wouldAdmit(rule, value, state))) return undefined;
  return keepIfAdmitted(await takeTicket(request, { signal }));
}

async function keepIfAdmitted(ticket: Ticket): Promise<Ticket | undefined> {
  try {
    if (isAdmittedAtOnce(ticket)) return ticket;
    await leaveLine(ticket);
    return undefined;
  } catch (error) {
    await leaveLine(ticket);
    throw error;
  }
}

async function tryToTake(
  request: TicketRequest,
  keys: readonly string[],
  { if: conditions, then = [], signal }: ConditionalTake,
): Promise<Ticket | NotTaken> {
  const { session, lines, spec } = request;
  const { runtime } = session.options;
  signal.throwIfAborted();
  const value = spec.ticketValue(session);
  const entering = lines.flatMap((line, i) =>
    line.opsToEnter(put(keys[i] ?? '', value, { lease: session.leaseId })),
  );
  const sight = sightOf(request);
  const reads = sight.readsAsPut(lines);
  // Without conditions only a ticket that stands already is in its way: put by an earlier copy, and rare.
  const isTry = conditions.length > 0;
  return commitAndSettle<Ticket | NotTaken>(session, {
    probes: ['ticket.take', 'ticket.taken'],
    if: [...keys.map((key) => compare.createRevision(key, '=', 0n)), ...conditions],
    then: [...then, ...entering, ...reads],
    else: isTry ? sight.readsToFind(lines, keys) : [],
    apart: lines,
    done: ({ revision, responses }) => {
      const seen = { revision, results: responses.slice(-reads.length) };
      const mine = sight.asPut(seen, request, keys);
      if (mine) return mine;
      throw refusalIn(statesOf(lines, seen)) ?? new TypeError('the lines did not put the ticket');
    },
    doneBefore: ({ revision, responses }) => sight.found({ revision, results: responses }, request, keys),
    refused: ({ revision, responses }) =>
      isTry ? sight.linesIn({ revision, results: responses }, lines) : find(request, keys),
    settle: async (error) => {
      session.assertAlive();
      const settled = await settle(request, keys, error);
      runtime.probe(settled ? 'take.found' : 'take.dead');
      return settled;
    },
  });
}

/**
 * Finds out what became of a take whose answer was lost.
 *
 * @returns the ticket if it was taken; undefined if it was not, and never will be
 */
async function settle(
  request: TicketRequest,
  keys: readonly string[],
  error: unknown,
): Promise<Ticket | undefined> {
  if (isSpaceExceeded(error)) {
    // The fence would need a put. But this was an answer, so no copy is on its way: to remove what was put is enough.
    await removeKeys(request, keys).catch(() => {});
    throw new ResourceExhaustedError('the store is over its space quota: no ticket can be taken', {
      cause: error,
    });
  }
  return find(request, keys);
}

/** @returns undefined if it was not put, and never will be */
async function find(request: TicketRequest, keys: readonly string[]): Promise<Ticket | undefined> {
  const sight = sightOf(request);
  const reads = sight.readsToFind(request.lines, keys);
  return sight.found(await request.session.epoch.fenceThenRead(reads), request, keys);
}

/** Nobody else uses the keys, so this needs no guard; until it is answered or the session is over. */
async function removeKeys({ session, lines }: TicketRequest, keys: readonly string[]): Promise<void> {
  const timeoutMs = session.requestTimeoutMs;
  const removals = keys.flatMap((key, i) => [remove(key), ...(lines[i]?.opsToLeave(key) ?? [])]);
  await retry(
    session.options.runtime,
    () => session.store.txn({ then: removals }, { timeoutMs, signal: session.signal }),
    {
      signal: session.signal,
      again: (error) => isConclaveError(error, 'OUTCOME_UNKNOWN', 'UNAVAILABLE'),
    },
  );
}

function refusalIn(states: NotTaken): Error | undefined {
  return states.map(([line, state]) => line.refusal(state)).find((refusal) => refusal !== undefined);
}
