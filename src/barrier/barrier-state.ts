import { toText } from '../base/bytes.js';
import { compareTickets, type LineState, positionOf } from '../line/line.js';
import { contentOf } from '../line/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';
import type { BarrierKey, BarrierKeys } from './barrier-keys.js';
import { type Outcome, type BarrierParty, readOutcome } from './outcome-value.js';

/** The outcome of a round. See `BarrierKeys.outcome`. */
export type RoundOutcome = Outcome & { readonly round: bigint; readonly writtenAt: bigint };

/** The progress of a round's parties in leaving the barrier. */
export interface Departure {
  /** The tickets of parties that have left and are waiting for the others, oldest first. */
  readonly tickets: readonly KeyValue[];
  readonly outcome: Outcome | undefined;
}

/** The identity of a ticket. */
export interface TicketId {
  readonly key: string;
  readonly createRevision: bigint;
}

/**
 * The state of a barrier at one revision. All parties in a process share it, so derived values are computed
 * only once.
 */
export class BarrierState {
  readonly revision: bigint;
  /** The tickets of all parties that have arrived and not left, oldest first. */
  readonly tickets: readonly KeyValue[];
  /** The round outcomes, oldest first. */
  readonly outcomes: readonly RoundOutcome[];
  /** The latest withdrawal. Its value is the name of the withdrawn ticket. */
  readonly withdrawal: KeyValue | undefined;
  readonly departures: ReadonlyMap<bigint, Departure>;
  /** The ticket names, in the same order as `tickets`. */
  readonly #names: string[] = [];
  readonly #parties = new Map<number, readonly KeyValue[]>();
  readonly #missing = new Map<bigint, BarrierParty | undefined>();
  readonly #vanished = new WeakMap<BarrierState, readonly KeyValue[]>();
  #undecided: readonly KeyValue[] | undefined;
  #inside: readonly KeyValue[] | undefined;

  constructor(keys: BarrierKeys, revision: bigint, kvs: readonly KeyValue[]) {
    this.revision = revision;
    const arrivals: KeyValue[] = [];
    const outcomes: RoundOutcome[] = [];
    const departures = new Map<bigint, { tickets: KeyValue[]; outcome: Outcome | undefined }>();
    const departureOf = (round: bigint): { tickets: KeyValue[]; outcome: Outcome | undefined } => {
      const departure = departures.get(round) ?? { tickets: [], outcome: undefined };
      departures.set(round, departure);
      return departure;
    };
    for (const kv of [...kvs].sort(compareTickets)) {
      const key = read(keys, kv);
      if (key?.kind === 'arrival') {
        arrivals.push(kv);
        this.#names.push(key.ticket);
      }
      if (key?.kind === 'withdrawal') this.withdrawal = kv;
      if (key?.kind === 'outcome')
        outcomes.push({ ...readOutcome(kv), round: key.round, writtenAt: kv.createRevision });
      if (key?.kind === 'departure') departureOf(key.round).tickets.push(kv);
      if (key?.kind === 'departure outcome') departureOf(key.round).outcome = readOutcome(kv);
    }
    this.tickets = arrivals;
    this.outcomes = outcomes.sort((a, b) => (a.round < b.round ? -1 : 1));
    this.departures = departures;
  }

  /** The latest decided round. Tickets with a greater create revision are undecided. */
  get decidedUpTo(): bigint {
    return this.outcomes.at(-1)?.round ?? 0n;
  }

  /** Returns the tickets that no outcome covers yet, oldest first. */
  undecided(): readonly KeyValue[] {
    this.#undecided ??= this.tickets.filter(({ createRevision }) => createRevision > this.decidedUpTo);
    return this.#undecided;
  }

  /**
   * Returns the undecided tickets that specify this number of parties. There may be more than `count` of
   * them.
   */
  partiesOf(count: number): readonly KeyValue[] {
    const known = this.#parties.get(count);
    if (known) return known;
    const parties = this.undecided().filter((ticket) => contentOf(ticket)?.parties === count);
    this.#parties.set(count, parties);
    return parties;
  }

  /** Returns the tickets that were undecided in `before` and have since been deleted, oldest first. */
  vanishedSince(before: BarrierState): readonly KeyValue[] {
    const known = this.#vanished.get(before);
    if (known) return known;
    const vanished = this.#haveAll(before.undecided())
      ? []
      : before.undecided().filter((ticket) => !this.hasTicket(idOf(ticket)));
    this.#vanished.set(before, vanished);
    return vanished;
  }

  /** Returns the first outcome that covers the ticket, which is the one that applies. */
  outcomeOf({ createRevision }: TicketId): RoundOutcome | undefined {
    return this.outcomes.find(({ round }) => round >= createRevision);
  }

  /** Returns the tickets of parties whose round has tripped and that have not left. */
  inside(): readonly KeyValue[] {
    if (this.#inside) return this.#inside;
    const entered = this.outcomes.flatMap((outcome) => (outcome.kind === 'tripped' ? outcome.parties : []));
    const names = new Set(entered.map(({ ticket }) => ticket));
    this.#inside = this.tickets.filter((_, i) => names.has(this.#names[i] ?? ''));
    return this.#inside;
  }

  hasTicket(ticket: TicketId): boolean {
    return this.#indexOf(ticket) >= 0;
  }

  departure(round: bigint): Departure {
    return this.departures.get(round) ?? { tickets: [], outcome: undefined };
  }

  /** Returns the first party of a round that is neither inside nor leaving. */
  missingIn({
    round,
    parties,
  }: {
    readonly round: bigint;
    readonly parties: readonly BarrierParty[];
  }): BarrierParty | undefined {
    if (this.#missing.has(round)) return this.#missing.get(round);
    const arrivedNames = new Set(this.#names);
    const leaving = new Set(this.departure(round).tickets.map((ticket) => contentOf(ticket)?.entered));
    const missing = parties.find(({ ticket }) => !arrivedNames.has(ticket) && !leaving.has(ticket));
    this.#missing.set(round, missing);
    return missing;
  }

  /**
   * Checks whether all of these tickets still exist. A new ticket always joins at the back, so none is
   * missing if the first and the last still exist and are the same distance apart.
   *
   * @param tickets tickets that were adjacent in an earlier state, in order
   */
  #haveAll(tickets: readonly KeyValue[]): boolean {
    const [oldest, youngest] = [tickets[0], tickets.at(-1)];
    if (!oldest || !youngest) return true;
    const first = this.#indexOf(idOf(oldest));
    return first >= 0 && this.#indexOf(idOf(youngest)) === first + tickets.length - 1;
  }

  #indexOf({ key, createRevision }: TicketId): number {
    return positionOf(this.tickets, key, createRevision);
  }
}

/** Caches the barrier state for all parties that receive the same wait queue state. */
const states = new WeakMap<LineState, BarrierState>();

/** @param line the state of any of the barrier's wait queues */
export function barrierStateOf(keys: BarrierKeys, line: LineState): BarrierState {
  const { revision, tickets, settings } = line;
  const barrier = states.get(line) ?? new BarrierState(keys, revision, [...tickets, ...settings]);
  states.set(line, barrier);
  return barrier;
}

/** Caches parsed keys, because one key appears in many states. */
const keysRead = new WeakMap<KeyValue, BarrierKey | undefined>();

function read(keys: BarrierKeys, kv: KeyValue): BarrierKey | undefined {
  if (!keysRead.has(kv)) keysRead.set(kv, keys.read(toText(kv.key)));
  return keysRead.get(kv);
}

export function idOf({ key, createRevision }: KeyValue): TicketId {
  return { key: toText(key), createRevision };
}

export function isSame(one: KeyValue, other: TicketId): boolean {
  return one.createRevision === other.createRevision && toText(one.key) === other.key;
}
