import { toText } from '../base/bytes.js';
import { Cancellation, type Signal } from '../base/cancellation.js';
import { weakMemo } from '../base/collections.js';
import { Registry } from '../base/registry.js';
import { raceSignal } from '../base/wait.js';
import type { WaitStrategy } from '../lock/acquirer.js';
import { describeBlockers } from '../lock/wait-messages.js';
import type { Session } from '../core/session/session.js';
import type { Ticket } from '../core/wait-queue/ticket.js';
import { positionOf, unread, type WaitQueue, type WaitQueueState } from '../core/wait-queue/wait-queue.js';
import type { KeyValue } from '../store/model/results.js';
import type { RangeView } from '../store/watch/range-view.js';
import { type Order, orderOf } from './order.js';
import { yieldTicket } from './yield-ticket.js';

/** The waiting candidates of each session, by the prefix of their election. */
const candidatesOf = weakMemo<Session, Registry<WaitingCandidates>>(() => new Registry());

/** Returns how the candidates of an election wait for leadership. */
export function candidateWaitStrategy(
  waitQueue: WaitQueue,
  { mayYield }: { readonly mayYield: boolean },
): WaitStrategy {
  return async (ticket, wait) => {
    // Being first is not enough, because the ticket may be first out of order.
    const { session, request } = ticket;
    const verdict = await candidatesOf(session).use(
      waitQueue.prefix,
      () => new WaitingCandidates(() => request.views.view(waitQueue), session.leaseId),
      (candidates) => {
        wait.setReason(() => describeWait(ticket, candidates.state));
        return candidates.verdictOn(ticket, { mayYield, signal: wait.ended });
      },
    );
    if (verdict === 'leads') return 'admitted';
    if (verdict === 'gone') return ticket.explainGone(wait.ended);
    return { replacement: yieldTicket(ticket, verdict) };
  };
}

function describeWait(
  { key, createRevision, session }: Ticket,
  { tickets }: WaitQueueState,
): string | undefined {
  const [oldest] = tickets;
  const position = positionOf(tickets, key, createRevision);
  if (!oldest || position === 0) return undefined;
  const others = position > 0 ? position - 1 : undefined;
  return describeBlockers({ oldest, others }, session.options.runtime.wallNow());
}

/** What a candidate does next. To yield, it needs its ticket and the oldest ticket, as it saw them. */
type CandidateVerdict = 'leads' | 'gone' | { readonly mine: KeyValue; readonly oldest: KeyValue };

interface Waiter {
  readonly ticket: Ticket;
  readonly mayYield: boolean;
  readonly resolve: (verdict: CandidateVerdict) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * The candidates of one session in one election. They share the work per change of the wait queue, and only
 * those that have something to do are woken.
 */
class WaitingCandidates {
  readonly #view: () => RangeView<WaitQueueState>;
  readonly #leaseId: bigint;
  /** The waiters, by the keys of their tickets. */
  readonly #waiters = new Map<string, Waiter>();
  #watching: Cancellation | undefined;
  #state: WaitQueueState = unread;
  #order: Order = orderOf([], 0n);

  constructor(view: () => RangeView<WaitQueueState>, leaseId: bigint) {
    this.#view = view;
    this.#leaseId = leaseId;
  }

  /** The latest known state of the wait queue. */
  get state(): WaitQueueState {
    return this.#state;
  }

  /**
   * Resolves when a state at a single revision shows that the ticket leads, is gone or should yield.
   *
   * @throws the signal's reason; AuthError
   */
  async verdictOn(ticket: Ticket, options: { mayYield: boolean; signal: Signal }): Promise<CandidateVerdict> {
    const { key, entries, session } = ticket;
    this.#advance(entries[0]?.initialState ?? unread);
    const verdict = new Promise<CandidateVerdict>((resolve, reject) => {
      this.#waiters.set(key, { ticket, mayYield: options.mayYield, resolve, reject });
    });
    try {
      this.#decide([key]);
      if (this.#waiters.has(key)) {
        session.options.runtime.probe('ticket.waiting');
        if (!this.#watching) void this.#watch();
      }
      return await raceSignal(verdict, options.signal);
    } finally {
      this.#waiters.delete(key);
      if (this.#waiters.size === 0) this.#stopWatching();
    }
  }

  async #watch(): Promise<void> {
    const watching = new Cancellation();
    this.#watching = watching;
    try {
      await this.#view().subscribe(this.#state, (state) => this.#advance(state), watching);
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

  #advance(state: WaitQueueState): void {
    const { revision, tickets, changes } = state;
    if (revision <= this.#state.revision) return;
    const events = changes && changes.since <= this.#state.revision ? changes.events : undefined;
    this.#state = state;
    // Removing tickets cannot disturb the order, so a change of leader needs no pass over the wait queue.
    const staysSettled = this.#order.isSettled && events?.every(({ type }) => type === 'delete');
    if (!staysSettled) this.#order = orderOf(tickets, this.#leaseId);
    this.#decide(events ? events.map(({ kv }) => toText(kv.key)) : [...this.#waiters.keys()]);
  }

  /** @param changed the keys of the tickets that may have disappeared */
  #decide(changed: readonly string[]): void {
    const { tickets, revision } = this.#state;
    for (const key of changed) {
      const created = this.#waiters.get(key)?.ticket.createRevision;
      if (created && created <= revision && positionOf(tickets, key, created) < 0) this.#wake(key, 'gone');
    }
    const [oldest] = tickets;
    if (!oldest) return;
    const { isFirstOutOfOrder, nextToYield } = this.#order;
    for (const mine of [isFirstOutOfOrder ? oldest : undefined, nextToYield])
      if (mine && this.#waiterOf(mine)?.mayYield) this.#wake(toText(mine.key), { mine, oldest });
    if (this.#waiterOf(oldest)) this.#wake(toText(oldest.key), 'leads');
  }

  #waiterOf({ key, createRevision }: KeyValue): Waiter | undefined {
    const waiter = this.#waiters.get(toText(key));
    return waiter?.ticket.createRevision === createRevision ? waiter : undefined;
  }

  #wake(key: string, verdict: CandidateVerdict): void {
    this.#waiters.get(key)?.resolve(verdict);
    this.#waiters.delete(key);
  }
}
