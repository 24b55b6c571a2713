import { toText } from '../../base/bytes.js';
import { weakMemo } from '../../base/collections.js';
import { ticketNameIn } from '../../base/keys.js';
import type { Wait } from '../../base/wait.js';
import type { Session } from '../../core/session/session.js';
import { createTicketIf } from '../../core/wait-queue/create-ticket.js';
import { Ticket, type TicketRequest } from '../../core/wait-queue/ticket.js';
import { compare, type Op, prefix, put, type PutOp, remove, txn } from '../../store/model/operations.js';
import type { Store } from '../../store/store.js';
import type { TicketId } from './barrier-state.js';
import type { BarrierKeys } from './layout.js';
import { evict, sendBeforeArrival } from './withdrawal.js';

/** The tickets that have passed a cyclic barrier and are being removed, by the prefix of their id. */
const passedTicketsOf = weakMemo<Store, Map<string, Ticket>>(() => new Map());

/**
 * Ensures that at most one undecided ticket has a given id at any revision. Proposers can therefore ignore
 * ids. The id is stored in a marker key that is created and deleted with the ticket.
 */
export class PartyId {
  readonly id: string;
  readonly #keys: BarrierKeys;
  readonly #markers: string;

  constructor(keys: BarrierKeys, id: string) {
    this.id = id;
    this.#keys = keys;
    this.#markers = keys.idMarkers(id);
  }

  /** Returns the operation that creates the marker of a ticket. */
  mark({ key, lease }: PutOp): Op {
    return put(this.#markers + ticketNameIn(toText(key)), '', { lease });
  }

  /** Returns the operation that deletes the marker of a ticket. */
  unmark(ticketKey: string): Op {
    return remove(this.#markers + ticketNameIn(ticketKey));
  }

  /** Like `unmark`, but has no effect on a later ticket with the same name. */
  unmarkEvicted({ key, createRevision }: TicketId): Op {
    const isSame = compare.createRevision(this.#markers + ticketNameIn(key), '=', createRevision);
    return txn({ if: [isSame], then: [this.unmark(key)] });
  }

  /** Like `createTicket`, but first withdraws a waiting ticket that has this id. */
  async createTicket(request: TicketRequest, wait: Wait): Promise<Ticket> {
    const { session } = request;
    for (;;) {
      const isUnused = compare.createRevision(prefix(this.#markers), '<', this.#passedAt(session) + 1n);
      const result = await createTicketIf(request, {
        signal: wait.ended,
        retriesUnavailable: true,
        if: [isUnused],
      });
      if (result instanceof Ticket) return result;
      await sendBeforeArrival(session.options.runtime, wait, () => this.#evictEarlier(session, wait));
    }
  }

  /** Lets the next arrival ignore a ticket that has passed, in case it overtakes the ticket's removal. */
  ignoreDuring(ticket: Ticket, removal: Promise<void>): void {
    const passed = passedTicketsOf(ticket.session.store).set(this.#markers, ticket);
    void removal.then(() => {
      if (passed.get(this.#markers) === ticket) passed.delete(this.#markers);
    });
  }

  /** Returns a create revision up to which all tickets are known to be decided. */
  #passedAt({ store }: Session): bigint {
    const ticket = passedTicketsOf(store).get(this.#markers);
    // The revisions of a lost session may predate a restore.
    return ticket?.session.isAlive() ? ticket.createRevision : 0n;
  }

  /** A decided ticket loses only its marker, because its owner may be inside or about to read the outcome. */
  async #evictEarlier({ store, requestTimeoutMs: timeoutMs }: Session, { signal }: Wait): Promise<void> {
    const { kvs } = await store.get(prefix(this.#markers), { timeoutMs, signal });
    for (const { key: marker, createRevision } of kvs) {
      const ticket = { key: this.#keys.arrivals + ticketNameIn(toText(marker)), createRevision };
      const then = [evict(this.#keys, ticket, 'keep'), this.unmarkEvicted(ticket)];
      await store.commitAlone({ then }, { timeoutMs, signal });
    }
  }
}
