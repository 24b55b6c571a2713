import type { ClientContext } from '../hold/client-context.js';
import type { TicketSpec } from '../line/ticket-spec.js';
import { noOlderTicket } from '../line/rules.js';
import { encodeTicket } from '../line/ticket-value.js';

/** The sequence number of an update to a member's value, assigned when the update starts. */
export type ValueChange = number;

/** Holds a member's value and encodes it for each of the member's tickets. */
export class MemberTicketValue {
  readonly #connection: ClientContext;
  readonly #since: number;
  #text: string;
  #lastStarted: ValueChange = 0;
  #last: ValueChange = 0;

  constructor(connection: ClientContext, text: string) {
    this.#connection = connection;
    this.#since = connection.runtime.wallNow();
    this.#text = text;
  }

  /** The ticket spec for a member. The oldest ticket in an id's wait queue is the member. */
  readonly spec: TicketSpec = { rule: noOlderTicket, ticketValue: () => this.encode() };

  /** The update that set the current value. */
  get last(): ValueChange {
    return this.#last;
  }

  startChange(): ValueChange {
    return ++this.#lastStarted;
  }

  /** Sets the value, unless an update that started later has already set it. */
  change(which: ValueChange, text: string): void {
    if (which < this.#last) return;
    this.#last = which;
    this.#text = text;
  }

  encode(): string {
    return encodeTicket(this.#connection.options.holder, this.#since, { value: this.#text });
  }
}
