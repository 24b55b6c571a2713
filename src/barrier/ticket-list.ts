import { countWhile } from '../base/collections.js';

/** The identity of a ticket. */
export interface TicketId {
  readonly key: string;
  readonly createRevision: bigint;
}

/** Tickets in arrival order: by create revision, then by key. Every search takes logarithmic time. */
export class TicketList<T extends TicketId> {
  readonly #tickets: T[] = [];

  /** The tickets, oldest first. The array changes with the list. */
  get all(): readonly T[] {
    return this.#tickets;
  }

  add(ticket: T): void {
    this.#tickets.splice(this.#countBefore(ticket), 0, ticket);
  }

  /** Has no effect if the ticket is absent. */
  delete(ticket: TicketId): void {
    const index = this.indexOf(ticket);
    if (index >= 0) this.#tickets.splice(index, 1);
  }

  find(ticket: TicketId): T | undefined {
    return this.#tickets[this.indexOf(ticket)];
  }

  /** Returns -1 if the ticket is absent. */
  indexOf(ticket: TicketId): number {
    const index = this.#countBefore(ticket);
    const found = this.#tickets[index];
    return found?.key === ticket.key && found.createRevision === ticket.createRevision ? index : -1;
  }

  /** Returns the number of tickets that were created at or before `revision`. */
  countUpTo(revision: bigint): number {
    return countWhile(this.#tickets, ({ createRevision }) => createRevision <= revision);
  }

  #countBefore({ key, createRevision }: TicketId): number {
    return countWhile(this.#tickets, (other) =>
      other.createRevision === createRevision ? other.key < key : other.createRevision < createRevision,
    );
  }
}
