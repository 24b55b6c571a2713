import { toText } from '../base/bytes.js';
import { ticketNameIn } from '../base/keys.js';
import { contentOf } from '../line/ticket-value.js';
import { compare, put, type PutOp } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type BarrierState, isSame, type TicketId } from './barrier-state.js';
import type { Decision, Proposal } from './decision.js';
import { encodeOutcome, type BarrierParty, partyOf } from './outcome-value.js';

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
 * Decides the outcome of a round from the point of view of one party.
 *
 * A round trips (lets its parties pass) when one party sees all parties at a single revision and records that
 * outcome. The write succeeds only if no other outcome was written and no party withdrew since that revision.
 * A round breaks when a party records that another party vanished without withdrawing.
 */
export class ArrivalDecision implements Decision<ArrivalResult> {
  readonly #rules: BarrierRules;
  readonly #mine: TicketId;
  #last: BarrierState | undefined;
  /** Tickets of the current round that vanished without being withdrawn. */
  #died: readonly KeyValue[] = [];

  constructor(rules: BarrierRules, ticket: TicketId) {
    this.#rules = rules;
    this.#mine = ticket;
  }

  resultIn(barrier: BarrierState): ArrivalResult | undefined {
    const before = this.#last;
    this.#last = barrier;
    const result = arrivalResultIn(barrier, this.#mine);
    if (result) return result;
    const isGone = before
      ? barrier.vanishedSince(before).some((ticket) => isSame(ticket, this.#mine))
      : !barrier.hasTicket(this.#mine);
    if (isGone) return { kind: 'gone' };
    const reason = this.#rejectionReason(barrier, before === undefined);
    if (reason !== undefined) return { kind: 'refused', reason };
    if (before) this.#detectDeaths(before, barrier);
    return undefined;
  }

  proposalFor(barrier: BarrierState): Proposal | undefined {
    const { keys, parties, isExclusive } = this.#rules;
    const round = barrier.partiesOf(parties);
    // Without this key, a withdrawal that deletes it could not invalidate a proposal.
    if (!barrier.withdrawal) return this.#propose(barrier, () => put(keys.withdrawal, ''), round[0]);
    const [dead] = this.#died;
    const youngest = round.at(-1);
    if (dead && youngest) {
      const value = encodeOutcome({ kind: 'broken', by: partyOf(dead) });
      return this.#propose(barrier, () => put(keys.outcome(youngest.createRevision), value), round[0]);
    }
    const last = round[parties - 1];
    if (!last || (isExclusive && barrier.inside().length > 0)) return undefined;
    const trip = (): PutOp => {
      const value = encodeOutcome({ kind: 'tripped', parties: round.slice(0, parties).map(partyOf) });
      return put(keys.outcome(last.createRevision), value);
    };
    return this.#propose(barrier, trip, last);
  }

  progressIn(barrier: BarrierState): string {
    const { parties } = this.#rules;
    return `${Math.min(parties, barrier.partiesOf(parties).length)} of ${parties} have arrived`;
  }

  #rejectionReason(barrier: BarrierState, isFirst: boolean): string | undefined {
    const { parties, isExclusive } = this.#rules;
    if (isExclusive && barrier.inside().length > 0) {
      return `the previous round is still inside the barrier (${barrier.inside().length} yet to leave). Retry after all its parties have left`;
    }
    // The remaining conditions are checked only once, because no party can get ahead of this one later.
    if (!isFirst) return undefined;
    const [oldest] = barrier.undecided();
    const expectedParties = oldest && contentOf(oldest)?.parties;
    if (expectedParties !== parties) {
      return expectedParties === undefined
        ? 'the oldest ticket was written by another application or a newer version of Conclave'
        : `this client specifies ${parties} parties, but the round was started with ${expectedParties}. Use the same number in every client`;
    }
    const position = barrier.partiesOf(parties).findIndex((ticket) => isSame(ticket, this.#mine));
    if (isExclusive && position >= parties)
      return `the round is full: all ${parties} parties have already arrived`;
    return undefined;
  }

  #detectDeaths(before: BarrierState, now: BarrierState): void {
    const isUndecided = ({ createRevision }: KeyValue): boolean => createRevision > now.decidedUpTo;
    const vanished = now
      .vanishedSince(before)
      .filter((ticket) => isUndecided(ticket) && contentOf(ticket)?.parties === this.#rules.parties);
    // The two states may be several revisions apart. If more tickets vanished than were withdrawn, a party
    // died.
    if (vanished.length > withdrawalsBetween(before, now)) {
      const withdrawn = now.withdrawal && toText(now.withdrawal.value);
      const died = vanished.filter(({ key }) => ticketNameIn(toText(key)) !== withdrawn);
      this.#died = [...this.#died, ...(died.length > 0 ? died : vanished)];
    }
    this.#died = this.#died.filter(isUndecided);
  }

  /** @param first the ticket of the party that proposes the outcome without delay */
  #propose(
    { revision, withdrawal }: BarrierState,
    outcome: Proposal['then'],
    first: KeyValue | undefined,
  ): Proposal {
    const { keys } = this.#rules;
    return {
      if: [
        // No outcome was written since this state.
        compare.modRevision(keys.outcomes(), '<', revision + 1n),
        // No party withdrew since this state. A party may have died, but no other party has recorded that.
        compare.modRevision(keys.withdrawal, '=', withdrawal?.modRevision ?? 0n),
      ],
      then: outcome,
      isDesignatedProposer: first !== undefined && isSame(first, this.#mine),
    };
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
  const name = ticketNameIn(ticket.key);
  const index = outcome.parties.findIndex((party) => party.ticket === name);
  return index >= 0
    ? { ...outcome, index }
    : { kind: 'refused', reason: 'the round completed without this party' };
}

/** Returns Infinity if the withdrawal key was missing at any point, because withdrawals are not counted then. */
function withdrawalsBetween({ withdrawal: before }: BarrierState, { withdrawal: now }: BarrierState): number {
  return before && before.createRevision === now?.createRevision
    ? Number(now.version - before.version)
    : Infinity;
}
