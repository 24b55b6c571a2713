import { compareBytes, toBytes, toText } from '../base/bytes.js';
import {
  compare,
  type Compare,
  get,
  type GetOp,
  type KeyRange,
  type Op,
  prefix,
  prefixEnd,
  type PutOp,
  toRange,
} from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { LockDelay } from './lock-delay.js';
import { isAdmitted, type Rule, type RuleBySettings } from './rules.js';

/** A line as it was at one revision. */
export interface LineState {
  readonly revision: bigint;
  /** Oldest first: by create revision, then by key. */
  readonly tickets: readonly KeyValue[];
  /** What else is stored with the line: a semaphore's limit. */
  readonly settings: readonly KeyValue[];
}

export interface LineSpec {
  /** Everything of the line stands below this, and the line's view watches it. */
  readonly prefix: string;
  /** For messages: `mutex "orders/42"`. */
  readonly title: string;
  /** Where the tickets stand. @default `prefix` */
  readonly ticketPrefix?: string;
  /** How a ticket is put. @default just so */
  readonly opsToEnter?: (ticket: PutOp) => readonly Op[];
  /** What else to remove with a ticket that has had its turn, or to do then: it must work while the store is over its quota. @default nothing */
  readonly opsToLeave?: (ticketKey: string) => readonly Op[];
  /** The prefix is itself the one key of the line: what only begins like it is of others. @default false */
  readonly isOneKey?: boolean;
  /** Why the line has not put a ticket although the transaction succeeded. @default it always puts it */
  readonly refusal?: (state: LineState) => Error | undefined;
  /** Makes a successor wait after a crash. @default nothing does */
  readonly delay?: LockDelay | undefined;
  /**
   * Nobody knows a ticket of it by its name alone, so that names may be used again: see `TicketNames`.
   * @default false
   */
  readonly reusesNames?: boolean;
  /** People look at it: who holds writes since when on its ticket, once it has held for a while. @default false */
  readonly tellsHeldSince?: boolean;
}

/**
 * Where tickets stand in order, under one prefix of the store. Everything that waits is a ticket in a line, and a rule.
 *
 * A value: it describes what transactions about the line consist of.
 */
export class Line {
  readonly prefix: string;
  readonly title: string;
  readonly delay: LockDelay | undefined;
  readonly reusesNames: boolean;
  readonly tellsHeldSince: boolean;
  readonly #ticketPrefix: string;
  readonly #isOneKey: boolean;
  readonly #opsToEnter: LineSpec['opsToEnter'];
  readonly #opsToLeave: LineSpec['opsToLeave'];
  readonly #refusal: LineSpec['refusal'];

  constructor(spec: LineSpec) {
    this.prefix = spec.prefix;
    this.title = spec.title;
    this.delay = spec.delay;
    this.reusesNames = spec.reusesNames ?? false;
    this.tellsHeldSince = spec.tellsHeldSince ?? false;
    this.#ticketPrefix = spec.ticketPrefix ?? spec.prefix;
    this.#isOneKey = spec.isOneKey ?? false;
    this.#opsToEnter = spec.opsToEnter;
    this.#opsToLeave = spec.opsToLeave;
    this.#refusal = spec.refusal;
  }

  /** All its keys. Made anew each time, as all bytes are: thousands may wait, each with a line of its own. */
  get range(): KeyRange {
    return this.#isOneKey ? toRange(this.prefix) : prefix(this.prefix);
  }

  /** Not the prefix itself: that may be the key of a gate. */
  get #tickets(): Required<KeyRange> {
    return { key: toBytes(`${this.#ticketPrefix}\0`), end: prefixEnd(toBytes(this.#ticketPrefix)) };
  }

  /** The key of a ticket with this name. */
  keyOf(ticketName: string): string {
    return this.#ticketPrefix + ticketName;
  }

  /** The line, whole: whoever takes a ticket learns its place with the same request. */
  reads(): readonly GetOp[] {
    return [get(this.range), ...(this.delay ? [this.delay.read()] : [])];
  }

  /** How many stand in it: as long as they are not told apart, that costs little. */
  counts(): readonly GetOp[] {
    return [{ ...counting, range: this.#tickets }, ...(this.delay ? [this.delay.read()] : [])];
  }

  /** Whether this ticket stands there, and who is the first. */
  finds(ticketKey: string): readonly GetOp[] {
    return [get(ticketKey), this.findsOldest(), ...(this.delay ? [this.delay.read()] : [])];
  }

  findsOldest(): GetOp {
    return get(this.#tickets, { limit: 1, sort: ['create', 'ascend'] });
  }

  /** The newest of the tickets older than this one. */
  findsBefore(createRevision: bigint): GetOp {
    const older = { maxCreateRevision: createRevision - 1n };
    return get(this.#tickets, { ...older, limit: 1, sort: ['create', 'descend'] });
  }

  opsToEnter(ticket: PutOp): readonly Op[] {
    const entering = this.#opsToEnter?.(ticket) ?? [ticket];
    return this.delay ? [...entering, this.delay.mark(this.#tickets, ticket.key)] : entering;
  }

  refusal(state: LineState): Error | undefined {
    return this.#refusal?.(state);
  }

  /** What is to be removed together with the ticket. It must work while the store is over its quota. */
  opsToLeave(ticketKey: string): readonly Op[] {
    const leaving = this.#opsToLeave?.(ticketKey) ?? [];
    return this.delay ? [...leaving, this.delay.unmark(ticketKey)] : leaving;
  }

  /** Nobody stands in it. */
  isFree(): readonly Compare[] {
    return [compare.createRevision(this.#tickets, '=', 0n), ...(this.delay ? [this.delay.isUnmarked()] : [])];
  }

  /** Nobody but this ticket stands in it. */
  isOnly(ticketKey: string): readonly Compare[] {
    const { key, end } = this.#tickets;
    const mine = Buffer.from(ticketKey);
    const next = new Uint8Array([...mine, 0]);
    return [
      compare.createRevision({ key, end: mine }, '=', 0n),
      compare.createRevision({ key: next, end }, '=', 0n),
    ];
  }

  /** Whether a ticket with this value would be let pass at once, if nobody else came before. */
  wouldAdmit(rule: Rule | RuleBySettings, value: Uint8Array, state: LineState): boolean {
    if (this.delay?.isMarkedIn(state.settings)) return false;
    const next = state.revision + 1n;
    const mine = {
      key: this.#tickets.key,
      value,
      createRevision: next,
      modRevision: next,
      version: 1n,
      lease: 0n,
    };
    return isAdmitted(rule, state.tickets, mine, state.settings);
  }

  /** What an answer has shown of it. */
  stateOf(revision: bigint, kvs: readonly KeyValue[]): LineState {
    const { key, end } = this.#tickets;
    const isTicket = (kv: KeyValue): boolean =>
      compareBytes(kv.key, key) >= 0 && compareBytes(kv.key, end) < 0;
    const tickets: KeyValue[] = [];
    const settings: KeyValue[] = [];
    for (const kv of kvs) (isTicket(kv) ? tickets : settings).push(kv);
    return { revision, tickets: tickets.sort(inOrder), settings };
  }
}

/** All but the range. */
const counting: GetOp = get('tickets', { countOnly: true });

/** A line's order. Two tickets can share a revision only if a foreign program put both in one transaction. */
export function inOrder(a: KeyValue, b: KeyValue): number {
  if (a.createRevision === b.createRevision) return compareBytes(a.key, b.key);
  return a.createRevision < b.createRevision ? -1 : 1;
}

/**
 * The place of a ticket in its line, 0 for the oldest; -1 if it does not stand there. Quick: each of thousands that wait
 * asks after each change.
 *
 * @param tickets in order
 */
export function placeOf(tickets: readonly KeyValue[], key: string, createRevision: bigint): number {
  let [place, end] = [0, tickets.length];
  while (place < end) {
    const middle = (place + end) >>> 1;
    const found = tickets[middle];
    if (found && found.createRevision < createRevision) place = middle + 1;
    else end = middle;
  }
  for (; tickets[place]?.createRevision === createRevision; place++) {
    const ticket = tickets[place];
    if (ticket && toText(ticket.key) === key) return place;
  }
  return -1;
}
