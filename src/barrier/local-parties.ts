import { Cancellation, whenAborted } from '../base/cancellation.js';
import type { Wait } from '../base/wait.js';
import type { Session } from '../core/session/session.js';
import type { WaitQueueViews } from '../core/wait-queue/view.js';
import { type WaitQueue, type WaitQueueState, unread } from '../core/wait-queue/wait-queue.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type BarrierChange, BarrierState } from './barrier-state.js';
import type { Decision } from './decision.js';
import { Proposer } from './proposer.js';
import { type TicketId, TicketList } from './ticket-list.js';

export interface LocalPartiesSpec {
  readonly session: Session;
  readonly views: WaitQueueViews;
  readonly keys: BarrierKeys;
  readonly waitQueue: WaitQueue;
  readonly decision: Decision<unknown>;
}

interface Party extends TicketId {
  readonly wait: Wait;
  /** Ends the wait if the current state has a result for this party. @returns whether it did */
  readonly tryToSettle: () => boolean;
  readonly reject: (error: unknown) => void;
}

/**
 * The parties of one session that wait for the same decision. They share one state of the barrier, one waiter
 * on its view and one proposer. A change is evaluated once, and only for the parties that it can affect.
 */
export class LocalParties {
  readonly barrier: BarrierState;
  readonly #spec: LocalPartiesSpec;
  readonly #parties = new TicketList<Party>();
  readonly #closed = new Cancellation();
  readonly #proposer: Proposer;
  /** The newest response that listed the barrier, from which the view starts. */
  #listed: WaitQueueState = unread;
  #isWatching = false;

  constructor(spec: LocalPartiesSpec) {
    const { session, keys, waitQueue } = spec;
    this.#spec = spec;
    this.barrier = new BarrierState(keys, 0n, []);
    this.#proposer = new Proposer({
      session,
      signal: this.#closed.signal,
      reads: waitQueue.reads(),
      isWatching: () => this.#isWatching,
      onRead: (revision, kvs) => this.#onListed(waitQueue.stateOf(revision, kvs)),
      onAttempted: () => this.#watch(),
      onError: (error) => this.#rejectAll(error),
    });
  }

  /**
   * Waits until `decision` has a result for the ticket, and proposes an outcome whenever there is one.
   *
   * @param initialState the barrier as read by the transaction that created the ticket
   * @throws the abort reason of `wait`; its timeout error if `wait` does not allow waiting; AuthError
   */
  async until<Result>(
    ticket: TicketId & { readonly initialState: WaitQueueState },
    decision: Decision<Result>,
    wait: Wait,
  ): Promise<Result> {
    const { barrier } = this;
    const { key, createRevision, initialState } = ticket;
    let forget: (() => void) | undefined;
    wait.ended.throwIfAborted();
    wait.waitReason = () =>
      `; ${barrier.revision >= createRevision ? decision.progressIn(barrier) : 'etcd has not responded yet'}`;
    try {
      return await new Promise<Result>((resolve, reject) => {
        let isFirst = true;
        const party: Party = {
          key,
          createRevision,
          wait,
          tryToSettle: () => {
            const result =
              decision.resultIn(barrier, ticket) ??
              (isFirst ? decision.resultOnArrival?.(barrier, ticket) : undefined);
            isFirst = false;
            if (result === undefined) return false;
            this.#parties.delete(party);
            resolve(result);
            return true;
          },
          reject: (error) => {
            this.#parties.delete(party);
            reject(error);
          },
        };
        forget = whenAborted(wait.ended, () => {
          party.reject(wait.ended.reason);
          this.#propose();
        });
        this.#add(party, initialState);
      });
    } finally {
      forget?.();
    }
  }

  /** Stops watching and proposing. Call it when no party is waiting. */
  close(): void {
    this.#proposer.set(undefined);
    this.#closed.abort(undefined);
  }

  #add(party: Party, initialState: WaitQueueState): void {
    this.#onListed(initialState);
    this.#parties.add(party);
    if (party.createRevision <= this.barrier.revision) party.tryToSettle();
    this.#propose();
    if (!this.#proposer.isSending) this.#watch(); // the last party to arrive needs no watch
  }

  #watch(): void {
    const { session, views, waitQueue } = this.#spec;
    const [oldest] = this.#parties.all;
    if (!oldest || this.#isWatching) return;
    if (oldest.wait.immediate) return this.#rejectAll(oldest.wait.timeout());
    this.#isWatching = true;
    session.options.runtime.probe('barrier.waiting');
    views
      .view(waitQueue)
      .subscribe(this.#listed, (state) => this.#onState(state), this.#closed)
      .catch((error: unknown) => {
        this.#isWatching = false;
        this.#rejectAll(error);
      });
  }

  #onListed(state: WaitQueueState): void {
    if (state.revision > this.#listed.revision) this.#listed = state;
    this.#onState(state);
  }

  #onState(state: WaitQueueState): void {
    const { barrier } = this;
    const before = barrier.revision;
    // Responses can overtake watch events.
    if (state.revision <= before) return;
    const { revision, changes } = state;
    const change =
      changes?.since === before
        ? barrier.apply(revision, changes.events)
        : barrier.replace(revision, [...state.tickets, ...state.settings]);
    this.#settle(before, change);
    const isWitnessed = this.#parties.countUpTo(before) > 0;
    this.#spec.decision.observe?.(barrier, isWitnessed ? change : undefined);
    this.#propose();
  }

  /** Evaluates the parties whose tickets were created or deleted, and the oldest parties. */
  #settle(before: bigint, { deleted }: BarrierChange): void {
    const parties = this.#parties;
    const arrived = parties.all.slice(parties.countUpTo(before), parties.countUpTo(this.barrier.revision));
    while (this.#oldest()?.tryToSettle());
    for (const ticket of [...deleted, ...arrived]) parties.find(ticket)?.tryToSettle();
  }

  #propose(): void {
    const oldest = this.#oldest();
    const proposal = oldest && this.#spec.decision.proposalFor(this.barrier);
    this.#proposer.set(proposal && { ...proposal, sender: this.#parties.find(proposal.proposer) ?? oldest });
  }

  /** Returns the oldest party, unless the state predates its ticket. */
  #oldest(): Party | undefined {
    const [oldest] = this.#parties.all;
    return oldest && oldest.createRevision <= this.barrier.revision ? oldest : undefined;
  }

  #rejectAll(error: unknown): void {
    for (const party of [...this.#parties.all]) party.reject(error);
    this.#proposer.set(undefined);
  }
}
