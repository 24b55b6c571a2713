import { toText } from '../base/bytes.js';
import { ticketNameIn } from '../base/keys.js';
import { contentOf } from '../core/wait-queue/ticket-value.js';
import { compare, put, type PutOp } from '../store/model/operations.js';
import type { BarrierKeys } from './barrier-keys.js';
import type { BarrierChange, BarrierState, StoredKey } from './barrier-state.js';
import type { Decision, OutcomeProposal } from './decision.js';
import { encodeOutcome, type BarrierParty, indexIn, partyOf } from './outcome-value.js';
import type { TicketId } from './ticket-list.js';

/** The outcome of a tripped round, as seen by one of its parties. */
export interface TrippedRound {
  readonly kind: 'tripped';
  readonly round: bigint;
  /** The parties, in arrival order. */
  readonly parties: readonly BarrierParty[];
  /** The zero-based position of this party in `parties`. */
  readonly index: number;
}

/** The result of one party's arrival. */
export type ArrivalResult =
  | TrippedRound
  | { readonly kind: 'broken'; readonly by: BarrierParty }
  /** The party cannot take part. Its ticket still exists unless it was withdrawn. */
  | { readonly kind: 'refused'; readonly reason: string; readonly isWithdrawn?: true }
  /** Another client deleted the ticket. */
  | { readonly kind: 'gone' };

export interface BarrierRules {
  readonly keys: BarrierKeys;
  readonly parties: number;
  /**
   * Whether to reject parties beyond the expected number, and parties that arrive while those of the previous
   * round are still inside the barrier.
   */
  readonly isExclusive: boolean;
}

/**
 * Decides the outcome of a round.
 *
 * A round trips (lets its parties pass) when one party sees all parties at a single revision and records that
 * outcome. The write succeeds only if no other outcome was written and no party withdrew since that revision.
 * A round breaks when a party records that another party vanished without withdrawing.
 */
export class ArrivalDecision implements Decision<ArrivalResult> {
  readonly #rules: BarrierRules;
  /** Tickets of the current round that vanished without being withdrawn. */
  #died: readonly StoredKey[] = [];

  constructor(rules: BarrierRules) {
    this.#rules = rules;
  }

  resultIn(barrier: BarrierState, ticket: TicketId): ArrivalResult | undefined {
    const { isExclusive } = this.#rules;
    const result = arrivalResultIn(barrier, ticket);
    if (result) return result;
    if (!barrier.hasTicket(ticket)) return { kind: 'gone' };
    if (isExclusive && barrier.insideCount() > 0) {
      const reason = `the previous round is still inside the barrier (${barrier.insideCount()} yet to leave). Retry after all its parties have left`;
      return { kind: 'refused', reason };
    }
    return undefined;
  }

  /** These conditions are checked only once, because no party can get ahead of this one later. */
  resultOnArrival(barrier: BarrierState, ticket: TicketId): ArrivalResult | undefined {
    const { parties, isExclusive } = this.#rules;
    const oldest = barrier.oldestUndecided();
    const expectedParties = oldest && contentOf(oldest.kv)?.parties;
    if (expectedParties !== parties) {
      const reason =
        expectedParties === undefined
          ? 'the oldest ticket was written by another application or a newer version of Conclave'
          : `this client specifies ${parties} parties, but the round was started with ${expectedParties}. Use the same number in every client`;
      return { kind: 'refused', reason };
    }
    // If an operator deleted the outcome of a round, the parties that are still inside appear to be waiting.
    if (oldest && [...barrier.departures.keys()].some((round) => round >= oldest.createRevision)) {
      const reason = 'the previous round is still inside the barrier. Retry after all its parties have left';
      return { kind: 'refused', reason };
    }
    const { tickets, first } = barrier.waitingFor(parties);
    const position = tickets.indexOf(ticket) - first;
    if (isExclusive && position >= parties)
      return { kind: 'refused', reason: `the round is full: all ${parties} parties have already arrived` };
    return undefined;
  }

  observe(barrier: BarrierState, change: BarrierChange | undefined): void {
    const died = change ? [...this.#died, ...this.#deathsIn(change, barrier)] : [];
    this.#died = died.filter(({ createRevision }) => createRevision > barrier.decidedUpTo);
  }

  proposalFor(barrier: BarrierState): OutcomeProposal | undefined {
    const { keys, parties, isExclusive } = this.#rules;
    const { tickets, first } = barrier.waitingFor(parties);
    const [dead] = this.#died;
    const [oldest, youngest] = [tickets.all[first], tickets.all.at(-1)];
    if (!oldest || !youngest) return undefined;
    // Without this key, a withdrawal that deletes it could not invalidate a proposal.
    if (!barrier.withdrawal) return this.#propose(barrier, oldest, () => put(keys.withdrawal, ''));
    if (dead) {
      const outcome = (): string => encodeOutcome({ kind: 'broken', by: partyOf(dead.kv) });
      return this.#propose(barrier, oldest, () => put(keys.outcome(youngest.createRevision), outcome()));
    }
    const last = tickets.all[first + parties - 1];
    if (!last || (isExclusive && barrier.insideCount() > 0)) return undefined;
    return this.#propose(barrier, last, () => {
      const round = tickets.all.slice(first, first + parties).map(({ kv }) => partyOf(kv));
      return put(keys.outcome(last.createRevision), encodeOutcome({ kind: 'tripped', parties: round }));
    });
  }

  progressIn(barrier: BarrierState): string {
    const { parties } = this.#rules;
    return `${Math.min(parties, barrier.waitingFor(parties).count)} of ${parties} have arrived`;
  }

  #deathsIn({ deleted, decidedBefore, withdrawals }: BarrierChange, now: BarrierState): readonly StoredKey[] {
    const { keys, parties } = this.#rules;
    const vanished = deleted.filter(
      ({ key, createRevision, kv }) =>
        createRevision > decidedBefore &&
        createRevision > now.decidedUpTo &&
        key.startsWith(keys.arrivals) &&
        contentOf(kv)?.parties === parties,
    );
    // The two states may be several revisions apart. If more tickets vanished than were withdrawn, a party
    // died.
    if (vanished.length <= withdrawals) return [];
    const withdrawn = now.withdrawal && toText(now.withdrawal.value);
    const died = vanished.filter(({ key }) => ticketNameIn(key) !== withdrawn);
    return died.length > 0 ? died : vanished;
  }

  #propose(barrier: BarrierState, proposer: TicketId, outcome: () => PutOp): OutcomeProposal {
    const { keys } = this.#rules;
    const { revision, withdrawal } = barrier;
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

/** Returns the result for a ticket, or undefined if no outcome covers it yet. */
export function arrivalResultIn(barrier: BarrierState, ticket: TicketId): ArrivalResult | undefined {
  const outcome = barrier.outcomeOf(ticket);
  if (outcome === undefined) return undefined;
  if (outcome.kind === 'broken') return outcome;
  if (outcome.kind === 'unreadable') {
    return {
      kind: 'refused',
      reason: 'the outcome of the round was written by another application or a newer version of Conclave',
    };
  }
  const index = indexIn(outcome.parties, ticketNameIn(ticket.key));
  return index >= 0
    ? { ...outcome, index }
    : { kind: 'refused', reason: 'the round completed without this party' };
}
