import { Mutex } from 'async-mutex';
import { toText } from '../base/bytes.js';
import { isConclaveError } from '../base/errors.js';
import type { Grant } from '../hold/grant.js';
import { Hold } from '../hold/hold.js';
import { TicketWriter } from '../line/ticket-writer.js';
import type { MemberTicketValue, ValueChange } from './member-ticket-value.js';

/** The registration of a member under one session, which is a hold on the member id. */
export class Registration extends Hold {
  readonly #ticketValue: MemberTicketValue;
  readonly #rewriter: TicketWriter;
  readonly #writeMutex = new Mutex();
  /** The latest update that the ticket contains. */
  #lastWritten: ValueChange;

  constructor(grant: Grant, ticketValue: MemberTicketValue) {
    super(grant);
    this.#ticketValue = ticketValue;
    this.#rewriter = new TicketWriter(grant.ticket);
    this.#lastWritten = writtenOn(grant) === ticketValue.encode() ? ticketValue.last : -1;
  }

  /**
   * Writes the member's value to the ticket, unless the ticket already contains this update. The ticket keeps
   * its position and fencing token. Concurrent updates share one write.
   *
   * @throws HoldLostError if the registration is lost; AuthError
   */
  async write(change: ValueChange): Promise<void> {
    await this.#writeMutex.runExclusive(async () => {
      this.assertActive();
      if (change <= this.#lastWritten) return;
      const { last } = this.#ticketValue;
      try {
        await this.#rewriter.write(this.#ticketValue.encode());
      } catch (error) {
        if (isConclaveError(error, 'HOLD_LOST')) this.keyGone(this.key);
        throw error;
      }
      this.#lastWritten = last;
    });
  }
}

function writtenOn({ ticket: { key, entries } }: Grant): string | undefined {
  const tickets = entries[0]?.taken.tickets ?? [];
  const mine = tickets.find((each) => toText(each.key) === key);
  return mine && toText(mine.value);
}
