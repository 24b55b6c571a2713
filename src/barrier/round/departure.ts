import { raceSignal, type Wait, withGrace } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Session } from '../../core/session/session.js';
import type { NotCreated } from '../../core/wait-queue/create-ticket.js';
import { Ticket } from '../../core/wait-queue/ticket.js';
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
import { kvsOf, type OpResult } from '../../store/model/results.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { BarrierState, TicketId } from './barrier-state.js';
import { BarrierWaitQueue } from './barrier-wait-queue.js';
import {
  type BarrierKeys,
  type BarrierParty,
  encodeOutcome,
  type Outcome,
  readOutcome,
  type TrippedRound,
  type WrittenOutcome,
} from './layout.js';
import type { Decision, OutcomeProposal } from './local-parties.js';

/** Returns the wait queue in which a party that has left a double barrier waits for the others. */
export function departureQueue(
  client: ClientContext,
  keys: BarrierKeys,
  entered: TrippedRound,
): BarrierWaitQueue<Outcome | 'gone'> {
  const { round } = entered;
  const isBarrierEmpty = compare.createRevision(prefix(keys.arrivals), '=', 0n);
  const areAllYounger = compare.createRevision(prefix(keys.arrivals), '>', round); // fails if there are none
  return new BarrierWaitQueue(client, keys, {
    ticketPrefix: keys.departures(round),
    isUnordered: true,
    decision: new DepartureDecision(keys, entered),
    opsToLeave: (ticketKey, waitQueue) => {
      // Once no party of the round is inside or leaving, this outcome is never read again.
      const removeOutcomeIf = (noneIsInside: Compare): Op =>
        txn({
          if: [noneIsInside, ...waitQueue.onlyTicketConditions(ticketKey)],
          then: [remove(keys.departureOutcome(round))],
        });
      return [
        removeOutcomeIf(isBarrierEmpty),
        removeOutcomeIf(areAllYounger),
        keys.removeAllIf([isBarrierEmpty]),
      ];
    },
  });
}

/**
 * Decides whether all parties of a round have left. Each party is either inside or waiting for the others to
 * leave, and moves between those states in one transaction. If fewer parties remain than entered, one of them
 * died or gave up, even if no party saw it happen.
 */
class DepartureDecision implements Decision<Outcome | 'gone'> {
  readonly #keys: BarrierKeys;
  readonly #entered: TrippedRound;
  /** The first party found missing. It never returns, so later states need no search. */
  #dead: BarrierParty | undefined;

  constructor(keys: BarrierKeys, entered: TrippedRound) {
    this.#keys = keys;
    this.#entered = entered;
  }

  resultIn(state: BarrierState, ticket: TicketId): Outcome | 'gone' | undefined {
    const { tickets, outcome } = state.departure(this.#entered.round);
    if (!tickets.find(ticket)) return outcome ?? 'gone';
    // A party that arrived again while another is still inside would be refused, and miss the next round.
    const isEarly = outcome?.kind === 'broken' && outcome.hasThrown && state.hasPartyInside(this.#entered);
    return isEarly ? undefined : outcome;
  }

  proposalFor(state: BarrierState): OutcomeProposal | undefined {
    const { round, parties } = this.#entered;
    const departure = state.departure(round);
    if (departure.outcome) return undefined;
    const { all: tickets } = departure.tickets;
    if (tickets.length >= parties.length) {
      return this.#propose({ kind: 'tripped', parties }, tickets.at(-1));
    }
    this.#dead ??= state.missingIn(this.#entered);
    const dead = this.#dead;
    return dead && this.#propose({ kind: 'broken', by: dead }, tickets[0]);
  }

  progressIn(state: BarrierState): string {
    const { round, parties } = this.#entered;
    const left = `${state.departure(round).tickets.all.length} of ${parties.length} have left`;
    return state.insideCount() === 0 ? left : `${left}; still inside: ${state.describeInside()}`;
  }

  #propose(outcome: WrittenOutcome, proposer: TicketId | undefined): OutcomeProposal | undefined {
    const key = this.#keys.departureOutcome(this.#entered.round);
    const build: OutcomeProposal['build'] = () => ({
      if: [compare.createRevision(key, '=', 0n)],
      then: put(key, encodeOutcome(outcome)),
    });
    return proposer && { proposer, build };
  }
}

/**
 * Returns the operation with which a party whose function threw breaks its round, unless the round is already
 * broken. It must commit with the party's leave ticket, so that no revision shows a complete round without it.
 */
export function opToBreak(keys: BarrierKeys, { round, parties, index }: TrippedRound): Op {
  const key = keys.departureOutcome(round);
  const by = parties[index];
  if (!by) throw new TypeError('the round does not list this party');
  const outcome = encodeOutcome({ kind: 'broken', by, hasThrown: true });
  return txn({ if: [compare.createRevision(key, '=', 0n)], then: [put(key, outcome)] });
}

/** A party that has left a double barrier and is waiting for the others to leave. */
interface LeavingParty {
  readonly keys: BarrierKeys;
  readonly entered: TrippedRound;
  readonly session: Session;
  /** The request for the party's leave ticket. */
  readonly creating: Promise<Ticket | NotCreated>;
}

/**
 * Decides the leave outcome for a party that stops waiting, unless it is already decided: `tripped` if all
 * parties have left, and otherwise `broken` by this party. If the party only deleted its ticket, the others
 * could still write either outcome, and it would not know which. Retries for one request timeout.
 *
 * @returns the stored outcome; undefined if this party broke the round, its ticket is gone, or the outcome is not
 *   known in time
 */
export async function stopLeaving(party: LeavingParty, { signal }: Wait): Promise<Outcome | undefined> {
  const { entered, session, creating } = party;
  const { runtime } = session.options;
  if (!session.isAlive()) return undefined;
  const outcome = await withGrace(runtime, { signal, graceMs: session.requestTimeoutMs }, async (ended) => {
    const ticket = await raceSignal(creating, ended);
    if (!(ticket instanceof Ticket)) return undefined;
    const turning = runtime.untilLoopTurns?.(); // 1,000 parties may give up in one turn
    if (turning) await turning;
    return retry(runtime, () => decideOnce(party, ticket, ended.signal), {
      signal: ended.signal,
      backoff: fastBackoff,
      shouldRetry: (error) => session.isAlive() && isUnavailableOrUnknown(error),
    });
  }).catch(() => undefined);
  const isMine = outcome?.kind === 'broken' && outcome.by.ticket === entered.parties[entered.index]?.ticket;
  return isMine ? undefined : outcome;
}

async function decideOnce(
  { keys, entered: { round, parties, index } }: LeavingParty,
  ticket: Ticket,
  signal: AbortSignal,
): Promise<Outcome | undefined> {
  const { store, requestTimeoutMs: timeoutMs } = ticket.session;
  const key = keys.departureOutcome(round);
  const count = get(prefix(keys.departures(round)), { countOnly: true });
  const seen = await store.txn({ then: [count, get(key)] }, { timeoutMs, signal });
  const [counted] = seen.responses;
  const stored = outcomeIn(seen.responses);
  const by = parties[index];
  if (stored || !by) return stored;
  const haveAllLeft = counted?.kind === 'get' && counted.count >= parties.length;
  // No reader needs the names, and 1,000 parties that close together would each send 1,000 of them.
  const outcome: WrittenOutcome = haveAllLeft ? { kind: 'tripped', parties: [] } : { kind: 'broken', by };
  const { succeeded, responses } = await store.commitAlone(
    {
      if: [...ticket.guards(), compare.createRevision(key, '=', 0n)],
      then: [put(key, encodeOutcome(outcome))],
      else: [get(key)],
    },
    { timeoutMs, signal },
  );
  return succeeded ? outcome : outcomeIn(responses);
}

function outcomeIn(responses: readonly OpResult[]): Outcome | undefined {
  const [kv] = kvsOf(responses);
  return kv && readOutcome(kv);
}
