import { toBytes } from '../../base/bytes.js';
import type { Signal } from '../../base/cancellation.js';
import { isConclaveError, ResourceExhaustedError } from '../../base/errors.js';
import { fastBackoff, isUnavailable, retry } from '../../store/request/retry.js';
import { compare, type Compare, type Op, put } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { removeAbandoned } from './abandoned-ticket.js';
import { isAdmittedImmediately } from './admission.js';
import { leaveLine } from './remove-ticket.js';
import { commitAndSettle } from '../session/commit-and-settle.js';
import { readStrategyOf } from './read-strategy.js';
import { namePoolOf, type TicketRequest, statesOf, Ticket } from './ticket.js';

export interface TakeOptions {
  /** Stops further attempts. The outcome of an in-flight attempt is still determined. */
  readonly signal: Signal;
  /** If true, retries while etcd is unreachable, until `signal` aborts or the session ends. @default false */
  readonly retriesUnavailable?: boolean;
}

export interface ConditionalTake extends TakeOptions {
  readonly if: readonly Compare[];
  /** Additional operations to run if the conditions hold. */
  readonly then?: readonly Op[];
}

/**
 * Creates a ticket at the back of every wait queue, and reads the wait queues in the same transaction.
 *
 * If the response is lost, the outcome is determined before anything else happens. If the call throws, either
 * the session has ended, or no duplicate request can create a ticket later and none remains. If etcd denies
 * the read that would show the outcome, the call throws, and the ticket is removed once etcd allows that.
 *
 * @throws SessionLostError; UnavailableError if etcd is unreachable; ConflictError if a wait queue rejects
 *   the ticket; the signal's reason
 */
export async function takeTicket(request: TicketRequest, options: TakeOptions): Promise<Ticket> {
  const taken = await takeTicketIf(request, { ...options, if: [] });
  // Without conditions, only the wait queue itself can reject the ticket, and that throws.
  if (!(taken instanceof Ticket)) throw new TypeError('no ticket was created');
  return taken;
}

/**
 * The state of each wait queue when the conditions failed. It may be empty unless the request has
 * `reads: 'line'`, and is always empty for a ticket that watches only its predecessor.
 */
export type NotTaken = ReturnType<typeof statesOf>;

/**
 * Creates a ticket if the conditions hold when etcd receives the request. As with `takeTicket`, a rejection
 * leaves nothing behind.
 *
 * @returns the state of the wait queues if the conditions fail. No ticket was created in that case, and no
 *   duplicate request can create one later.
 */
export function takeTicketIf(request: TicketRequest, options: ConditionalTake): Promise<Ticket | NotTaken> {
  const { lines, spec, isUnordered, views } = request;
  const [line] = lines;
  // `tryAcquire` must not wait, unordered tickets share transactions, and a mutex queues within the process.
  const isLimited = options.retriesUnavailable && !isUnordered && spec.watches !== 'predecessor';
  if (!line || !isLimited) return takeWithRetries(request, options);
  return views.takes.run(line.prefix, options.signal, () => takeWithRetries(request, options));
}

async function takeWithRetries(request: TicketRequest, options: ConditionalTake): Promise<Ticket | NotTaken> {
  const { session, lines } = request;
  const line = namePoolOf(request);
  const name = session.nextTicketName(request.title, line);
  const keys = lines.map((line) => line.keyOf(name));
  let taken: Ticket | NotTaken | undefined;
  let attempts = 0;
  const { newestEnded } = session.messages;
  const attempt = (): Promise<Ticket | NotTaken> => {
    attempts++;
    return tryToTake(request, keys, options);
  };
  try {
    taken = await retry(session.options.runtime, attempt, {
      signal: options.signal,
      backoff: fastBackoff,
      shouldRetry: (error) =>
        Boolean(options.retriesUnavailable) && isUnavailable(error) && session.isAlive(),
    });
    if (!(taken instanceof Ticket) || taken.createRevision > newestEnded) return taken;
  } finally {
    if (!(taken instanceof Ticket)) session.messages.end(name);
    // The only request that used this name failed its conditions, so the name can be reused.
    if (line !== undefined && attempts === 1 && Array.isArray(taken)) session.names.recycle(line, name);
  }
  // A snapshot restore revived an earlier ticket with this name. Its token and its value are outdated.
  await leaveLine(taken);
  return takeWithRetries(request, options);
}

/**
 * Creates a ticket only if the rule admits it immediately. Takes one round trip if the wait queue is empty.
 * Otherwise, if the first response shows that the ticket would be admitted, a second round trip creates it.
 * In the rare case that another ticket arrived in between, the ticket is removed again.
 */
export async function takeIfAdmitted(request: TicketRequest, signal: Signal): Promise<Ticket | undefined> {
  const free = request.lines.flatMap((line) => line.isFree());
  const listing: TicketRequest = { ...request, reads: 'line' }; // there is no time to wait for a view
  const taken = await takeTicketIf(listing, { signal, if: free });
  if (taken instanceof Ticket) return keepIfAdmitted(taken);
  const { rule, ticketValue, watches } = request.spec;
  if (watches === 'predecessor') return undefined; // the wait queue is not empty
  const rejection = rejectionIn(taken);
  if (rejection) throw rejection;
  const value = toBytes(ticketValue(request.session));
  if (!taken.every(([line, state]) => line.wouldAdmit(rule, value, state))) return undefined;
  return keepIfAdmitted(await takeTicket(listing, { signal }));
}

async function keepIfAdmitted(ticket: Ticket): Promise<Ticket | undefined> {
  try {
    if (isAdmittedImmediately(ticket)) return ticket;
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
  const strategy = readStrategyOf(request);
  const reads = strategy.readsOnCreate(lines, keys);
  // Without conditions, the transaction fails only in the rare case that an earlier attempt already created
  // the ticket.
  const isTry = conditions.length > 0;
  // The caller of an exchange must learn whether its old ticket still exists, however long that takes.
  const [findAfterFence, settleOverQuota] =
    then.length > 0 ? [findTicket, keepOverQuota] : [findOrAbandon, undoOverQuota];
  const find = (): Promise<Ticket | undefined> => findAfterFence(request, keys);
  const taking = commitAndSettle<Ticket | NotTaken>(session, {
    probes: ['ticket.take', 'ticket.taken'],
    if: [...keys.map((key) => compare.createRevision(key, '=', 0n)), ...conditions],
    then: [...then, ...entering, ...reads],
    else: isTry ? strategy.readsToFind(lines, keys) : [],
    apart: request.isUnordered ? [] : lines,
    done: ({ revision, responses }) => {
      const seen = { revision, results: responses.slice(then.length + entering.length) };
      const mine = strategy.ticketFromCreate(seen, request, keys);
      if (mine) return mine;
      throw (
        rejectionIn(statesOf(lines, seen)) ??
        new TypeError('the transaction succeeded without creating the ticket')
      );
    },
    doneBefore: ({ revision, responses }) =>
      strategy.ticketFromFind({ revision, results: responses }, request, keys),
    refused: ({ revision, responses }) =>
      isTry ? strategy.linesIn({ revision, results: responses }, lines) : find(),
    settle: async (error) => {
      session.assertAlive();
      const settled = await (isSpaceExceeded(error) ? settleOverQuota(request, keys, error) : find());
      runtime.probe(settled ? 'take.found' : 'take.dead');
      return settled;
    },
  });
  if (strategy.isListing) for (const line of lines) request.views.markListing(line, taking);
  return taking;
}

/**
 * Removes the ticket that a request may have created even though etcd reported that it is over quota. A fence
 * needs a put, which would fail too. However, etcd did respond, so no duplicate request is in flight.
 */
async function undoOverQuota(
  request: TicketRequest,
  keys: readonly string[],
  cause: unknown,
): Promise<never> {
  await removeAbandoned(request, keys);
  throw new ResourceExhaustedError('etcd is over its space quota: cannot create a ticket', { cause });
}

/**
 * Like `undoOverQuota`, but keeps the ticket if it was created. It has then replaced the caller's old ticket,
 * so removing it would give away a lock that the caller still relies on.
 */
async function keepOverQuota(
  request: TicketRequest,
  keys: readonly string[],
  cause: unknown,
): Promise<Ticket> {
  const { store, signal, options } = request.session;
  const strategy = readStrategyOf(request);
  const reads = strategy.readsToFind(request.lines, keys);
  const seen = await retry(options.runtime, () => readTogether(store, reads, { signal }), {
    signal,
    shouldRetry: (error) => !isConclaveError(error, 'CLOSED'),
  });
  return strategy.ticketFromFind(seen, request, keys) ?? undoOverQuota(request, keys, cause);
}

/**
 * Determines whether a request whose response was lost created the ticket.
 *
 * @returns undefined if the ticket was not created and never will be
 */
async function findTicket(request: TicketRequest, keys: readonly string[]): Promise<Ticket | undefined> {
  const strategy = readStrategyOf(request);
  const reads = strategy.readsToFind(request.lines, keys);
  return strategy.ticketFromFind(await request.session.epoch.fenceThenRead(reads), request, keys);
}

/** Like `findTicket`, but gives up the ticket and throws if etcd denies the reads. */
async function findOrAbandon(request: TicketRequest, keys: readonly string[]): Promise<Ticket | undefined> {
  const { session, lines } = request;
  const strategy = readStrategyOf(request);
  const seen = await session.epoch
    .fenceThenTryRead(strategy.readsToFind(lines, keys))
    .catch((error: unknown) => {
      session.runInBackground(removeAbandoned(request, keys));
      throw error;
    });
  return strategy.ticketFromFind(seen, request, keys);
}

function rejectionIn(states: NotTaken): Error | undefined {
  return states.map(([line, state]) => line.rejection(state)).find((rejection) => rejection !== undefined);
}
