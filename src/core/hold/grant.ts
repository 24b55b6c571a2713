import { invariant } from '../../base/invariant.js';
import { isTime, type Timer } from '../../base/runtime.js';
import { type HoldTimes, withHoldTimes } from '../wait-queue/ticket-value.js';
import { Ticket } from '../wait-queue/ticket.js';
import type { Note } from '../session/session-monitor.js';
import { compare, put, txn, type TxnOp } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';

/** Releases a ticket. Resolves to true if the ticket still existed. */
export type ReleaseTicket = (ticket: Ticket) => Promise<boolean>;

/** The side of a `Hold` that its grant uses. */
interface GrantedHold {
  expire(maxHoldMs: number): void;
}

interface HoldLimit {
  readonly maxHoldMs: number;
  /** The time of the limit, on the monotonic clock. */
  readonly endsAt: number;
  readonly endsAtWall: number;
}

/**
 * How long a hold must last before `heldSince` is recorded. Most holds are shorter and do not justify the
 * extra write.
 */
const heldSinceDelayMs = 5_000;

/**
 * An admitted ticket, which lives until the last hold on it is released.
 *
 * As a `Note`, it records on the ticket when the hold started, and its limit. The ticket's creation time does not
 * show the start, because the ticket may have waited.
 */
export class Grant implements Note {
  readonly ticket: Ticket;
  /** How long the caller waited for the grant. */
  readonly waitedMs: number;
  /** When the hold started, in wall-clock milliseconds. */
  readonly heldSince: number;
  readonly #release: ReleaseTicket;
  readonly #holds = new Set<GrantedHold>();
  #limits: Map<GrantedHold, HoldLimit & { readonly timer: Timer }> | undefined;
  /** No limit ends before this time. */
  #earliestEnd = Infinity;
  #exceeded: HoldLimit | undefined;
  /** The result of an in-flight transaction that may replace this ticket. */
  #replacing: Promise<Ticket | undefined> | undefined;
  #isReplaced = false;
  /** The times that the ticket is known to have. */
  #recorded: HoldTimes | undefined;

  constructor(ticket: Ticket, waitedMs: number, release: ReleaseTicket) {
    this.ticket = ticket;
    this.waitedMs = waitedMs;
    this.heldSince = ticket.session.options.runtime.wallNow();
    this.#release = release;
  }

  /** The limit is that of the outermost hold, because the limit of a nested hold ends with that hold. */
  get times(): HoldTimes {
    const [outermost] = this.#holds;
    const end = outermost && this.#limits?.get(outermost)?.endsAtWall;
    return { heldSince: this.heldSince, maxHoldUntil: isTime(end) ? end : undefined };
  }

  get isDue(): boolean {
    if (this.#exceeded || this.#holds.size === 0) return false; // the ticket is about to be removed
    if (this.#recorded) return this.#recorded.maxHoldUntil !== this.times.maxHoldUntil;
    return this.ticket.session.options.runtime.wallNow() - this.heldSince >= heldSinceDelayMs;
  }

  /**
   * Builds the write that records `times`. The write succeeds only if the ticket's mod revision is
   * unchanged. Revisions never repeat, so it has no effect if it arrives twice, or after another write to the
   * ticket.
   */
  writeOn(ticket: KeyValue): TxnOp | undefined {
    const { times } = this;
    const value = withHoldTimes(ticket, times);
    this.#recorded = value === undefined ? times : undefined;
    if (value === undefined) return undefined;
    const { key, modRevision } = ticket;
    return txn({
      if: [compare.modRevision(key, '=', modRevision)],
      then: [put(key, value, { ignoreLease: true })],
    });
  }

  /** True if more than one hold shares this grant. */
  get isShared(): boolean {
    return this.#holds.size > 1;
  }

  get hasExceededLimit(): boolean {
    return this.#exceeded !== undefined;
  }

  /** Adds a hold. */
  join(hold: GrantedHold): void {
    invariant?.(!this.ticket.isRemoved, 'a removed ticket is never granted');
    this.#holds.add(hold);
  }

  /** Makes all holds expire at the limit of this one, unless it is released first. */
  setLimit(hold: GrantedHold, limit: HoldLimit): void {
    if (!this.#holds.has(hold)) return; // it was lost as it was created
    const { session } = this.ticket;
    const timer = session.setTimer(limit.endsAt - session.options.runtime.now(), () => this.#exceed(limit));
    this.#earliestEnd = Math.min(this.#earliestEnd, limit.endsAt);
    this.#limits ??= new Map();
    this.#limits.set(hold, { ...limit, timer });
  }

  /** Cancels the limit of a hold, and returns it. */
  cancelLimit(hold: GrantedHold): HoldLimit | undefined {
    const limit = this.#limits?.get(hold);
    limit?.timer.cancel();
    this.#limits?.delete(hold);
    return limit;
  }

  /** Expires all holds if a limit has passed. A blocked event loop may have kept its timer from firing. */
  checkLimits(caller: GrantedHold): void {
    if (!this.#limits) return;
    if (this.#exceeded) return caller.expire(this.#exceeded.maxHoldMs); // called by a listener of another hold
    const now = this.ticket.session.options.runtime.now();
    if (now < this.#earliestEnd) return;
    this.#earliestEnd = Infinity;
    for (const limit of this.#limits.values()) {
      if (now >= limit.endsAt) return this.#exceed(limit);
      this.#earliestEnd = Math.min(this.#earliestEnd, limit.endsAt);
    }
  }

  #exceed(limit: HoldLimit): void {
    this.#exceeded ??= limit;
    for (const hold of [...this.#holds].reverse()) hold.expire(this.#exceeded.maxHoldMs);
  }

  /**
   * Removes a hold. Removing the last hold releases the ticket, or its replacement if it was replaced in the
   * meantime.
   */
  leave(hold: GrantedHold): Promise<boolean> {
    invariant?.(this.#holds.has(hold), 'a hold leaves its grant only once');
    this.#holds.delete(hold);
    if (this.#holds.size > 0 || this.#isReplaced) return Promise.resolve(true);
    if (!this.#replacing) return this.#release(this.ticket);
    return this.#replacing.then((next) => {
      if (next) this.ticket.session.messages.end(this.ticket.key);
      return this.#release(next ?? this.ticket);
    });
  }

  /**
   * Registers a transaction that may replace this ticket. If the transaction creates a new ticket and
   * `replacedBy` is never called, `leave` releases the new ticket.
   *
   * @returns the result of `creating`
   */
  async replacing<T>(creating: Promise<Ticket | T>): Promise<Ticket | T> {
    this.#replacing = creating.then(
      (result) => (result instanceof Ticket ? result : undefined),
      () => undefined,
    );
    return creating;
  }

  /** Creates the grant for a ticket that atomically replaced this one. */
  replacedBy(ticket: Ticket): Grant {
    this.#isReplaced = true;
    this.ticket.session.messages.end(this.ticket.key);
    return new Grant(ticket, 0, this.#release);
  }
}
