// What a cyclic or double barrier stores in etcd: its keys, and the values of its outcomes.
import { toBytes, toText } from '../../base/bytes.js';
import { weakMemo } from '../../base/collections.js';
import {
  decodeName,
  encodeName,
  type NameOrPath,
  placeText,
  ticketNameIn,
  type WaitQueueFolder,
  waitQueuePrefix,
} from '../../base/keys.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import {
  type Compare,
  type KeyRange,
  type Op,
  prefix,
  prefixEnd,
  range,
  remove,
  txn,
} from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';

export type RoundBarrierKind = 'double barrier' | 'cyclic barrier';

const folders: Readonly<Record<RoundBarrierKind, WaitQueueFolder>> = {
  'double barrier': 'double-barrier',
  'cyclic barrier': 'cyclic-barrier',
};

/** The key layout of a barrier. A round is identified by the create revision of its last ticket. */
export class BarrierKeys {
  readonly prefix: string;
  /** The name used in messages, such as `double barrier "nightly"`. */
  readonly title: string;
  /** The key prefix for the tickets of parties that have arrived. */
  readonly arrivals: string;
  /**
   * The key that changes whenever a party withdraws, which it can do until its round is decided. A withdrawal
   * writes the key, or deletes it while etcd is over quota.
   */
  readonly withdrawal: string;
  readonly #outcomes: string;
  readonly #departures: string;

  /** @throws TypeError, RangeError for an invalid name or path */
  constructor(namespace: string, kind: RoundBarrierKind, place: NameOrPath) {
    this.prefix = waitQueuePrefix(namespace, folders[kind], place);
    this.title = `${kind} ${placeText(place)}`;
    this.arrivals = `${this.prefix}in/`;
    this.withdrawal = `${this.prefix}left`;
    this.#outcomes = `${this.prefix}out/`;
    this.#departures = `${this.prefix}leave/`;
  }

  /**
   * Returns the key of a round's outcome. The outcome covers all tickets up to this create revision that no
   * earlier outcome covers.
   */
  outcome(round: bigint): string {
    return this.#outcomes + hex(round);
  }

  outcomes(): KeyRange {
    return prefix(this.#outcomes);
  }

  /** Returns the range of outcomes that may cover a ticket with this create revision. */
  outcomesFrom(createRevision: bigint): KeyRange {
    return range(this.outcome(createRevision), prefixEnd(toBytes(this.#outcomes)));
  }

  /** Returns the key prefix for a round's leave tickets, whose parties are waiting for the others to leave. */
  departures(round: bigint): string {
    return `${this.#departures}${hex(round)}/in/`;
  }

  /** Returns the key that records whether all parties left the round or one was missing. */
  departureOutcome(round: bigint): string {
    return `${this.#departures}${hex(round)}/out`;
  }

  /**
   * Returns the key prefix for the markers of the tickets with this party id. See `PartyId`.
   *
   * @throws TypeError, RangeError for an invalid id
   */
  idMarkers(id: string): string {
    return `${this.prefix}id/${encodeName(id, `${this.title}: id`)}/`;
  }

  /**
   * Returns an operation that deletes the remaining keys if the barrier is empty. The check is part of the
   * transaction, because a party may arrive at any moment.
   */
  removeAllIf(isEmpty: readonly Compare[]): Op {
    return txn({ if: isEmpty, then: [remove(this.withdrawal), remove(this.outcomes())] });
  }

  /** Parses the key of a ticket, an id marker or an outcome. Returns undefined for any other key. */
  read(key: string): BarrierKey | undefined {
    if (key.startsWith(this.arrivals)) return { kind: 'arrival' };
    const [, id, ticket] = /^id\/([^/]+)\/([^/]+)$/.exec(key.slice(this.prefix.length)) ?? [];
    if (id && ticket) return { kind: 'id', id: decodeName(id), ticketKey: this.arrivals + ticket };
    const [, kind, number = '', rest] =
      /^(out|leave)\/([0-9a-f]{16})(?:\/(.+))?$/.exec(key.slice(this.prefix.length)) ?? [];
    const round = BigInt(`0x${number || '0'}`);
    if (kind === 'out' && rest === undefined) return { kind: 'outcome', round };
    if (kind === 'leave' && rest === 'out') return { kind: 'departure outcome', round };
    if (kind === 'leave' && rest?.startsWith('in/')) return { kind: 'departure', round };
    return undefined;
  }
}

type BarrierKey =
  | { readonly kind: 'arrival' }
  | { readonly kind: 'id'; readonly id: string; readonly ticketKey: string }
  | { readonly kind: 'outcome' | 'departure' | 'departure outcome'; readonly round: bigint };

/** Formats a revision as fixed-width hex, so that keys sort by revision. */
function hex(revision: bigint): string {
  return revision.toString(16).padStart(16, '0');
}

/** A party of a barrier, as recorded in an outcome. */
export interface BarrierParty {
  /** The ticket name, which is the last segment of its key. */
  readonly ticket: string;
  /** The human-readable name of the ticket's holder. */
  readonly holder: string;
}

/** The outcome of a round. It is written only once. */
export type Outcome =
  /** `parties` is in arrival order. */
  | { readonly kind: 'tripped'; readonly parties: readonly BarrierParty[] }
  | BrokenRound
  /** The value was written by another application or a newer version of Conclave. */
  | { readonly kind: 'unreadable' };

export interface BrokenRound {
  readonly kind: 'broken';
  /** The party that broke the round. */
  readonly by: BarrierParty;
  /** Set if the function of that party threw. Otherwise, the party vanished or gave up. */
  readonly hasThrown?: true;
}

/** The outcome of a tripped round, as seen by one of its parties. */
export interface TrippedRound {
  readonly kind: 'tripped';
  readonly round: bigint;
  /** The parties, in arrival order. */
  readonly parties: readonly BarrierParty[];
  /** The zero-based position of this party in `parties`. */
  readonly index: number;
}

const version = 1;
/** Holder names are truncated to this length, because an outcome lists every party. */
const maxHolderLength = 128;

export type WrittenOutcome = Exclude<Outcome, { kind: 'unreadable' }>;

export function encodeOutcome(outcome: WrittenOutcome): string {
  return JSON.stringify({ v: version, ...outcome });
}

export function readOutcome({ value }: KeyValue): Outcome {
  try {
    const { v, kind, parties, by, hasThrown } = JSON.parse(toText(value)) as Partial<Record<string, unknown>>;
    if (v !== version) return { kind: 'unreadable' };
    if (kind === 'tripped' && Array.isArray(parties) && parties.every(isParty)) return { kind, parties };
    if (kind === 'broken' && isParty(by)) return { kind, by, ...(hasThrown === true && { hasThrown }) };
  } catch {
    // Invalid JSON is treated as unreadable.
  }
  return { kind: 'unreadable' };
}

/** Caches the positions in a list of parties, because every party of the round looks up its own. */
const indexesOf = weakMemo(
  (parties: readonly BarrierParty[]) => new Map(parties.map(({ ticket }, index) => [ticket, index])),
);

/** Returns the position of the party with this ticket name, or -1 if it is not listed. */
export function indexIn(parties: readonly BarrierParty[], ticket: string): number {
  return indexesOf(parties).get(ticket) ?? -1;
}

export function partyOf(ticket: KeyValue): BarrierParty {
  const name = contentOf(ticket)?.holder?.name.slice(0, maxHolderLength).toWellFormed();
  return { ticket: ticketNameIn(toText(ticket.key)), holder: name ?? 'another program' };
}

function isParty(party: unknown): party is BarrierParty {
  if (typeof party !== 'object' || party === null) return false;
  const { ticket, holder } = party as Partial<Record<keyof BarrierParty, unknown>>;
  return typeof ticket === 'string' && typeof holder === 'string';
}
