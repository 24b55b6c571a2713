import type { Compare, PutOp } from '../store/model/operations.js';
import type { BarrierChange, BarrierState } from './barrier-state.js';
import type { TicketId } from './ticket-list.js';

/** An outcome that follows from a state of the barrier and has yet to be written. */
export interface OutcomeProposal {
  /**
   * The ticket of the designated proposer, whose process writes the outcome without delay. Other processes
   * propose the outcome only if it has not appeared after a delay.
   */
  readonly proposer: TicketId;
  /**
   * Builds the write, and comparisons that succeed as long as the outcome is still valid. It is lazy because
   * an outcome can list 1,000 parties. Call it before the state advances.
   */
  readonly build: () => { readonly if: readonly Compare[]; readonly then: PutOp };
}

/**
 * A decision that the parties of a barrier make together, as seen by the parties of one process. The first
 * outcome written wins.
 */
export interface Decision<Result> {
  /**
   * Returns the result of a party, or undefined if there is none yet. After the first state, a party may get
   * a result only if its ticket was deleted or all older parties have a result too.
   */
  resultIn(barrier: BarrierState, ticket: TicketId): Result | undefined;
  /** Returns a result that only the first state after a party's arrival can show. @default none */
  resultOnArrival?(barrier: BarrierState, ticket: TicketId): Result | undefined;
  /**
   * Called with each new state.
   *
   * @param change undefined unless some local party was waiting before the change and still is
   */
  observe?(barrier: BarrierState, change: BarrierChange | undefined): void;
  /** Returns the outcome that can be proposed, if any. */
  proposalFor(barrier: BarrierState): OutcomeProposal | undefined;
  /** Describes the progress for a timeout message, such as `2 of 3 have arrived`. */
  progressIn(barrier: BarrierState): string;
}
