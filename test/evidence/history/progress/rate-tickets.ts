import type { Change } from '../record.js';
import { lateTokensMs, type TokenOwner } from './bounds.js';
import type { ScopeView } from './may-start.js';

interface StoredTicket {
  readonly holder: { readonly name: string };
  readonly weight?: number;
  readonly keepMs?: number;
  readonly rate?: { readonly perMs: number };
  readonly outsideMs?: number;
}

interface RateTicket {
  readonly owner: string;
  readonly weight: number;
  /** False while the ticket waits for its tokens. */
  readonly isGranted: boolean;
  /** Whether its owner wrote it while closing, which takes a live session. */
  readonly isLeftByClose: boolean;
  /** The period of its owner's rate, or 0 once a process has discounted it. */
  readonly perMs: number;
  readonly writtenAt: number;
  /** How much later than its first observer, who has left, the current one started to observe it. */
  lostMs: number;
  /** When each process first wanted a job while the ticket existed. */
  readonly observedAt: Map<string, number>;
}

/** The tickets of a queue's rate. If its owner cannot remove a ticket, another process must first observe it. */
export class RateTickets {
  readonly #tickets = new Map<string, RateTicket>();
  readonly #leavers = new Set<string>();
  readonly #isAbsent: (client: string) => boolean;

  constructor(isAbsent: (client: string) => boolean) {
    this.#isAbsent = isAbsent;
  }

  /** @param change has a key without the queue's prefix */
  apply({ type, key, value, at }: Change): void {
    if (!key.startsWith('rate/')) return;
    if (type === 'delete') return this.#remove(key, at);
    const { holder, weight = 1, keepMs, rate, outsideMs } = JSON.parse(value) as StoredTicket;
    const previous = this.#tickets.get(key);
    this.#tickets.set(key, {
      owner: holder.name,
      weight,
      isGranted: keepMs !== undefined,
      isLeftByClose: previous?.isGranted === true && this.#leavers.has(holder.name),
      perMs: outsideMs === undefined ? (rate?.perMs ?? 0) : 0,
      writtenAt: at,
      lostMs: previous?.lostMs ?? 0,
      observedAt: previous?.observedAt ?? new Map<string, number>(),
    });
  }

  /** The most time for which a process that has left had observed a ticket before the next one did. */
  get lostMs(): number {
    return Math.max(0, ...[...this.#tickets.values()].map(({ lostMs }) => lostMs));
  }

  /** Records that a process no longer removes the tickets of its used tokens. */
  markLeft(client: string): void {
    this.#leavers.add(client);
  }

  /** Returns the first kind of owner whose tickets, with those of the faster kinds, exhaust the rate. */
  blockingOwner({ rate }: ScopeView): TokenOwner | undefined {
    if (!rate) return undefined;
    let withheld = 0;
    for (const owner of ['running', 'closed', 'exited'] as const) {
      for (const ticket of this.#tickets.values())
        if (this.#ownerOf(ticket) === owner && (ticket.isGranted || owner !== 'running'))
          withheld += ticket.weight;
      if (withheld >= rate.max) return owner;
    }
    return undefined;
  }

  /** Checks whether the rate is exhausted, in part by tickets with a longer period that no process has discounted. */
  isBlockedByEarlierRate({ rate }: ScopeView): boolean {
    if (!rate) return false;
    const counted = [...this.#tickets.values()].filter(({ isGranted, perMs }) => isGranted && perMs > 0);
    const withheld = counted.reduce((sum, { weight }) => sum + weight, 0);
    return withheld >= rate.max && counted.some(({ perMs }) => perMs > rate.perMs);
  }

  /**
   * Records that a process wants a job.
   *
   * @returns whether the tickets that it has not observed for long enough exhaust the rate
   */
  observe(client: string, { rate, starts }: ScopeView, wallNow: number): boolean {
    let withheld = 0;
    for (const ticket of this.#tickets.values()) {
      const owner = this.#ownerOf(ticket);
      if (owner === 'running') continue;
      const since = ticket.observedAt.get(client) ?? wallNow;
      ticket.observedAt.set(client, since);
      if (wallNow < since + lateTokensMs(rate, owner)) withheld += ticket.weight;
    }
    if (!rate || withheld === 0) return false;
    const windowStart = wallNow - rate.perMs - lateTokensMs(rate, 'running');
    return withheld + starts.filter((at) => at > windowStart).length >= rate.max;
  }

  #remove(key: string, at: number): void {
    const [first, next] = [...this.#tickets.values()].filter(({ isGranted }) => !isGranted);
    const isLostObserver = first && first === this.#tickets.get(key) && this.#leavers.has(first.owner);
    this.#tickets.delete(key);
    if (!isLostObserver) return;
    for (const ticket of this.#tickets.values())
      if (this.#ownerOf(ticket) !== 'running')
        ticket.lostMs += Math.max(0, (next?.writtenAt ?? at) - Math.max(first.writtenAt, ticket.writtenAt));
  }

  #ownerOf({ owner, isLeftByClose }: RateTicket): TokenOwner {
    if (isLeftByClose) return 'closed';
    return this.#leavers.has(owner) || this.#isAbsent(owner) ? 'exited' : 'running';
  }
}
