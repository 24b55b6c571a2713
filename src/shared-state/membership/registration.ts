import { isConclaveError } from '../../base/errors.js';
import { raceSignal } from '../../base/wait.js';
import type { Grant } from '../../core/hold/grant.js';
import { Hold } from '../../core/hold/hold.js';
import { TicketWriter } from '../../core/wait-queue/ticket-writer.js';
import type { MemberValue, MemberUpdate } from './member-value.js';

/** The registration of a member under one session, which is a hold on the member id. */
export class Registration extends Hold {
  readonly #value: MemberValue;
  readonly #writer: TicketWriter;

  constructor(grant: Grant, value: MemberValue) {
    super(grant);
    this.#value = value;
    this.#writer = new TicketWriter(grant.ticket);
  }

  /**
   * Writes the member's updates to the ticket until `signal` aborts. The ticket keeps its position and fencing
   * token. Concurrent updates share one write. Never rejects.
   */
  async writeUpdates(): Promise<void> {
    const { stopped } = this;
    while (!stopped.aborted) {
      const update = this.#value.latest;
      const step = update ? this.#write(update) : this.#value.untilUpdated();
      await raceSignal(step, stopped).catch(() => {});
    }
  }

  /** If the registration is lost, the update stays pending for the next one. */
  async #write(update: MemberUpdate): Promise<void> {
    try {
      const value = this.#value.encode(update);
      // The ticket may have been created with this update. Watchers would report a second write as a change.
      await (update === this.#value.offered
        ? this.#writer.writeIfDifferent(value)
        : this.#writer.write(value));
      this.#value.confirm(update);
    } catch (error) {
      if (isConclaveError(error, 'HOLD_LOST')) this.keyGone(this.key);
      else this.#value.discard(update, error);
    }
  }
}
