import { leaveLine } from '../line/remove-ticket.js';
import type { Ticket } from '../line/ticket.js';

/**
 * Removes the tickets of local parties that finish together. Only the last removal also deletes the barrier's
 * unneeded keys. Its checks read the whole wait queue in etcd and cannot be batched, whereas the plain
 * removals before it share a few requests.
 */
export class TicketRemover {
  #latest: Ticket | undefined;
  /** The plain removals in flight, by ticket key. */
  readonly #plain = new Map<string, Promise<void>>();

  /** Checks whether the removal of this ticket leaves the cleanup to a later removal. */
  isPlain(ticketKey: string): boolean {
    return this.#plain.has(ticketKey);
  }

  /** Never rejects. See `leaveLine`. */
  async remove(ticket: Ticket): Promise<void> {
    this.#latest = ticket;
    await Promise.resolve(); // parties that one change woke reach this point in the same round of microtasks
    if (this.#latest === ticket) {
      await Promise.all(this.#plain.values());
      return leaveLine(ticket);
    }
    // Deferred, because the ticket must be registered before its transaction is built.
    const removal = Promise.resolve(ticket).then(leaveLine);
    this.#plain.set(ticket.key, removal);
    await removal;
    this.#plain.delete(ticket.key);
  }
}
