import { compare, put } from '../store/model/operations.js';
import type { TrippedRound } from './arrival-decision.js';
import type { BarrierKeys } from './barrier-keys.js';
import type { BarrierState } from './barrier-state.js';
import type { Decision, OutcomeProposal } from './decision.js';
import { type BarrierParty, encodeOutcome, type Outcome, type WrittenOutcome } from './outcome-value.js';
import type { TicketId } from './ticket-list.js';

/**
 * Decides whether all parties of a round have left. Each party is either inside or waiting for the others to
 * leave, and moves between those states in one transaction. If fewer parties remain than entered, one of them
 * died or gave up, even if no party saw it happen.
 */
export class DepartureDecision implements Decision<Outcome | 'gone'> {
  readonly #keys: BarrierKeys;
  readonly #entered: TrippedRound;
  /** The first party found missing. It never returns, so later states need no search. */
  #dead: BarrierParty | undefined;

  /** @param entered the round */
  constructor(keys: BarrierKeys, entered: TrippedRound) {
    this.#keys = keys;
    this.#entered = entered;
  }

  resultIn(barrier: BarrierState, ticket: TicketId): Outcome | 'gone' | undefined {
    const { tickets, outcome } = barrier.departure(this.#entered.round);
    return outcome ?? (tickets.find(ticket) ? undefined : 'gone');
  }

  proposalFor(barrier: BarrierState): OutcomeProposal | undefined {
    const { round, parties } = this.#entered;
    const { all: tickets } = barrier.departure(round).tickets;
    if (tickets.length >= parties.length) {
      return this.#propose({ kind: 'tripped', parties }, tickets.at(-1));
    }
    const dead = (this.#dead ??= barrier.missingIn(this.#entered));
    return dead && this.#propose({ kind: 'broken', by: dead }, tickets[0]);
  }

  progressIn(barrier: BarrierState): string {
    const { round, parties } = this.#entered;
    return `${barrier.departure(round).tickets.all.length} of ${parties.length} have left`;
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
