import { compare, put } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { TrippedRound } from './arrival-decision.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type BarrierState, isSame, type TicketId } from './barrier-state.js';
import type { Decision, Proposal } from './decision.js';
import { encodeOutcome, type Outcome, type WrittenOutcome } from './outcome-value.js';

/**
 * Decides whether all parties of a round have left, from the point of view of one party. Each party is either
 * inside or waiting for the others to leave, and moves between those states in one transaction. If fewer
 * parties remain than entered, one of them died or gave up, even if no party saw it happen.
 */
export class DepartureDecision implements Decision<Outcome | 'gone'> {
  readonly #keys: BarrierKeys;
  readonly #entered: TrippedRound;
  readonly #mine: TicketId;

  /**
   * @param entered the round
   * @param ticket this party's ticket in the wait queue for leaving
   */
  constructor(keys: BarrierKeys, entered: TrippedRound, ticket: TicketId) {
    this.#keys = keys;
    this.#entered = entered;
    this.#mine = ticket;
  }

  resultIn(barrier: BarrierState): Outcome | 'gone' | undefined {
    const { tickets, outcome } = barrier.departure(this.#entered.round);
    return outcome ?? (tickets.some((ticket) => isSame(ticket, this.#mine)) ? undefined : 'gone');
  }

  proposalFor(barrier: BarrierState): Proposal | undefined {
    const { round, parties } = this.#entered;
    const { tickets } = barrier.departure(round);
    if (tickets.length >= parties.length) {
      return this.#propose({ kind: 'tripped', parties }, tickets.at(-1));
    }
    const dead = barrier.missingIn(this.#entered);
    return dead && this.#propose({ kind: 'broken', by: dead }, tickets[0]);
  }

  progressIn(barrier: BarrierState): string {
    const { round, parties } = this.#entered;
    return `${barrier.departure(round).tickets.length} of ${parties.length} have left`;
  }

  /** @param first the ticket of the party that proposes the outcome without delay */
  #propose(outcome: WrittenOutcome, first: KeyValue | undefined): Proposal {
    const key = this.#keys.departureOutcome(this.#entered.round);
    return {
      if: [compare.createRevision(key, '=', 0n)],
      then: () => put(key, encodeOutcome(outcome)),
      isDesignatedProposer: first !== undefined && isSame(first, this.#mine),
    };
  }
}
