import type { Timer } from '../base/runtime.js';
import type { Session } from '../core/session/session.js';
import { compare, type GetOp } from '../store/model/operations.js';
import { type KeyValue, kvsOf } from '../store/model/results.js';
import { backoffMs, fastBackoff, isUnavailableOrUnknown } from '../store/request/retry.js';
import type { OutcomeProposal } from './decision.js';
import type { TicketId } from './ticket-list.js';

/**
 * How long other processes defer to the designated proposer. Each waits between one and two times this delay.
 */
const proposalDelayMs = 100;

/** A proposal, and the waiting local party on whose behalf it is sent. */
export interface LocalProposal extends OutcomeProposal {
  readonly sender: TicketId;
}

export interface ProposerSpec {
  readonly session: Session;
  /** Cancels the request in flight. */
  readonly signal: AbortSignal;
  /** The reads that list the barrier. */
  readonly reads: readonly GetOp[];
  /** Whether a watch will deliver the outcome, so that a successful proposal need not list the barrier. */
  readonly isWatching: () => boolean;
  /** Receives the keys that a response listed. */
  readonly onRead: (revision: bigint, kvs: readonly KeyValue[]) => void;
  /** Called after each attempt. */
  readonly onAttempted: () => void;
  /** Receives an error that a retry cannot fix, such as `AuthError`. */
  readonly onError: (error: unknown) => void;
}

/**
 * Writes outcomes for all parties of a barrier in this process, one request at a time, and retries until the
 * proposal is withdrawn or replaced.
 *
 * A proposal may be sent many times. It succeeds only if the sender's ticket exists, so a delayed duplicate
 * has no effect once that ticket is deleted. While the ticket exists, the other comparisons check that the
 * proposal is still valid.
 */
export class Proposer {
  readonly #spec: ProposerSpec;
  #proposal: LocalProposal | undefined;
  /** The number of attempts since the designated proposer last changed. */
  #attempts = 0;
  #timer: Timer | undefined;
  #isSending = false;

  constructor(spec: ProposerSpec) {
    this.#spec = spec;
  }

  get isSending(): boolean {
    return this.#isSending;
  }

  /** Sets the proposal that follows from the current state, or withdraws the proposal if there is none. */
  set(proposal: LocalProposal | undefined): void {
    const isSame = proposal?.proposer.key === this.#proposal?.proposer.key;
    const wasDesignated = isDesignated(this.#proposal);
    this.#proposal = proposal;
    if (isSame && wasDesignated === isDesignated(proposal)) return;
    this.#attempts = 0;
    this.#timer?.cancel();
    if (!this.#isSending) this.#schedule(0);
  }

  #schedule(delayMs: number): void {
    if (!this.#proposal) return;
    const { runtime } = this.#spec.session.options;
    const deferralMs = isDesignated(this.#proposal) ? 0 : proposalDelayMs * (1 + runtime.random());
    if (delayMs + deferralMs === 0) void this.#attempt();
    else this.#timer = runtime.setTimer(delayMs + deferralMs, () => void this.#attempt());
  }

  /** Never rejects. */
  async #attempt(): Promise<void> {
    const { session, onAttempted, onError } = this.#spec;
    if (!this.#proposal) return;
    this.#isSending = true;
    this.#attempts++;
    let isWritten = false;
    try {
      isWritten = await this.#send(this.#proposal);
    } catch (error) {
      if (!isUnavailableOrUnknown(error)) onError(error);
    }
    this.#isSending = false;
    // If the watch fails to deliver a written outcome, the response to the next attempt contains it.
    if (this.#attempts === 0) this.#schedule(0);
    else if (isWritten) this.#schedule(proposalDelayMs);
    else this.#schedule(backoffMs(session.options.runtime, this.#attempts - 1, fastBackoff));
    onAttempted();
  }

  async #send({ sender, build }: LocalProposal): Promise<boolean> {
    const { session, signal, reads, isWatching, onRead } = this.#spec;
    const { runtime } = session.options;
    const proposal = build();
    const listing = isWatching() ? [] : reads;
    session.assertAlive();
    runtime.probe('barrier.propose');
    const senderExists = compare.createRevision(sender.key, '=', sender.createRevision);
    const { header, responses, succeeded } = await session.store.commitAlone(
      { if: [senderExists, ...proposal.if], then: [proposal.then, ...listing], else: reads },
      { timeoutMs: session.requestTimeoutMs, signal },
    );
    runtime.probe('barrier.proposed');
    if (!succeeded || listing.length > 0) onRead(header.revision, kvsOf(responses.slice(succeeded ? 1 : 0)));
    return succeeded;
  }
}

function isDesignated(proposal: LocalProposal | undefined): boolean {
  return proposal !== undefined && proposal.sender.key === proposal.proposer.key;
}
