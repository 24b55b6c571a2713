import type { Change } from '../record.js';
import { lateTokensMs } from './bounds.js';
import type { ScopeView } from './may-start.js';

interface RateTicket {
  readonly owner: string;
  readonly weight: number;
  /** When each process first wanted a job while the ticket existed. */
  readonly observedAt: Map<string, number>;
}

/** The rate tickets of closing or exited processes. Another process must observe one before using its tokens. */
export class LeftTickets {
  readonly #tickets = new Map<string, RateTicket>();
  readonly #leavers = new Set<string>();

  /** @param change has a key without the queue's prefix */
  apply({ type, key, value }: Change): void {
    if (!key.startsWith('rate/')) return;
    if (type === 'delete') return void this.#tickets.delete(key);
    const { holder, weight = 1 } = JSON.parse(value) as { holder: { name: string }; weight?: number };
    const observedAt = this.#tickets.get(key)?.observedAt ?? new Map<string, number>();
    this.#tickets.set(key, { owner: holder.name, weight, observedAt });
  }

  /** Records that a process no longer removes the tickets of its used tokens. */
  markLeft(client: string): void {
    this.#leavers.add(client);
  }

  /** Checks whether one of `clients` has left a ticket that still exists. */
  hasAnyOf(clients: ReadonlySet<string>): boolean {
    return [...this.#tickets.values()].some(({ owner }) => this.#leavers.has(owner) && clients.has(owner));
  }

  /**
   * Records that a process wants a job.
   *
   * @returns whether the tickets that it has not observed for long enough exhaust the rate
   */
  observe(client: string, { rate, starts }: ScopeView, wallNow: number): boolean {
    let withheld = 0;
    for (const { owner, weight, observedAt } of this.#tickets.values()) {
      if (!this.#leavers.has(owner)) continue;
      const since = observedAt.get(client) ?? wallNow;
      observedAt.set(client, since);
      if (wallNow < since + lateTokensMs(rate, 'exited')) withheld += weight;
    }
    if (!rate || withheld === 0) return false;
    const windowStart = wallNow - rate.perMs - lateTokensMs(rate, 'running');
    return withheld + starts.filter((at) => at > windowStart).length >= rate.max;
  }
}
