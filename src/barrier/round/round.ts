/*
 * One round of a cyclic or double barrier. There is no coordinator: every party runs these steps.
 *
 * 1. Arrive. Txn: if createRevision(ticket) = 0, put that key on the session's lease
 *    (core/wait-queue/create-ticket.ts). Create revisions order the tickets.
 * 2. Wait: watch the barrier's prefix until an outcome covers the ticket (local-parties.ts). A party that gives up
 *    withdraws, so that another can take its place. Txn: if no outcome covers its ticket, delete the ticket and
 *    change the barrier's one withdrawal key (withdrawal.ts).
 * 3. Trip or break: while they wait, parties propose `tripped` once enough have arrived, or `broken` once one dies:
 *    its ticket vanishes without a withdrawal. Txn: if the sender's ticket exists, and it has seen every outcome and
 *    withdrawal, put the outcome (local-parties.ts). The first one is therefore final. Its key holds the round's
 *    number, a create revision. It covers the tickets up to that revision that no earlier outcome covers.
 * 4. Leave: at a cyclic barrier, delete the ticket. At a double barrier, keep it while inside, and then wait
 *    until all parties have left (departure.ts).
 */
import { toText } from '../../base/bytes.js';
import { BrokenBarrierError, ConflictError, isConclaveError } from '../../base/errors.js';
import { type NameOrPath, ticketNameIn } from '../../base/keys.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { checkOptions, raceWithGrace, type Wait, withGrace } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { observedReason, unconfirmedSession } from '../../core/context/observed-reason.js';
import { sessionForWait, withWait } from '../../core/context/with-wait.js';
import { withLeaseCapacity } from '../../core/session/lease-pool.js';
import type { Session } from '../../core/session/session.js';
import { createTicket, createTicketIf } from '../../core/wait-queue/create-ticket.js';
import { leaveWaitQueue } from '../../core/wait-queue/remove-ticket.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import { Ticket } from '../../core/wait-queue/ticket.js';
import { compare, type Op, put, type PutOp, remove, txn } from '../../store/model/operations.js';
import { listParties, partyName } from '../party-text.js';
import { AbandonedTickets, type PartyCall } from './abandoned-tickets.js';
import type { BarrierChange, BarrierState, RoundOutcome, StoredKey, TicketId } from './barrier-state.js';
import { BarrierWaitQueue } from './barrier-wait-queue.js';
import { departureQueue, opToBreak, stopLeaving } from './departure.js';
import {
  BarrierKeys,
  type BrokenRound,
  encodeOutcome,
  indexIn,
  type Outcome,
  partyOf,
  type RoundBarrierKind,
  type TrippedRound,
} from './layout.js';
import type { Decision, OutcomeProposal } from './local-parties.js';
import { type ArrivalOptions, type BarrierOptions, maxParties } from './options.js';
import { PartyId } from './party-id.js';
import { withdraw, withdrawRejected } from './withdrawal.js';

export interface Barrier {
  readonly client: ClientContext;
  readonly keys: BarrierKeys;
  readonly parties: number;
  /**
   * True for a double barrier, which refuses surplus parties, and parties that arrive while the previous round
   * is still inside. At a cyclic barrier, they form the next round.
   */
  readonly isExclusive: boolean;
  /**
   * The tickets that this client's rejected calls may have left behind, which its next arrival removes first. A
   * call is forgotten once its ticket cannot affect a later arrival.
   */
  readonly abandoned: AbandonedTickets;
}

/** One call that waits at a barrier. */
interface Party {
  readonly barrier: Barrier;
  /** The party's record in `abandoned`. */
  readonly call: PartyCall;
  readonly session: Session;
  /** Aborts when the party gives up (timeout, signal or close) or loses its session. */
  readonly wait: Wait;
}

/** A party whose round has tripped. Its ticket exists until `leaveAlone` or `leaveTogether`. */
export interface TrippedParty {
  readonly waitQueue: BarrierWaitQueue<ArrivalResult>;
  readonly ticket: Ticket;
  readonly result: TrippedRound;
  readonly id: PartyId | undefined;
}

type OnTrip<T> = (party: TrippedParty) => T;

/** The result of one party's arrival. */
type ArrivalResult =
  | TrippedRound
  | BrokenRound
  /** The party cannot take part. Its ticket still exists unless it was withdrawn. */
  | { readonly kind: 'refused'; readonly reason: string; readonly isWithdrawn?: true }
  /** Another client or an arrival with the same id deleted the ticket, or its lease expired. */
  | { readonly kind: 'gone' };

/**
 * Arrives at the barrier and waits until the round trips.
 *
 * @param onTrip takes over the ticket. It is a callback so that it runs in the same tick as the last checks of
 *   the session and of `close`.
 */
export async function joinRound<T>(barrier: Barrier, options: ArrivalOptions, onTrip: OnTrip<T>): Promise<T> {
  const { client, keys, abandoned } = barrier;
  const what = `${keys.title} (${keys.prefix})`;
  checkOptions(options, ['timeoutMs', 'signal', 'id'], what);
  const { timeoutMs, signal } = options;
  const id = options.id === undefined ? undefined : new PartyId(keys, options.id);
  return withWait(client, { timeoutMs, signal }, what, async (wait) => {
    const session = await sessionForWait(client, wait);
    const removing = abandoned.remove(keys, session, wait); // a caller that retries must not count twice
    if (removing) await removing;
    const turning = client.runtime.untilLoopTurns?.(); // 1,000 parties may arrive in one turn
    if (turning) await wait.race(turning);
    const call: PartyCall = { keys, id, ticket: undefined };
    const running = runRound({ barrier, call, session, wait }, onTrip);
    finishBeforeClose(session, running);
    return abandoned.track(call, wait, running);
  });
}

async function runRound<T>(party: Party, onTrip: OnTrip<T>): Promise<T> {
  const { barrier, call, session } = party;
  const { waitQueue, creating } = arrive(party);
  const { ticket, result } = await waitForResult(party, waitQueue, creating);
  if (result.kind !== 'tripped') barrier.abandoned.forget(call);
  try {
    if (result.kind === 'gone') return await explainGone(party, ticket);
    // A party inside a double barrier relies on its ticket, which a session in doubt may have lost.
    const staysInside = result.kind === 'tripped' && barrier.isExclusive;
    while (staysInside && !ticket.session.isValid()) await resolveDoubt(party, ticket.session);
    session.assertAlive();
    // A party passes while `close` is in progress, as the others do, but not after `close` has returned.
    barrier.client.closed.throwIfAborted();
    if (result.kind === 'tripped') return onTrip({ waitQueue, ticket, result, id: call.id });
    if (result.kind === 'broken') throw brokenError(barrier, result);
    throw new ConflictError(`${barrier.keys.title}: ${result.reason}`);
  } catch (error) {
    if (result.kind !== 'refused' || !result.isWithdrawn)
      finishBeforeClose(session, waitQueue.remove(ticket));
    throw error;
  }
}

/** Step 1: requests the ticket. An arrival with an id first withdraws a waiting ticket that has the same id. */
function arrive(party: Party): { waitQueue: BarrierWaitQueue<ArrivalResult>; creating: Promise<Ticket> } {
  const { barrier, call, session, wait } = party;
  const { client, keys, parties } = barrier;
  const { id } = call;
  let owner = session; // differs if the session's own lease has no room for another key
  let isCreationSettled = false;
  const waitQueue = new BarrierWaitQueue(client, keys, {
    ticketPrefix: keys.arrivals,
    decision: new ArrivalDecision(barrier),
    id,
    // At a double barrier, a ticket counts as inside if an outcome lists its name, so each needs a new name.
    reusesNames: !barrier.isExclusive,
    opsToEnter: (ticket) => {
      barrier.abandoned.assign(call, owner, toText(ticket.key));
      // This key must exist in advance, so that deleting it can record a withdrawal while etcd is over quota.
      const isMissing = compare.createRevision(keys.withdrawal, '=', 0n);
      const createWithdrawalKey = txn({ if: [isMissing], then: [put(keys.withdrawal, '')] });
      return [ticket, createWithdrawalKey, ...(id ? [id.mark(ticket)] : [])];
    },
    opsToLeave: (ticketKey, arrivals) => [
      // A ticket is removed during its creation if the request may have been applied, but no read found it.
      ...(isCreationSettled ? [] : [withdrawRejected(keys, ticketKey)]),
      keys.removeAllIf(arrivals.onlyTicketConditions(ticketKey)),
    ],
  });
  const options = { keys: 1, signal: wait.ended, retriesUnavailable: true };
  const creating = withLeaseCapacity(session, options, (available) => {
    owner = available;
    const request = waitQueue.request(owner, { parties }, wait);
    return id ? id.createTicket(request, wait) : createTicket(request, options);
  }).finally(() => {
    isCreationSettled = true;
  });
  return { waitQueue, creating };
}

/** Step 2: watches the barrier until `ArrivalDecision` has a result for the ticket, or the party gives up. */
async function waitForResult(
  party: Party,
  waitQueue: BarrierWaitQueue<ArrivalResult>,
  creating: Promise<Ticket>,
): Promise<{ ticket: Ticket; result: ArrivalResult }> {
  const { wait } = party;
  try {
    wait.setReason(observedReason(party.barrier.client));
    const ticket = await wait.race(creating);
    const result = await waitQueue.untilDecided(ticket, wait);
    if (result.kind !== 'refused') return { ticket, result };
    // An outcome that covers this party may have been written in the meantime.
    const late = await wait.race(withdrawUnlessDecided(party, ticket));
    return { ticket, result: late ?? { ...result, isWithdrawn: true } };
  } catch (error) {
    const result = await giveUp(party, creating);
    if (!result) throw error;
    return { ticket: await creating, result };
  } finally {
    waitQueue.end();
  }
}

/**
 * Withdraws a party that stopped waiting. The others rely on every party that an outcome lists, so if the round
 * tripped first, the party still passes. If etcd does not respond within one request timeout, the call rejects
 * even though the round may have tripped, and the ticket is removed in the background.
 *
 * @returns the result that was decided before the withdrawal; undefined if there is none or it is not known
 */
async function giveUp(party: Party, creating: Promise<Ticket>): Promise<ArrivalResult | undefined> {
  const { call, session } = party;
  const { client, abandoned } = party.barrier;
  const { signal } = party.wait;
  const withdrawing = creating.then(
    (ticket) => withdrawUnlessDecided(party, ticket),
    (error: unknown) => {
      // After other errors, the ticket may exist. See `createTicket`.
      if (error === signal.reason && session.isAlive()) abandoned.forget(call);
      throw error;
    },
  );
  const grace = { signal, graceMs: session.requestTimeoutMs };
  const result = await raceWithGrace(client.runtime, withdrawing, grace).catch(() => undefined);
  if (result) return result;
  const removeTicket = async (): Promise<void> => leaveWaitQueue(await creating);
  const removal = withdrawing
    .then((late) => (late ? removeTicket() : undefined), removeTicket)
    .then(() => {
      if (session.isAlive()) abandoned.forget(call);
    });
  finishBeforeClose(session, removal);
  return undefined;
}

/**
 * Deletes the ticket and changes the withdrawal key in one transaction, which distinguishes a withdrawal from a
 * death. If an outcome already covers the ticket, changes nothing and returns the party's result.
 */
async function withdrawUnlessDecided(party: Party, ticket: Ticket): Promise<ArrivalResult | undefined> {
  const { barrier, call } = party;
  const outcome = await withdraw(barrier.keys, ticket, call.id ? [call.id.unmark(ticket.key)] : []);
  if (!outcome) barrier.abandoned.forget(call);
  return outcome && resultOf(outcome, ticket);
}

/**
 * Step 3: decides whether the round trips or breaks.
 *
 * `untilDecided` drives it from a watch that the waiting parties of a session share (`LocalParties`). For each
 * new state of the barrier, it ends the waits that have a result, calls `observe`, and commits what
 * `proposalFor` returns. A proposal names a proposer, whose process commits it immediately. Other processes
 * commit it after a delay, in case the proposer died. A commit also requires that its sender's ticket exists.
 */
class ArrivalDecision implements Decision<ArrivalResult> {
  readonly #barrier: Barrier;
  /** Tickets of the current round that vanished without being withdrawn. */
  #died: readonly StoredKey[] = [];

  constructor(barrier: Barrier) {
    this.#barrier = barrier;
  }

  resultIn(state: BarrierState, ticket: TicketId): ArrivalResult | undefined {
    const { isExclusive } = this.#barrier;
    const outcome = state.outcomeOf(ticket);
    if (outcome) return resultOf(outcome, ticket);
    if (!state.hasTicket(ticket)) return { kind: 'gone' };
    if (isExclusive && state.insideCount() > 0) {
      const reason = `the previous round is still inside the barrier (${state.insideCount()} yet to leave: ${state.describeInside()}). Retry after all its parties have left`;
      return { kind: 'refused', reason };
    }
    return undefined;
  }

  /** Refuses a party that does not fit the round. One check suffices: no party can get ahead of it later. */
  resultOnArrival(state: BarrierState, ticket: TicketId): ArrivalResult | undefined {
    const { parties, isExclusive } = this.#barrier;
    const oldest = state.oldestUndecided();
    const expectedParties = oldest && contentOf(oldest.kv)?.parties;
    if (expectedParties !== parties) {
      const reason =
        expectedParties === undefined
          ? 'the oldest ticket was written by another application or a newer version of Conclave'
          : `this client specifies ${parties} parties, but the round was started with ${expectedParties}. Use the same number in every client`;
      return { kind: 'refused', reason };
    }
    // If an operator deleted the outcome of a round, the parties that are still inside appear to be waiting.
    if (oldest && [...state.departures.keys()].some((round) => round >= oldest.createRevision)) {
      const reason = 'the previous round is still inside the barrier. Retry after all its parties have left';
      return { kind: 'refused', reason };
    }
    const { tickets, first } = state.waitingFor(parties);
    const position = tickets.indexOf(ticket) - first;
    if (isExclusive && position >= parties)
      return { kind: 'refused', reason: `the round is full: all ${parties} parties have already arrived` };
    return undefined;
  }

  /** Records deaths. `change` is undefined if no local party waited through it, which clears the record. */
  observe(state: BarrierState, change: BarrierChange | undefined): void {
    const died = change ? [...this.#died, ...this.#deathsIn(change, state)] : [];
    this.#died = died.filter(({ createRevision }) => createRevision > state.decidedUpTo);
  }

  /** An observed death breaks the round for all waiting parties. Otherwise, the oldest `parties` trip it. */
  proposalFor(state: BarrierState): OutcomeProposal | undefined {
    const { keys, parties, isExclusive } = this.#barrier;
    const { tickets, first } = state.waitingFor(parties); // outcomes cover the tickets before index `first`
    const [dead] = this.#died;
    const oldest = tickets.all[first];
    const youngest = tickets.all.at(-1);
    if (!oldest || !youngest) return undefined;
    // Without this key, a withdrawal that deletes it could not invalidate a proposal.
    if (!state.withdrawal) return this.#propose(state, oldest, () => put(keys.withdrawal, ''));
    if (dead) {
      const outcome = (): string => encodeOutcome({ kind: 'broken', by: partyOf(dead.kv) });
      return this.#propose(state, oldest, () => put(keys.outcome(youngest.createRevision), outcome()));
    }
    const last = tickets.all[first + parties - 1];
    if (!last || (isExclusive && state.insideCount() > 0)) return undefined;
    return this.#propose(state, last, () => {
      const round = tickets.all.slice(first, first + parties).map(({ kv }) => partyOf(kv));
      return put(keys.outcome(last.createRevision), encodeOutcome({ kind: 'tripped', parties: round }));
    });
  }

  progressIn(state: BarrierState): string {
    const { parties } = this.#barrier;
    const { tickets, first, count } = state.waitingFor(parties);
    const arrived = Math.min(parties, count);
    const waiting = tickets.all.slice(first, first + arrived).values();
    const names = waiting.map((ticket) => partyName(state.identify(ticket)));
    return `${arrived} of ${parties} have arrived${arrived === 0 ? '' : `: ${listParties(names, arrived)}`}`;
  }

  #deathsIn(change: BarrierChange, now: BarrierState): readonly StoredKey[] {
    const { deleted, decidedBefore, withdrawals, withdrawn } = change;
    const { keys, parties } = this.#barrier;
    const vanished = deleted.filter(
      ({ key, createRevision, kv }) =>
        createRevision > decidedBefore &&
        createRevision > now.decidedUpTo &&
        key.startsWith(keys.arrivals) &&
        contentOf(kv)?.parties === parties,
    );
    // A snapshot does not name every withdrawn ticket. If more vanished than the others explain, a party died.
    const unexplained = vanished.filter((ticket) => !withdrawn.has(ticket));
    return unexplained.length <= withdrawals - withdrawn.size ? [] : unexplained;
  }

  #propose(state: BarrierState, proposer: TicketId, outcome: () => PutOp): OutcomeProposal {
    const { keys } = this.#barrier;
    const { revision, withdrawal } = state;
    const build: OutcomeProposal['build'] = () => ({
      if: [
        // No outcome was written since this state.
        compare.modRevision(keys.outcomes(), '<', revision + 1n),
        // No party withdrew since this state. A party may have died, but no other party has recorded that.
        compare.modRevision(keys.withdrawal, '=', withdrawal?.modRevision ?? 0n),
      ],
      then: outcome(),
    });
    return { proposer, build };
  }
}

/** Returns what an outcome means for a ticket that it covers. */
function resultOf(outcome: RoundOutcome, ticket: TicketId): ArrivalResult {
  if (outcome.kind === 'broken') return outcome;
  if (outcome.kind === 'unreadable') {
    const reason =
      'the outcome of the round was written by another application or a newer version of Conclave';
    return { kind: 'refused', reason };
  }
  const index = indexIn(outcome.parties, ticketNameIn(ticket.key));
  return index >= 0
    ? { ...outcome, index }
    : { kind: 'refused', reason: 'the round completed without this party' };
}

/**
 * Step 4 at a cyclic barrier: deletes the ticket in the background, along with the outcomes that no remaining
 * party has yet to read.
 */
export function leaveAlone({ waitQueue, ticket, id }: TrippedParty): void {
  const removal = waitQueue.remove(ticket);
  ticket.session.runInBackground(removal);
  id?.ignoreDuring(ticket, removal);
}

/**
 * Step 4 at a double barrier: exchanges the ticket for a leave ticket, because a deletion alone would look
 * like a death, and waits for a second outcome. It is proposed as in step 3: `tripped` once all parties have a
 * leave ticket, or `broken` once a party has neither ticket.
 *
 * Unlike in step 2, a party that gives up breaks the round, unless all have left by then.
 */
export function leaveTogether(barrier: Barrier, party: TrippedParty, wait: Wait): Promise<void> {
  return startDeparture(barrier, { ...party, ops: [] }, wait);
}

/**
 * Like `leaveTogether`, for a party whose function threw. It breaks the round, so it always rejects. All parties
 * still wait until none is inside.
 */
export function leaveAndBreak(barrier: Barrier, party: TrippedParty, wait: Wait): Promise<void> {
  return startDeparture(barrier, { ...party, ops: [opToBreak(barrier.keys, party.result)] }, wait);
}

interface Departure extends TrippedParty {
  /** The operations to commit with the leave ticket. */
  readonly ops: readonly Op[];
}

function startDeparture(barrier: Barrier, departure: Departure, wait: Wait): Promise<void> {
  const { ticket, id } = departure;
  const { session } = ticket;
  const call: PartyCall = { keys: barrier.keys, id, ticket };
  const departing = depart({ barrier, call, session, wait }, departure);
  finishBeforeClose(session, departing);
  return barrier.abandoned.track(call, wait, departing);
}

async function depart(party: Party, { ticket, result: entered, ops }: Departure): Promise<void> {
  const { barrier, call, session, wait } = party;
  const { client, keys } = barrier;
  session.assertAlive();
  wait.abortOn(session.signal);
  const turning = client.runtime.untilLoopTurns?.(); // 1,000 parties may leave in one turn
  if (turning) await turning;
  const waitQueue = departureQueue(client, keys, entered);
  const creating = createTicketIf(waitQueue.request(session, { entered: ticketNameIn(ticket.key) }, wait), {
    signal: session.signal, // outlasts the wait, because a party that has moved on must not remain inside
    retriesUnavailable: true,
    if: ticket.guards(),
    then: [remove(ticket.key), ...(call.id ? [call.id.unmark(ticket.key)] : []), ...ops],
  });
  try {
    let outcome: Outcome | 'gone' | undefined;
    try {
      wait.setReason(observedReason(client));
      const created = await wait.race(creating);
      outcome = created instanceof Ticket ? await waitQueue.untilDecided(created, wait) : 'gone';
    } catch (error) {
      outcome = await stopLeaving({ keys, entered, session, creating }, wait);
      if (!outcome) throw error;
    }
    if (outcome === 'gone') return await ticket.explainGone(wait.signal);
    if (outcome.kind === 'broken') throw brokenError(barrier, outcome, ' while its parties were leaving');
    if (outcome.kind === 'unreadable')
      throw new ConflictError(`${keys.title}: cannot read the outcome of the round`);
  } finally {
    waitQueue.end();
    const removal = creating.then(
      async (created) => {
        barrier.abandoned.forget(call);
        session.messages.end(ticket.key);
        if (created instanceof Ticket) await waitQueue.remove(created);
      },
      () => leaveWaitQueue(ticket), // the exchange failed, so the other parties see this party as dead
    );
    finishBeforeClose(session, removal);
  }
}

/** @throws TypeError, RangeError for an invalid name, path or number of parties */
export function defineBarrier(
  client: ClientContext,
  place: NameOrPath,
  { kind, options }: { readonly kind: RoundBarrierKind; readonly options: BarrierOptions },
): Barrier {
  checkOptions(options, ['parties'], 'barrier');
  const parties = checkIntegerRange(options.parties, 'parties', { max: maxParties });
  const keys = new BarrierKeys(client.namespace, kind, place);
  const abandoned = AbandonedTickets.of(client.store);
  return { client, keys, parties, isExclusive: kind === 'double barrier', abandoned };
}

/**
 * Makes `close` wait for `work`, whose result is ignored. A call is registered from its start, because it starts
 * its cleanup only when it finishes.
 */
function finishBeforeClose(session: Session, work: Promise<unknown>): void {
  const ignore = (): void => {};
  session.runInBackground(work.then(ignore, ignore));
}

/** Waits for a renewal. The round has tripped, so a party that gives up still waits for one request timeout. */
function resolveDoubt({ barrier, wait }: Party, session: Session): Promise<void> {
  wait.setReason(unconfirmedSession);
  const grace = { signal: wait.ended, graceMs: session.requestTimeoutMs };
  return withGrace(barrier.client.runtime, grace, (ended) => session.untilValid(ended));
}

/** @throws SessionLostError if the ticket was deleted with its lease, and otherwise ConflictError */
function explainGone({ call: { keys, id }, wait }: Party, ticket: Ticket): Promise<never> {
  return ticket.explainGone(wait.signal).catch((cause: unknown) => {
    if (!id || wait.ended.aborted || !isConclaveError(cause, 'CONFLICT')) throw cause;
    const reason = `another call arrived with the id ${JSON.stringify(id.id)}, or ${ticket.key} was deleted`;
    throw new ConflictError(`${keys.title}: ${reason}. Give each party its own id`, { cause });
  });
}

function brokenError({ keys }: Barrier, { by, hasThrown }: BrokenRound, when = ''): BrokenBarrierError {
  const key = keys.arrivals + by.ticket;
  const message = hasThrown
    ? `${keys.title}: the round broke because the function of ${by.holder} (${key}) threw an error, which only that party received`
    : `${keys.title}: the round broke${when} because ${by.holder} (${key}) is gone`;
  return new BrokenBarrierError(message, { key, party: by.holder });
}
