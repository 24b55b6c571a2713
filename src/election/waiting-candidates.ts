import { Cancellation, type Signal } from '../base/cancellation.js';
import { raceSignal } from '../base/wait.js';
import type { LineView } from '../line/line-view.js';
import { type LineState, unread } from '../line/line.js';
import type { Ticket } from '../line/ticket.js';
import type { KeyValue } from '../store/model/results.js';
import { isFirstOutOfTurn, nextToYield } from './order.js';

/** What a candidate does next. To yield, it needs its ticket and the oldest ticket, as it saw them. */
export type Verdict = 'leads' | 'gone' | { readonly mine: KeyValue; readonly oldest: KeyValue };

interface Waiter {
  readonly mayYield: boolean;
  readonly resolve: (verdict: Verdict) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * The candidates of one session in one election. They share one pass over the wait queue per change, which
 * wakes only those that have something to do.
 */
export class WaitingCandidates {
  readonly #view: () => LineView;
  readonly #leaseId: bigint;
  /** The waiters, by the create revision of their tickets. */
  readonly #waiters = new Map<bigint, Waiter>();
  #watching: Cancellation | undefined;
  #state: LineState = unread;

  constructor(view: () => LineView, leaseId: bigint) {
    this.#view = view;
    this.#leaseId = leaseId;
  }

  /** The latest known state of the wait queue. */
  get state(): LineState {
    return this.#state;
  }

  /**
   * Resolves when a state at a single revision shows that the ticket leads, is gone or should yield.
   *
   * @throws the signal's reason; AuthError
   */
  async verdictOn(ticket: Ticket, options: { mayYield: boolean; signal: Signal }): Promise<Verdict> {
    const { createRevision, entries, session } = ticket;
    const taken = entries[0]?.taken ?? unread;
    const verdict = new Promise<Verdict>((resolve, reject) => {
      this.#waiters.set(createRevision, { mayYield: options.mayYield, resolve, reject });
    });
    try {
      if (taken.revision > this.#state.revision) this.#state = taken;
      if (this.#state.revision >= createRevision) this.#decide();
      if (this.#waiters.has(createRevision)) {
        session.options.runtime.probe('ticket.waiting');
        if (!this.#watching) void this.#watch();
      }
      return await raceSignal(verdict, options.signal);
    } finally {
      this.#waiters.delete(createRevision);
      if (this.#waiters.size === 0) this.#stopWatching();
    }
  }

  async #watch(): Promise<void> {
    const watching = (this.#watching = new Cancellation());
    const onState = (state: LineState): boolean => {
      if (state.revision <= this.#state.revision) return false;
      this.#state = state;
      this.#decide();
      return false;
    };
    try {
      await this.#view().until(this.#state, onState, watching);
    } catch (error) {
      if (watching.aborted) return;
      this.#stopWatching();
      for (const waiter of this.#waiters.values()) waiter.reject(error);
    }
  }

  #stopWatching(): void {
    this.#watching?.abort(undefined);
    this.#watching = undefined;
  }

  #decide(): void {
    const { tickets, revision } = this.#state;
    const present = new Set(tickets.map(({ createRevision }) => createRevision));
    for (const createRevision of this.#waiters.keys())
      if (createRevision <= revision && !present.has(createRevision)) this.#wake(createRevision, 'gone');
    const [oldest] = tickets;
    if (!oldest) return;
    const first = this.#waiters.get(oldest.createRevision);
    if (first) {
      const yields = first.mayYield && isFirstOutOfTurn(tickets);
      this.#wake(oldest.createRevision, yields ? { mine: oldest, oldest } : 'leads');
    }
    const mine = nextToYield(tickets, this.#leaseId);
    if (mine && this.#waiters.get(mine.createRevision)?.mayYield)
      this.#wake(mine.createRevision, { mine, oldest });
  }

  #wake(createRevision: bigint, verdict: Verdict): void {
    this.#waiters.get(createRevision)?.resolve(verdict);
    this.#waiters.delete(createRevision);
  }
}
