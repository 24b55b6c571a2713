import { toText } from '../../base/bytes.js';
import type { Signal } from '../../base/cancellation.js';
import { sleep } from '../../base/runtime.js';
import { contentOf, withFields } from '../wait-queue/ticket-value.js';
import { compare, put, remove, txn, type TxnOp } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import { countsForMs } from './counted-tokens.js';

/** The head start of a ticket's owner, so that its waiters do not all send the same removal. */
const graceMs = 500;
const retryDelayMs = 1_000;

interface Deadline {
  readonly ticket: KeyValue;
  readonly action: 'remove' | 'discount';
  /** A value of `Runtime.now()`. */
  readonly at: number;
}

/**
 * Removes the tickets that closed or crashed processes left in a rate limiter. Their leases would also remove
 * them, but every etcd election restarts a lease, so a long one may never expire.
 *
 * A kept ticket states how long it was still needed when it was written. That time has passed for certain
 * once this process has known the ticket for as long, so no two clocks are compared.
 *
 * A ticket with a longer window than this process's is overdue earlier, but must stay for the processes that
 * still have that rate. It is *discounted* instead: it gets `outsideMs`, so no later process waits for it again.
 */
export class OverdueTickets {
  readonly #store: Store;
  readonly #perMs: number;
  #deadlines = new Map<string, Deadline>();

  constructor(store: Store, perMs: number) {
    this.#store = store;
    this.#perMs = perMs;
  }

  /** The number of kept tickets that are known, overdue or not. */
  get size(): number {
    return [...this.#deadlines.values()].filter(({ action }) => action === 'remove').length;
  }

  /**
   * Starts the clock for each new ticket, and forgets the tickets that are gone.
   *
   * @returns true if a ticket has become due earlier than any other
   */
  observe(tickets: readonly KeyValue[]): boolean {
    const now = this.#store.runtime.now();
    const known = this.#deadlines;
    const earliest = this.#earliest();
    this.#deadlines = new Map();
    const schedule = (action: Deadline['action'], ticket: KeyValue, delayMs: number): void => {
      // An owner that rewrites its ticket may have used more tokens.
      const revision = action === 'remove' ? ticket.createRevision : ticket.modRevision;
      const id = `${action} ${revision} ${toText(ticket.key)}`;
      this.#deadlines.set(id, { ticket, action, at: Math.min(known.get(id)?.at ?? Infinity, now + delayMs) });
    };
    for (const ticket of tickets) {
      const keepMs = contentOf(ticket)?.keepMs;
      if (keepMs !== undefined) schedule('remove', ticket, keepMs + graceMs);
      const countsMs = countsForMs(ticket, this.#perMs);
      if (countsMs > 0 && countsMs < Infinity) schedule('discount', ticket, countsMs);
    }
    return this.#earliest() < earliest;
  }

  /** Removes or discounts the overdue tickets. @returns true if any ticket was overdue */
  async remove(): Promise<boolean> {
    const now = this.#store.runtime.now();
    const overdue = [...this.#deadlines].filter(([, { at }]) => at <= now);
    await Promise.all(
      overdue.map(async ([id, { ticket, action }]) => {
        await this.#store.commit(action === 'remove' ? toRemove(ticket) : toDiscount(ticket, this.#perMs));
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

function toRemove(ticket: KeyValue): TxnOp {
  const isSame = compare.createRevision(ticket.key, '=', ticket.createRevision);
  return txn({ if: [isSame], then: [remove(ticket.key)] });
}

function toDiscount(ticket: KeyValue, outsideMs: number): TxnOp {
  const isUnchanged = compare.modRevision(ticket.key, '=', ticket.modRevision);
  const write = put(ticket.key, withFields(ticket, { outsideMs }), { ignoreLease: true });
  return txn({ if: [isUnchanged], then: [write] });
}
