import { toText } from '../base/bytes.js';
import { isConclaveError, NotFoundError, UnsupportedError } from '../base/errors.js';
import { Wait, type WaitOptions } from '../base/wait.js';
import type { Grant } from '../hold/grant.js';
import { Hold } from '../hold/hold.js';
import { untilLine } from '../hold/observe.js';
import { TicketWriter } from '../line/ticket-writer.js';
import type { TicketEntry } from '../line/ticket.js';
import { type CandidateFormat, type CandidateFields, checkValue, namedFormat } from './candidacy.js';

/** The hold that represents leadership of an election. */
export class Leadership extends Hold {
  readonly #format: CandidateFormat;
  readonly #rewriter: TicketWriter;
  readonly #since: number;
  #fields: CandidateFields;

  /** @internal */
  constructor(grant: Grant, format: CandidateFormat, fields: CandidateFields) {
    super(grant);
    this.#format = format;
    this.#fields = fields;
    this.#rewriter = new TicketWriter(grant.ticket);
    const { key, taken } = this.#entry;
    const mine = taken.tickets.find((ticket) => toText(ticket.key) === key);
    // Rewriting the ticket must preserve the time at which the candidate joined.
    this.#since = (mine && format.sinceOf(mine)) ?? grant.ticket.session.options.runtime.wallNow();
  }

  /** The value that observers see, as most recently set by this process. */
  get value(): string {
    return this.#fields.value ?? '';
  }

  /**
   * Changes the value that observers see. Takes one round trip and does not change the fencing token. Values
   * are written in call order.
   *
   * @throws HoldLostError if leadership is lost, after which no value can be written
   * @throws ResourceExhaustedError if etcd is over quota. The value may or may not have been written.
   * @throws AuthError
   */
  async proclaim(value: string): Promise<void> {
    checkValue(value);
    this.assertHeld();
    await this.#write({ ...this.#fields, value });
  }

  /**
   * Gives up leadership. The next candidate becomes the leader immediately, without waiting for a TTL.
   * Equivalent to `release`.
   */
  async resign(): Promise<void> {
    await this.release();
  }

  /**
   * Transfers leadership to a waiting candidate. The other candidates are asked to yield, and this leader
   * resigns once the target is next in the wait queue. Inside `lead`, this method aborts `signal` to stop the
   * callback and then resolves; the leader resigns when the callback returns.
   *
   * If a candidate ahead of the target does not yield, because it crashed or is another kind of client, the
   * transfer waits until that candidate's lease expires. If the transfer times out or is aborted, this
   * process remains the leader.
   *
   * @param key the key of the target's ticket, from `candidates()`
   * @throws NotFoundError if no such candidate is waiting, or if it leaves. This process remains the leader.
   * @throws WaitTimeoutError if `timeoutMs` elapses, or the signal's reason if it aborts
   * @throws HoldLostError if leadership is lost
   * @throws UnsupportedError for a `{ path }` election
   */
  async transferTo(key: string, options: WaitOptions = {}): Promise<void> {
    const { session, title } = this.grant.ticket;
    if (typeof key !== 'string' || key === this.key)
      throw new TypeError('expected the key of another candidate');
    if (this.#format !== namedFormat)
      throw new UnsupportedError(
        `${title}: transferTo is not supported with { path }, because other etcd clients would not yield`,
      );
    const { runtime } = session.options;
    const wait = Wait.start(runtime, options, `${title}: transfer to ${key}`, session.store.timeoutMs);
    try {
      this.assertHeld();
      wait.abortOn(this.signal);
      await this.#requestYield(key, wait);
    } finally {
      wait.end();
    }
    if (this.hasBody)
      this.requestStop(new Error(`the leadership of ${title} is being transferred to ${key}`));
    else await this.release();
  }

  /** Asks the other candidates to yield, and withdraws the request if the transfer fails. */
  async #requestYield(key: string, wait: Wait): Promise<void> {
    try {
      await wait.race(this.#write({ ...this.#fields, transferTo: key }));
      await this.#untilNext(key, wait);
    } catch (error) {
      const { transferTo, ...fields } = this.#fields;
      // Another transfer may have been requested in the meantime.
      if (transferTo === key) this.grant.ticket.session.runInBackground(this.#write(fields).catch(() => {}));
      throw error;
    }
  }

  async #untilNext(key: string, wait: Wait): Promise<void> {
    const { session, request } = this.grant.ticket;
    const { line } = this.#entry;
    const seen = { leads: true, place: -1 };
    await untilLine({ store: session.store, views: request.views }, line, wait, ({ tickets }) => {
      seen.leads = tickets[0]?.createRevision === this.fencingToken;
      seen.place = tickets.findIndex((ticket) => toText(ticket.key) === key);
      return !seen.leads || seen.place <= 1;
    });
    if (!seen.leads) {
      this.keyGone(this.key); // no effect if leadership was released in the meantime
      this.assertHeld();
    }
    if (seen.place < 0) throw new NotFoundError(`candidate ${key} is not waiting in ${line.title}`);
  }

  async #write(fields: CandidateFields): Promise<void> {
    this.#fields = fields;
    const { ticket, heldSince } = this.grant;
    try {
      await this.#rewriter.write(this.#format.write(ticket.session, { ...fields, heldSince }, this.#since));
    } catch (error) {
      if (isConclaveError(error, 'HOLD_LOST')) this.keyGone(this.key);
      throw error;
    }
  }

  get #entry(): TicketEntry {
    const [entry] = this.grant.ticket.entries;
    if (!entry) throw new TypeError('the ticket has no wait queue');
    return entry;
  }
}
