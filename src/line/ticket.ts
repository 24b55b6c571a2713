import type { LockFacts } from '../base/activity.js';
import { toText } from '../base/bytes.js';
import type { Signal } from '../base/cancellation.js';
import { messageKey, ticketNameIn } from '../base/keys.js';
import { raceSignal } from '../base/wait.js';
import {
  compare,
  type Compare,
  type GetOp,
  remove,
  type RemoveOp,
  txn,
  type TxnOp,
} from '../store/model/operations.js';
import { type KeyValue, kvsOf, type OpResult } from '../store/model/results.js';
import type { Store } from '../store/store.js';
import { isSameWish, type TicketSpec } from './ticket-spec.js';
import { type Line, type LineState } from './line.js';
import type { LineViews } from './line-view.js';
import type { TicketMessages } from '../session/ticket-messages.js';
import type { Session } from '../session/session.js';

/** Who wants what, and where: one ticket, standing in each of the lines. */
export interface TicketRequest {
  /** No two of them share keys. */
  readonly lines: readonly Line[];
  /** For messages: `mutex "orders/42"`. */
  readonly title: string;
  readonly spec: TicketSpec;
  readonly session: Session;
  readonly views: LineViews;
  /** What it reads of its lines as it is put. `place`: a view of them is to show it the rest. @default what its spec follows */
  readonly reads?: 'line' | 'place';
  /** What holds on it are reported as. @default not as activities */
  readonly lock?: LockFacts | undefined;
}

/** A ticket that has stood for so long may have been read by people, who name it by its key. */
const knownAfterMs = 1_000;

/** Answers to `readsOf` the lines, at one revision. */
export interface LineReads {
  readonly revision: bigint;
  readonly results: readonly OpResult[];
}

/** Who stands before a ticket in one of its lines. */
export interface Older {
  readonly oldest: KeyValue;
  /** How many more; undefined: some, who were not counted. */
  readonly others: number | undefined;
}

export type OnBlocked = (older: Older, line: Line) => void;

/** Where a ticket stands in one of its lines. */
export interface Spot {
  readonly line: Line;
  readonly key: string;
  /** The line as the transaction saw it that put the ticket; at revision 0n, without a ticket, if it did not read the whole line. */
  readonly taken: LineState;
  /** That transaction has shown that nobody stands before it. */
  readonly isFirst: boolean;
}

/**
 * A place in a line, or the same in several: keys that only this session writes, under its lease, all put by one
 * transaction. Their create revision is the place in the order and the fencing token.
 */
export class Ticket {
  readonly request: TicketRequest;
  readonly session: Session;
  /** The one in its first line. */
  readonly key: string;
  readonly spots: readonly Spot[];
  readonly createRevision: bigint;
  /** What others have said about it. */
  readonly messages: TicketMessages;
  /** The request that put it was answered: no copy of it can be on its way. */
  readonly #wasAnswered: boolean;
  readonly #takenAt: number;
  #isGone = false;

  /**
   * Found by any one of its keys. If somebody has removed another of them, waiting with the ticket finds that out.
   *
   * @param wasAnswered these are the reads of the very transaction that put it
   */
  static among(
    seen: LineReads,
    request: TicketRequest,
    keys: readonly string[],
    wasAnswered = false,
  ): Ticket | undefined {
    const mine = kvsOf(seen.results).find(({ key }) => keys.includes(toText(key)));
    if (!mine) return undefined;
    const spots = statesOf(request.lines, seen).map(([line, taken], i): Spot => {
      return { line, taken, key: keys[i] ?? '', isFirst: false };
    });
    return new Ticket(request, spots, mine.createRevision, wasAnswered);
  }

  constructor(request: TicketRequest, spots: readonly Spot[], createRevision: bigint, wasAnswered: boolean) {
    this.request = request;
    this.session = request.session;
    this.key = spots[0]?.key ?? '';
    this.spots = spots;
    this.createRevision = createRevision;
    this.messages = request.session.messages.of(this.key);
    this.messages.standsSince(createRevision);
    this.#wasAnswered = wasAnswered;
    this.#takenAt = request.session.options.runtime.now();
  }

  /** For messages: what it is a ticket of. */
  get title(): string {
    return this.request.title;
  }

  /** In one of these lines, at least. */
  standsIn(store: Store, lines: readonly Line[]): boolean {
    if (this.session.store !== store) return false;
    return this.spots.some((spot) => lines.some(({ prefix }) => prefix === spot.line.prefix));
  }

  /** Whether it will do for who asks for these lines, the same ones, for this. */
  serves(spec: TicketSpec, lines: readonly Line[]): boolean {
    const areSame = lines.every(({ delay }, i) => delay?.delayMs === this.request.lines[i]?.delay?.delayMs);
    return areSame && isSameWish(spec, this.request.spec);
  }

  /** It had to wait itself: so others may wait behind it, for whom each moment counts. */
  get isWanted(): boolean {
    return this.request.spec.follows === 'predecessor' && this.spots.some(({ isFirst }) => !isFirst);
  }

  /** All true in the store for exactly as long as this ticket stands in all its lines. */
  guards(): readonly Compare[] {
    return this.spots.map(({ key }) => compare.createRevision(key, '=', this.createRevision));
  }

  /** Removes the request to release it: part of each transaction that removes the ticket. No other can come after that. */
  removeRequest(): RemoveOp {
    return remove(messageKey(this.session.key, 'ask', ticketNameIn(this.key)));
  }

  /** Removes all messages to it, if it is gone: unless they are for a later one of the same name. */
  removeMessages(): TxnOp {
    const { session, key, createRevision } = this;
    const isLast = compare.createRevision(key, '<', createRevision + 1n);
    const forced = remove(messageKey(session.key, 'forced', ticketNameIn(key)));
    return txn({ if: [isLast], then: [this.removeRequest(), forced] });
  }

  /**
   * It is gone. Idempotent, for its name may soon be that of another one; but not if it stood long enough for somebody to have
   * read it, who may want to have it released.
   *
   * @param isSettled no copy of the request that removed it can be on its way
   */
  hasLeft(isSettled: boolean): void {
    if (this.#isGone) return;
    this.#isGone = true;
    const { names, messages } = this.session;
    messages.end(this.key);
    const line = namesOf(this.request.lines);
    const isKnown = this.session.options.runtime.now() - this.#takenAt >= knownAfterMs;
    if (line === undefined || !isSettled || !this.#wasAnswered || isKnown) return;
    names.giveBack(line, ticketNameIn(this.key));
  }

  /** Found missing. @throws SessionLostError if that is why; else what is known of who has removed it; the signal's reason */
  async explainGone(signal: Signal): Promise<never> {
    await raceSignal(this.session.confirm(), signal);
    this.session.assertAlive();
    throw this.messages.whyGone(this.key);
  }
}

/** Under which the names of tickets in these lines come back; undefined if they are used once. */
export function namesOf(lines: readonly Line[]): string | undefined {
  let names: string | undefined;
  for (const { reusesNames, prefix } of lines) {
    if (!reusesNames) return undefined;
    names = names === undefined ? prefix : `${names} ${prefix}`;
  }
  return names;
}

export function readsOf(lines: readonly Line[]): readonly GetOp[] {
  return lines.flatMap((line) => line.reads());
}

export function statesOf(
  lines: readonly Line[],
  { revision, results }: LineReads,
): readonly (readonly [Line, LineState])[] {
  let next = 0;
  return lines.map((line) => {
    const first = next;
    next += line.reads().length;
    return [line, line.stateOf(revision, kvsOf(results.slice(first, next)))];
  });
}
