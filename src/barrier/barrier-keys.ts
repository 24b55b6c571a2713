import { toBytes } from '../base/bytes.js';
import {
  encodeName,
  type WaitQueueFolder,
  waitQueuePrefix,
  type Place,
  placeText,
  ticketNameIn,
} from '../base/keys.js';
import { type KeyRange, prefix, prefixEnd, range } from '../store/model/operations.js';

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
  constructor(namespace: string, kind: RoundBarrierKind, place: Place) {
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

  /**
   * Returns the key prefix for the tickets of parties that have left a round and are waiting for the others
   * to leave.
   */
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

  /** Parses a key of this barrier. Returns undefined for an id marker or an unknown key. */
  read(key: string): BarrierKey | undefined {
    if (key.startsWith(this.arrivals)) return { kind: 'arrival', ticket: ticketNameIn(key) };
    if (key === this.withdrawal) return { kind: 'withdrawal' };
    const [, kind, number = '', rest] =
      /^(out|leave)\/([0-9a-f]{16})(?:\/(.+))?$/.exec(key.slice(this.prefix.length)) ?? [];
    const round = BigInt(`0x${number || '0'}`);
    if (kind === 'out' && rest === undefined) return { kind: 'outcome', round };
    if (kind === 'leave' && rest === 'out') return { kind: 'departure outcome', round };
    if (kind === 'leave' && rest?.startsWith('in/')) return { kind: 'departure', round };
    return undefined;
  }
}

export type BarrierKey =
  | { readonly kind: 'arrival'; readonly ticket: string }
  | { readonly kind: 'withdrawal' }
  | { readonly kind: 'outcome' | 'departure' | 'departure outcome'; readonly round: bigint };

/** Formats a revision as fixed-width hex, so that keys sort by revision. */
function hex(revision: bigint): string {
  return revision.toString(16).padStart(16, '0');
}
