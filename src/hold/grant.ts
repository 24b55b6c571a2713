import { withHeldSince } from '../line/ticket-value.js';
import { Ticket } from '../line/ticket.js';
import type { Note } from '../session/session-monitor.js';
import { compare, put, txn, type TxnOp } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';

/** Gives back what the ticket holds: true if it still had it. */
export type GiveBack = (ticket: Ticket) => Promise<boolean>;

/** Most holds are shorter, and not worth another write. */
const shortMs = 5_000;

/**
 * A ticket that its line has let pass, until the last hold on it is given back.
 *
 * As a `Note` it says on the ticket since when it holds: when the ticket was put does not tell that, for it may have waited.
 */
export class Grant implements Note {
  readonly ticket: Ticket;
  /** How long the caller waited for it. */
  readonly waitedMs: number;
  /** Wall-clock milliseconds. */
  readonly heldSince: number;
  readonly #giveBack: GiveBack;
  #holds = 0;
  /** The ticket that may be put in the place of this one right now. */
  #replacing: Promise<Ticket | undefined> | undefined;
  #isReplaced = false;
  /** The ticket says it. */
  #isNoted = false;

  constructor(ticket: Ticket, waitedMs: number, giveBack: GiveBack) {
    this.ticket = ticket;
    this.waitedMs = waitedMs;
    this.heldSince = ticket.session.options.runtime.wallNow();
    this.#giveBack = giveBack;
  }

  get isDue(): boolean {
    return !this.#isNoted && this.ticket.session.options.runtime.wallNow() - this.heldSince >= shortMs;
  }

  /** Compares the mod revision, which never returns: a late copy does nothing, and neither does one that another write has overtaken. */
  writeOn(ticket: KeyValue): TxnOp | undefined {
    const value = withHeldSince(ticket, this.heldSince);
    this.#isNoted = value === undefined;
    if (value === undefined) return undefined;
    const { key, modRevision } = ticket;
    return txn({
      if: [compare.modRevision(key, '=', modRevision)],
      then: [put(key, value, { ignoreLease: true })],
    });
  }

  /** More than one hold stands on it. */
  get isShared(): boolean {
    return this.#holds > 1;
  }

  /** One more hold. */
  join(): void {
    this.#holds++;
  }

  /** One hold less: the last one gives the ticket back, or what has been put in its place meanwhile. */
  async leave(): Promise<boolean> {
    this.#holds--;
    if (this.#holds > 0 || this.#isReplaced) return true;
    const next = this.#replacing && (await this.#replacing);
    return this.#giveBack(next ?? this.ticket);
  }

  /**
   * Takes note of a transaction that may put another ticket in the place of this one. Unless `replacedBy` is called when
   * it has, that one is given back in the end.
   *
   * @returns `taking`
   */
  async replacing<T>(taking: Promise<Ticket | T>): Promise<Ticket | T> {
    this.#replacing = taking.then(
      (taken) => (taken instanceof Ticket ? taken : undefined),
      () => undefined,
    );
    return taking;
  }

  /** The same for another ticket, put in the place of this one by a transaction that removed this one. */
  replacedBy(ticket: Ticket): Grant {
    this.#isReplaced = true;
    this.ticket.session.messages.end(this.ticket.key);
    return new Grant(ticket, 0, this.#giveBack);
  }
}
