import { toBytes } from '../../base/bytes.js';
import { detached } from '../../base/callback-context.js';
import { Cancellation, type Signal } from '../../base/cancellation.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import type { KeyValue } from '../../store/model/results.js';
import { Front, minSessionsAhead } from './front.js';
import { type WaitQueue, type WaitQueueState, maxShortQueueKeys, positionOf, unread } from './wait-queue.js';
import { hasStoredLimit } from './rules.js';
import { markTickets, standBy, type WatchedKey } from './standby.js';
import type { OnBlocked, Ticket, TicketRequest } from './ticket.js';
import { contentOf } from './ticket-value.js';
import { evaluate, type Verdict } from './verdict.js';

/** How long stalled sessions can keep the sessions behind them on standby. */
const stallCheckMs = 1_000;

const noKeys: readonly WatchedKey[] = [];

type WaitMode = 'watching' | 'standby';

export interface WaitListener {
  readonly onBlocked: OnBlocked;
  /** Receives each observed state. On standby, the next state may not arrive until the periodic resync. */
  readonly onState?: (state: WaitQueueState, mode: WaitMode) => void;
}

interface Waiter extends WaitListener {
  readonly ticket: Ticket;
  readonly resolve: (verdict: Verdict) => void;
  /** The first known position of the ticket, and when this session saw it. */
  firstSeen?: { readonly position: number; readonly at: number };
}

interface ChangedWaiters {
  /** The waiters that have not been evaluated on the current state. */
  readonly due?: readonly Waiter[];
  /** The waiters that stopped waiting without a verdict. */
  readonly aborted?: readonly Waiter[];
}

interface Subscription {
  /** The keys that the session watches on standby. Empty while it watches the whole wait queue. */
  readonly standbyKeys: readonly WatchedKey[];
  readonly ended: Cancellation;
}

/**
 * The waiting tickets of one session that share a wait queue and a rule. They watch the whole wait queue while
 * the oldest of them is near the `Front`, and stand by otherwise. That choice affects only when the session
 * sees a state. A verdict always comes from the rule.
 */
export class SessionWaiters {
  readonly #request: TicketRequest;
  readonly #waitQueue: WaitQueue;
  readonly #waiters = new Set<Waiter>();
  #state: WaitQueueState = unread;
  #subscription: Subscription | undefined;
  /** The last revision at which the front allowed standby. Sessions may stand by behind any ticket that old. */
  #standbyAllowedAt = 0n;
  /** The create revisions of the tickets that this session is marking. */
  readonly #marking = new Set<bigint>();
  #stallChecks: Cancellation | undefined;

  constructor(request: TicketRequest, waitQueue: WaitQueue) {
    this.#request = request;
    this.#waitQueue = waitQueue;
  }

  /**
   * Resolves when the ticket is no longer blocked.
   *
   * @throws the signal's reason
   */
  async verdictOn(ticket: Ticket, signal: Signal, listener: WaitListener): Promise<Verdict> {
    signal.throwIfAborted();
    const { promise: verdict, resolve } = Promise.withResolvers<Verdict>();
    const waiter = { ...listener, ticket, resolve };
    this.#waiters.add(waiter);
    ticket.messages.onForced = () => this.#update();
    try {
      this.#evaluateNewWaiter(waiter);
      return await raceSignal(verdict, signal);
    } finally {
      ticket.messages.onForced = undefined;
      this.#remove(waiter);
    }
  }

  /** True if some session may be on standby, and may therefore depend on this session's marks. */
  get #wasStandbyAllowed(): boolean {
    return this.#standbyAllowedAt > 0n;
  }

  get #isOnStandby(): boolean {
    return this.#subscription !== undefined && this.#subscription.standbyKeys.length > 0;
  }

  get #leaseId(): bigint {
    return this.#request.roleLease?.id ?? this.#request.session.leaseId;
  }

  /** The creation of its ticket may have read a newer state, which then applies to all waiters. */
  #evaluateNewWaiter(waiter: Waiter): void {
    const initialState = waiter.ticket.entries[0]?.initialState ?? unread;
    if (this.#isNewer(initialState)) this.#advance(initialState);
    else this.#update({ due: [waiter] });
  }

  #remove(waiter: Waiter): void {
    const hadNoVerdict = this.#waiters.delete(waiter);
    if (hadNoVerdict) this.#update({ aborted: [waiter] });
    if (this.#waiters.size === 0) this.#stopStallChecks();
  }

  #isNewer(state: WaitQueueState): boolean {
    return state.revision > this.#state.revision;
  }

  #advance(state: WaitQueueState): void {
    if (!this.#isNewer(state)) return;
    this.#state = state;
    this.#update({ due: [...this.#waiters] });
  }

  /** Acts on a change of the state or of the waiters. */
  #update({ due = [], aborted = [] }: ChangedWaiters = {}): void {
    const state = this.#state;
    const finished = [...aborted, ...this.#deliverVerdicts(due)];
    let standbyKeys = noKeys;
    if (this.#wasStandbyAllowed || hasManySessions(state)) {
      const front = new Front(this.#request.spec.rule, state);
      if (front.allowsStandby) this.#standbyAllowedAt = state.revision;
      for (const waiter of finished) this.#wakeNextSessions(front, waiter);
      standbyKeys = this.#standbyKeys(front);
      if (standbyKeys.length > 0) this.#mark(front.overdueMarks());
    }
    this.#report(standbyKeys.length > 0 ? 'standby' : 'watching');
    this.#subscribe(standbyKeys);
    if (this.#wasStandbyAllowed && this.#waiters.size > 0) this.#startStallChecks();
  }

  #startStallChecks(): void {
    if (this.#stallChecks) return;
    const stopped = new Cancellation();
    this.#stallChecks = stopped;
    void detached(() => this.#checkForStalls(stopped));
  }

  #stopStallChecks(): void {
    this.#stallChecks?.abort(undefined);
    this.#stallChecks = undefined;
  }

  /**
   * Writes the marks that stalled sessions did not. On standby that takes a read, and one session can do it for
   * all ahead of it. The last session therefore reads at every check, the one before at every second check, etc.
   */
  async #checkForStalls(signal: Signal): Promise<void> {
    const { session, spec, views } = this.#request;
    // These reads do not advance the state, which would end the standby several positions early.
    let lastRead = unread;
    const front = (): Front => new Front(spec.rule, this.#isNewer(lastRead) ? lastRead : this.#state);
    let skipped = 0;
    while (true) {
      await sleep(session.options.runtime, stallCheckMs, { signal, background: true }).catch(() => {});
      if (signal.aborted) return;
      if (this.#isOnStandby) {
        if (skipped < front().checkersAfter(this.#leaseId)) {
          skipped++;
          continue;
        }
        skipped = 0;
        lastRead = await views
          .readCurrent(this.#waitQueue, undefined, backgroundStore(session.store))
          .catch(() => lastRead);
      }
      const missing = front().toMarkFrom(0);
      this.#mark(missing.filter(({ createRevision }) => createRevision <= this.#standbyAllowedAt));
    }
  }

  #report(mode: WaitMode): void {
    const [oldest] = this.#state.tickets;
    if (!oldest) return;
    for (const { onState, onBlocked } of this.#waiters) {
      onState?.(this.#state, mode);
      if (mode === 'standby') onBlocked({ oldest, others: undefined }, this.#waitQueue); // a count would go stale
    }
  }

  /** Resolves and removes the waiters that are no longer blocked, and returns them. */
  #deliverVerdicts(waiters: readonly Waiter[]): readonly Waiter[] {
    const finished: Waiter[] = [];
    for (const waiter of waiters) {
      const verdict = evaluate(waiter.ticket, this.#state, waiter.onBlocked);
      this.#recordFirstPosition(waiter);
      if (verdict === 'blocked') continue;
      waiter.resolve(verdict);
      const wasWaiting = this.#waiters.delete(waiter);
      if (wasWaiting) finished.push(waiter);
    }
    return finished;
  }

  #recordFirstPosition(waiter: Waiter): void {
    if (waiter.firstSeen || this.#state.revision < waiter.ticket.createRevision) return;
    waiter.firstSeen = { position: this.#positionOf(waiter.ticket), at: this.#now() };
  }

  /** Wakes the next sessions in place of a waiter that has finished. */
  #wakeNextSessions(front: Front, { ticket, firstSeen }: Waiter): void {
    const position = this.#positionOf(ticket);
    if (!firstSeen || position < 0) return;
    if (ticket.createRevision > this.#standbyAllowedAt) return; // no session stands by behind it
    const ticketsPerMs = (firstSeen.position - position) / Math.max(1, this.#now() - firstSeen.at);
    this.#mark(front.toMarkFrom(position, ticketsPerMs));
  }

  #now(): number {
    return this.#request.session.options.runtime.now();
  }

  #mark(tickets: readonly KeyValue[]): void {
    const { session } = this.#request;
    const fresh = tickets.filter(({ createRevision }) => !this.#marking.has(createRevision));
    if (fresh.length === 0) return;
    for (const { createRevision } of fresh) this.#marking.add(createRevision);
    session.runInBackground(markTickets(session, fresh).then(() => this.#marking.clear()));
  }

  /** Returns the keys to watch on standby, or none if the session must watch the whole wait queue. */
  #standbyKeys(front: Front): readonly WatchedKey[] {
    const waiting = [...this.#waiters].map(({ ticket }) => ticket);
    if (waiting.length === 0 || waiting.some(({ messages }) => messages.forced)) return noKeys;
    const positions = waiting.map((ticket) => this.#positionOf(ticket));
    const peer = front.peerToWatchFrom(Math.min(...positions));
    if (!peer) return noKeys;
    // A lower limit can reject a ticket anywhere in the wait queue, unless it requests only one permit.
    const { tickets, settings } = this.#state;
    const isWeighted = positions.some((at) => tickets[at] && contentOf(tickets[at])?.weight !== 1);
    if (!isWeighted) return [peer];
    const { limitKey } = this.#waitQueue;
    if (limitKey === undefined || hasStoredLimit(settings)) return [peer, ...settings];
    return [peer, { key: toBytes(limitKey), modRevision: 0n }];
  }

  /** Returns -1 if the ticket is gone, or is newer than the state. */
  #positionOf({ key, createRevision }: Ticket): number {
    return positionOf(this.#state.tickets, key, createRevision);
  }

  /** Replaces the subscription unless it already watches the same keys, and ends it if no waiter is left. */
  #subscribe(standbyKeys: readonly WatchedKey[]): void {
    const current = this.#subscription;
    const isNeeded = this.#waiters.size > 0;
    if (isNeeded && current && haveSameModRevisions(current.standbyKeys, standbyKeys)) return;
    current?.ended.abort(undefined);
    this.#subscription = undefined;
    if (!isNeeded) return;
    const next = { standbyKeys, ended: new Cancellation() };
    this.#subscription = next;
    const running = standbyKeys.length > 0 ? this.#standBy(next) : this.#watchWaitQueue(next);
    running.catch((error: unknown) => {
      if (next.ended.aborted) return;
      this.#subscription = undefined;
      for (const { resolve } of this.#waiters) resolve({ error });
      this.#waiters.clear();
    });
  }

  async #standBy({ standbyKeys, ended }: Subscription): Promise<void> {
    const onResync = (state: WaitQueueState): void => this.#advance(state);
    await standBy(
      this.#request,
      { waitQueue: this.#waitQueue, state: this.#state, watched: standbyKeys, onResync },
      ended,
    );
    if (!ended.aborted) this.#subscribe(noKeys);
  }

  async #watchWaitQueue({ ended }: Subscription): Promise<void> {
    const view = this.#request.views.view(this.#waitQueue);
    try {
      await view.subscribe(this.#state, (state) => this.#advance(state), ended);
    } finally {
      if (!this.#mayViewLinger()) view.closeIfIdle();
    }
  }

  /** An idle view saves this session's next tickets a listing, but receives the events of all sessions. */
  #mayViewLinger(): boolean {
    const { tickets } = this.#state;
    const own = tickets.filter(({ lease }) => lease === this.#leaseId);
    return own.length > maxShortQueueKeys || !hasManySessions(this.#state);
  }
}

function hasManySessions({ tickets }: WaitQueueState): boolean {
  const leases = new Set<bigint>();
  for (const { lease } of tickets) {
    leases.add(lease);
    if (leases.size >= minSessionsAhead) return true;
  }
  return false;
}

function haveSameModRevisions(a: readonly WatchedKey[], b: readonly WatchedKey[]): boolean {
  return a.length === b.length && a.every(({ modRevision }, i) => modRevision === b[i]?.modRevision);
}
