import { toText } from '../../base/bytes.js';
import type { Signal } from '../../base/cancellation.js';
import { sleep } from '../../base/runtime.js';
import { contentOf } from '../wait-queue/ticket-value.js';
import { compare, remove, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';

/** The head start of a ticket's owner, so that its waiters do not all send the same removal. */
const graceMs = 500;
const retryDelayMs = 1_000;

interface Deadline {
  readonly ticket: KeyValue;
  /** A value of `Runtime.now()`. */
  readonly at: number;
}

/**
 * Removes the tickets that closed or crashed processes left in a rate limiter. Their leases would also remove
 * them, but every etcd election restarts a lease, so a long one may never expire.
 *
 * A kept ticket states how long it was still needed when it was written. That time has passed for certain
 * once this process has known the ticket for as long, so no two clocks are compared.
 */
export class OverdueTickets {
  readonly #store: Store;
  #deadlines = new Map<string, Deadline>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** The number of kept tickets that are known, overdue or not. */
  get size(): number {
    return this.#deadlines.size;
  }

  /**
   * Starts the clock for each new ticket, and forgets the tickets that are gone.
   *
   * @returns true if a ticket has become due earlier than any other
   */
  observe(tickets: readonly KeyValue[]): boolean {
    const now = this.#store.runtime.now();
    const [known, earliest] = [this.#deadlines, this.#earliest()];
    this.#deadlines = new Map();
    for (const ticket of tickets) {
      const keepMs = contentOf(ticket)?.keepMs;
      if (keepMs === undefined) continue;
      const id = `${ticket.createRevision} ${toText(ticket.key)}`;
      this.#deadlines.set(id, {
        ticket,
        at: Math.min(known.get(id)?.at ?? Infinity, now + keepMs + graceMs),
      });
    }
    return this.#earliest() < earliest;
  }

  /** @returns true if any ticket was overdue */
  async remove(): Promise<boolean> {
    const now = this.#store.runtime.now();
    const overdue = [...this.#deadlines].filter(([, { at }]) => at <= now);
    await Promise.all(
      overdue.map(async ([id, { ticket }]) => {
        const isSame = compare.createRevision(ticket.key, '=', ticket.createRevision);
        await this.#store.commit(txn({ if: [isSame], then: [remove(ticket.key)] }));
        this.#deadlines.delete(id);
      }),
    );
    return overdue.length > 0;
  }

  /** Removes each known ticket when it is overdue, until `signal` aborts. Never rejects. */
  async keepRemoving(signal: Signal): Promise<void> {
    const { runtime } = this.#store;
    try {
      while (this.#deadlines.size > 0) {
        await sleep(runtime, Math.max(0, this.#earliest() - runtime.now()), { signal, background: true });
        await this.remove().catch(() => sleep(runtime, retryDelayMs, { signal, background: true }));
      }
    } catch {
      // The signal aborted.
    }
  }

  #earliest(): number {
    let earliest = Infinity;
    for (const { at } of this.#deadlines.values()) earliest = Math.min(earliest, at);
    return earliest;
  }
}
