import type { Connection } from '../hold/client-context.js';
import type { TicketSpec } from '../line/ticket-spec.js';
import { noOlderTicket } from '../line/rules.js';
import { encodeTicket } from '../line/ticket-value.js';

/** The number of a change of a member's value, in the order in which the changes begin. */
export type ValueChange = number;

/** The value of a member, and how each of its tickets stores it. */
export class MemberTicketValue {
  readonly #connection: Connection;
  readonly #since: number;
  #text: string;
  #begun: ValueChange = 0;
  #last: ValueChange = 0;

  constructor(connection: Connection, text: string) {
    this.#connection = connection;
    this.#since = connection.runtime.wallNow();
    this.#text = text;
  }

  /** The ticket of a member: the oldest one in the line of an id is the member. */
  readonly spec: TicketSpec = { rule: noOlderTicket, ticketValue: () => this.encode() };

  /** The change that set the present value. */
  get last(): ValueChange {
    return this.#last;
  }

  begin(): ValueChange {
    return ++this.#begun;
  }

  /** Sets the value, unless a change that began later has done so. */
  change(which: ValueChange, text: string): void {
    if (which < this.#last) return;
    this.#last = which;
    this.#text = text;
  }

  encode(): string {
    return encodeTicket(this.#connection.options.holder, this.#since, { value: this.#text });
  }
}
