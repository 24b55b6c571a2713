import { toText } from '../base/bytes.js';
import { ticketNameIn } from '../base/keys.js';
import { contentOf } from '../line/ticket-value.js';
import { compare, put, type PutOp } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type BarrierState, isSame, type TicketId } from './barrier-state.js';
import type { Decision, Proposal } from './decision.js';
import { encodeOutcome, type Party, partyOf } from './outcome-value.js';

/** The outcome of a round that has tripped, for one of its parties. */
export interface TrippedRound {
  readonly kind: 'tripped';
  readonly round: bigint;
  /** In the order in which they arrived. */
  readonly parties: readonly Party[];
  /** The position of this party among them, from 0. */
  readonly index: number;
}

/** What became of a party after its arrival. */
export type ArrivalResult =
  | TrippedRound
  | { readonly kind: 'broken'; readonly by: Party }
  /** The party cannot take part. Its ticket still exists, unless it was withdrawn. */
  | { readonly kind: 'refused'; readonly why: string; readonly isWithdrawn?: true }
  /** Somebody else removed the ticket. */
  | { readonly kind: 'gone' };

export interface BarrierRules {
  readonly keys: BarrierKeys;
  readonly parties: number;
  /** Parties beyond the expected number are refused, and so are all that arrive while a round is inside. */
  readonly isExclusive: boolean;
}

/**
 * Decides what becomes of a round, as one of its parties sees it.
 *
 * A round trips when a party that has seen all of them at one revision writes that down, before another outcome is written and
 * before a party withdraws. It is broken when a party that has seen another one vanish without withdrawing writes that down.
 */
export class ArrivalDecision implements Decision<ArrivalResult> {
  readonly #rules: BarrierRules;
  readonly #mine: TicketId;
  #last: BarrierState | undefined;
  /** Tickets of the current round that have vanished without being withdrawn. */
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
      : !barrier.stands(this.#mine);
    if (isGone) return { kind: 'gone' };
    const why = this.#whyRefused(barrier, before === undefined);
    if (why !== undefined) return { kind: 'refused', why };
    if (before) this.#noticeDeaths(before, barrier);
    return undefined;
  }

  proposalFor(barrier: BarrierState): Proposal | undefined {
    const { keys, parties, isExclusive } = this.#rules;
    const round = barrier.partiesOf(parties);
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
    return `${Math.min(parties, barrier.partiesOf(parties).length)} of ${parties} have come`;
  }

  #whyRefused(barrier: BarrierState, isFirst: boolean): string | undefined {
    const { parties, isExclusive } = this.#rules;
    if (isExclusive && barrier.inside().length > 0) {
      return `the previous round is still inside: ${barrier.inside().length} have not left yet`;
    }
    // The rest is checked once: no party can get in front of this one later.
    if (!isFirst) return undefined;
    const [oldest] = barrier.undecided();
    const wanted = oldest && contentOf(oldest)?.parties;
    if (wanted !== parties) {
      return wanted === undefined
        ? 'its oldest ticket was written by another program, or a newer version of Conclave'
        : `it was begun with ${wanted} parties, this program names ${parties}: they have to agree`;
    }
    const place = barrier.partiesOf(parties).findIndex((ticket) => isSame(ticket, this.#mine));
    if (isExclusive && place >= parties) return `${parties} parties have come already`;
    return undefined;
  }

  #noticeDeaths(before: BarrierState, now: BarrierState): void {
    const isUndecided = ({ createRevision }: KeyValue): boolean => createRevision > now.decidedUpTo;
    const vanished = now
      .vanishedSince(before)
      .filter((ticket) => isUndecided(ticket) && contentOf(ticket)?.parties === this.#rules.parties);
    // Several revisions may lie between the two states. If more tickets vanished than were withdrawn, a party has died.
    if (vanished.length > withdrawalsBetween(before, now)) {
      const withdrawn = now.withdrawal && toText(now.withdrawal.value);
      const died = vanished.filter(({ key }) => ticketNameIn(toText(key)) !== withdrawn);
      this.#died = [...this.#died, ...(died.length > 0 ? died : vanished)];
    }
    this.#died = this.#died.filter(isUndecided);
  }

  /** @param first the ticket of the party that proposes the outcome at once */
  #propose(
    { revision, withdrawal }: BarrierState,
    outcome: Proposal['then'],
    first: KeyValue | undefined,
  ): Proposal {
    const { keys } = this.#rules;
    return {
      if: [
        // No outcome was written since.
        compare.modRevision(keys.outcomes(), '<', revision + 1n),
        // No party has withdrawn since. One may have died since, but nobody has seen that.
        compare.modRevision(keys.withdrawal, '=', withdrawal?.modRevision ?? 0n),
      ],
      then: outcome,
      isMine: first !== undefined && isSame(first, this.#mine),
    };
  }
}

/** What was decided about a ticket; undefined until then. */
export function arrivalResultIn(barrier: BarrierState, ticket: TicketId): ArrivalResult | undefined {
  const outcome = barrier.outcomeOf(ticket);
  if (outcome === undefined) return undefined;
  if (outcome.kind === 'broken') return outcome;
  if (outcome.kind === 'unreadable') {
    return {
      kind: 'refused',
      why: 'its outcome was written by another program, or a newer version of Conclave',
    };
  }
  const name = ticketNameIn(ticket.key);
  const index = outcome.parties.findIndex((party) => party.ticket === name);
  return index >= 0
    ? { ...outcome, index }
    : { kind: 'refused', why: 'its round was complete without this party' };
}

function withdrawalsBetween(before: BarrierState, now: BarrierState): number {
  if (!now.withdrawal) return 0;
  const isSameKey = before.withdrawal?.createRevision === now.withdrawal.createRevision;
  return Number(now.withdrawal.version - (isSameKey ? before.withdrawal.version : 0n));
}
