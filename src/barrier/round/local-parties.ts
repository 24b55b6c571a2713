import { detached } from '../../base/callback-context.js';
import { Cancellation, whenAborted } from '../../base/cancellation.js';
import type { Timer } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import type { Session } from '../../core/session/session.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import type { WaitQueueViews } from '../../core/wait-queue/view.js';
import { type WaitQueue, type WaitQueueState, unread } from '../../core/wait-queue/wait-queue.js';
import { type Compare, compare, type PutOp } from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import { backoffMs, fastBackoff, isUnavailableOrUnknown } from '../../store/request/retry.js';
import { type BarrierChange, BarrierState, type TicketId, TicketList } from './barrier-state.js';
import type { BarrierKeys } from './layout.js';

/** An outcome that follows from a state of the barrier and has yet to be written. */
export interface OutcomeProposal {
  /**
   * The ticket of the designated proposer, whose process writes the outcome without delay. Other processes
   * propose the outcome only if it has not appeared after a delay.
   */
  readonly proposer: TicketId;
  /**
   * Builds the write, and comparisons that succeed as long as the outcome is still valid. It is lazy because
   * an outcome can list 1,000 parties. Call it before the state advances.
   */
  readonly build: () => { readonly if: readonly Compare[]; readonly then: PutOp };
}

/**
 * A decision that the parties of a barrier make together, as seen by the parties of one process. The first
 * outcome written wins.
 */
export interface Decision<Result> {
  /**
   * Returns the result of a party, or undefined if there is none yet. After the first state, a party may get
   * a result only if its ticket was deleted or all older parties have a result too.
   */
  resultIn(state: BarrierState, ticket: TicketId): Result | undefined;
  /** Returns a result that only the first state after a party's arrival can show. @default none */
  resultOnArrival?(state: BarrierState, ticket: TicketId): Result | undefined;
  /**
   * Called with each new state.
   *
   * @param change undefined unless some local party was waiting before the change and still is
   */
  observe?(state: BarrierState, change: BarrierChange | undefined): void;
  /** Returns the outcome that can be proposed, if any. */
  proposalFor(state: BarrierState): OutcomeProposal | undefined;
  /** Describes the progress for a timeout message, such as `2 of 3 have arrived`. */
  progressIn(state: BarrierState): string;
}

/**
 * How long other processes defer to the designated proposer. Each waits between one and two times this delay.
 */
const proposalDelayMs = 100;

/** A proposal, and the waiting local party on whose behalf it is sent. */
interface LocalProposal extends OutcomeProposal {
  readonly sender: TicketId;
}

interface LocalPartiesSpec {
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
 * on its view and one proposal. A change is evaluated once, and only for the parties that it can affect.
 */
export class LocalParties {
  readonly state: BarrierState;
  readonly #spec: LocalPartiesSpec;
  readonly #parties = new TicketList<Party>();
  readonly #closed = new Cancellation();
  /** The newest response that listed the barrier, from which the view starts. */
  #listed: WaitQueueState = unread;
  #isWatching = false;
  #proposal: LocalProposal | undefined;
  /** The number of attempts since the designated proposer last changed. */
  #attempts = 0;
  #timer: Timer | undefined;
  #isSending = false;

  constructor(spec: LocalPartiesSpec) {
    this.#spec = spec;
    this.state = new BarrierState(spec.keys, 0n, []);
  }

  /**
   * Waits until `decision` has a result for the ticket, and proposes an outcome whenever there is one.
   *
   * @throws the abort reason of `wait`; its timeout error if `wait` does not allow waiting; AuthError
   */
  async until<Result>(ticket: Ticket, decision: Decision<Result>, wait: Wait): Promise<Result> {
    const { state } = this;
    const { key, createRevision, entries } = ticket;
    let forget: (() => void) | undefined;
    wait.ended.throwIfAborted();
    wait.setReason(() =>
      state.revision >= createRevision
        ? decision.progressIn(state)
        : 'etcd has not reported the other parties yet',
    );
    try {
      return await new Promise<Result>((resolve, reject) => {
        let isFirst = true;
        const party: Party = {
          key,
          createRevision,
          wait,
          tryToSettle: () => {
            const result =
              decision.resultIn(state, ticket) ??
              (isFirst ? decision.resultOnArrival?.(state, ticket) : undefined);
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
          this.#updateProposal();
        });
        this.#add(party, entries[0]?.initialState ?? unread);
      });
    } finally {
      forget?.();
    }
  }

  /** Stops watching and proposing. Call it when no party is waiting. */
  close(): void {
    this.#updateProposal(); // drops it, because it has no sender
    this.#closed.abort(undefined);
  }

  /** @param initialState the barrier as read by the transaction that created the ticket */
  #add(party: Party, initialState: WaitQueueState): void {
    this.#onListed(initialState);
    this.#parties.add(party);
    if (party.createRevision <= this.state.revision) party.tryToSettle();
    this.#updateProposal();
    if (!this.#isSending) this.#watch(); // the last party to arrive needs no watch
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
      .subscribe(this.#listed, (seen) => this.#onState(seen), this.#closed)
      .catch((error: unknown) => {
        this.#isWatching = false;
        this.#rejectAll(error);
      });
  }

  #onListed(seen: WaitQueueState): void {
    if (seen.revision > this.#listed.revision) this.#listed = seen;
    this.#onState(seen);
  }

  #onState(seen: WaitQueueState): void {
    const { state } = this;
    const before = state.revision;
    // Responses can overtake watch events.
    if (seen.revision <= before) return;
    const { revision, changes } = seen;
    const change =
      changes && changes.since <= before
        ? state.apply(
            revision,
            changes.events.filter(({ kv }) => kv.modRevision > before),
          )
        : state.replace(revision, [...seen.tickets, ...seen.settings]);
    this.#settle(before, change);
    const isWitnessed = this.#parties.countUpTo(before) > 0;
    this.#spec.decision.observe?.(state, isWitnessed ? change : undefined);
    this.#updateProposal();
  }

  /** Evaluates the parties whose tickets were created or deleted, and the oldest parties. */
  #settle(before: bigint, { deleted }: BarrierChange): void {
    const parties = this.#parties;
    const arrived = parties.all.slice(parties.countUpTo(before), parties.countUpTo(this.state.revision));
    while (this.#oldest()?.tryToSettle());
    for (const ticket of [...deleted, ...arrived]) parties.find(ticket)?.tryToSettle();
  }

  /**
   * Adopts the proposal that follows from the current state, if any. It is sent one request at a time, and
   * retried until it is dropped or replaced.
   */
  #updateProposal(): void {
    const previous = this.#proposal;
    const oldest = this.#oldest();
    const next = oldest && this.#spec.decision.proposalFor(this.state);
    this.#proposal = next && { ...next, sender: this.#parties.find(next.proposer) ?? oldest };
    const isSame = next?.proposer.key === previous?.proposer.key;
    if (isSame && isDesignated(previous) === isDesignated(this.#proposal)) return;
    this.#attempts = 0;
    this.#timer?.cancel();
    if (!this.#isSending) this.#schedule(0);
  }

  #schedule(delayMs: number): void {
    if (!this.#proposal) return;
    const { runtime } = this.#spec.session.options;
    const deferralMs = isDesignated(this.#proposal) ? 0 : proposalDelayMs * (1 + runtime.random());
    if (delayMs + deferralMs === 0) void detached(() => this.#attempt());
    else this.#timer = runtime.setTimer(delayMs + deferralMs, () => void detached(() => this.#attempt()));
  }

  /** Never rejects. */
  async #attempt(): Promise<void> {
    const { session } = this.#spec;
    if (!this.#proposal) return;
    this.#isSending = true;
    this.#attempts++;
    let isWritten = false;
    try {
      isWritten = await this.#send(this.#proposal);
    } catch (error) {
      if (!isUnavailableOrUnknown(error)) this.#rejectAll(error);
    }
    this.#isSending = false;
    // If the watch fails to deliver a written outcome, the response to the next attempt contains it.
    if (this.#attempts === 0) this.#schedule(0);
    else if (isWritten) this.#schedule(proposalDelayMs);
    else this.#schedule(backoffMs(session.options.runtime, this.#attempts - 1, fastBackoff));
    this.#watch();
  }

  /**
   * A proposal succeeds only if the sender's ticket exists, so a delayed duplicate has no effect once that ticket
   * is deleted. Until then, the other comparisons check that the proposal is still valid.
   */
  async #send({ sender, build }: LocalProposal): Promise<boolean> {
    const { session, waitQueue } = this.#spec;
    const { runtime } = session.options;
    const proposal = build();
    const reads = waitQueue.reads();
    const listing = this.#isWatching ? [] : reads; // a watch delivers the outcome anyway
    session.assertAlive();
    runtime.probe('barrier.propose');
    const senderExists = compare.createRevision(sender.key, '=', sender.createRevision);
    const { header, responses, succeeded } = await session.store.commitAlone(
      { if: [senderExists, ...proposal.if], then: [proposal.then, ...listing], else: reads },
      { timeoutMs: session.requestTimeoutMs, signal: this.#closed.signal },
    );
    runtime.probe('barrier.proposed');
    if (!succeeded || listing.length > 0)
      this.#onListed(waitQueue.stateOf(header.revision, kvsOf(responses.slice(succeeded ? 1 : 0))));
    return succeeded;
  }

  /** Returns the oldest party, unless the state predates its ticket. */
  #oldest(): Party | undefined {
    const [oldest] = this.#parties.all;
    return oldest && oldest.createRevision <= this.state.revision ? oldest : undefined;
  }

  #rejectAll(error: unknown): void {
    for (const party of [...this.#parties.all]) party.reject(error);
    this.#updateProposal();
  }
}

function isDesignated(proposal: LocalProposal | undefined): boolean {
  return proposal !== undefined && proposal.sender.key === proposal.proposer.key;
}
