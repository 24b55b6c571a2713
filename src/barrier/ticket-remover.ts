import { leaveWaitQueue } from '../core/wait-queue/remove-ticket.js';
import type { Ticket } from '../core/wait-queue/ticket.js';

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

  /** Never rejects. See `leaveWaitQueue`. */
  async remove(ticket: Ticket): Promise<void> {
    this.#latest = ticket;
    await Promise.resolve(); // parties that one change woke reach this point in the same round of microtasks
    if (this.#latest === ticket) {
      await Promise.all(this.#plain.values());
      return leaveWaitQueue(ticket);
    }
    const removal = this.#removePlainly(ticket);
    this.#plain.set(ticket.key, removal);
    return removal;
  }

  async #removePlainly(ticket: Ticket): Promise<void> {
    await Promise.resolve(); // lets the caller register the ticket before its transaction is built
    const turning = ticket.session.options.runtime.untilLoopTurns?.();
    if (turning) await turning;
    await leaveWaitQueue(ticket);
    this.#plain.delete(ticket.key);
  }
}
