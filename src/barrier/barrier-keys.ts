import { toBytes } from '../base/bytes.js';
import { type LineFolder, linePrefix, type Place, placeText, ticketNameIn } from '../base/keys.js';
import { type KeyRange, prefix, prefixEnd, range } from '../store/model/operations.js';

export type BarrierKind = 'double barrier' | 'cyclic barrier';

const folders: Readonly<Record<BarrierKind, LineFolder>> = {
  'double barrier': 'double-barrier',
  'cyclic barrier': 'cyclic-barrier',
};

/** The keys of a barrier. A round is named by the create revision of its last ticket. */
export class BarrierKeys {
  readonly prefix: string;
  /** For messages: `double barrier "nightly"`. */
  readonly title: string;
  /** The prefix of the tickets of parties that have arrived. */
  readonly arrivals: string;
  /** Written whenever a party withdraws. It can do so until its round is decided. */
  readonly withdrawal: string;
  readonly #outcomes: string;
  readonly #departures: string;

  /** @throws TypeError, RangeError for a bad name or path */
  constructor(namespace: string, kind: BarrierKind, place: Place) {
    this.prefix = linePrefix(namespace, folders[kind], place);
    this.title = `${kind} ${placeText(place)}`;
    this.arrivals = `${this.prefix}in/`;
    this.withdrawal = `${this.prefix}left`;
    this.#outcomes = `${this.prefix}out/`;
    this.#departures = `${this.prefix}leave/`;
  }

  /** The outcome of a round: it covers all tickets up to this create revision that no earlier outcome covers. */
  outcome(round: bigint): string {
    return this.#outcomes + hex(round);
  }

  outcomes(): KeyRange {
    return prefix(this.#outcomes);
  }

  /** The outcomes that may cover a ticket of this create revision. */
  outcomesFrom(createRevision: bigint): KeyRange {
    return range(this.outcome(createRevision), prefixEnd(toBytes(this.#outcomes)));
  }

  /** The prefix of the tickets of parties that have left a round and wait for the others to leave. */
  departures(round: bigint): string {
    return `${this.#departures}${hex(round)}/in/`;
  }

  /** Whether all parties left the round, or one was missing. */
  departureOutcome(round: bigint): string {
    return `${this.#departures}${hex(round)}/out`;
  }

  /** What a key of this barrier stores; undefined for any other key. */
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

/** Padded to the length of the largest revision, so that keys sort by revision. */
function hex(revision: bigint): string {
  return revision.toString(16).padStart(16, '0');
}
