import { sleep } from '../base/runtime.js';
import { type Wait, withOwnSignal } from '../base/wait.js';
import type { LineState } from '../line/line.js';
import type { TicketEntry, Ticket } from '../line/ticket.js';
import type { Compare, Op, PutOp } from '../store/model/operations.js';
import { kvsOf } from '../store/model/results.js';
import { backoffMs, fastBackoff, isUnavailableOrUnknown } from '../store/request/retry.js';
import type { BarrierState } from './barrier-state.js';

/** An outcome that a party has observed and wants to write. */
export interface Proposal {
  /** Comparisons that succeed as long as the outcome is still valid. */
  readonly if: readonly Compare[];
  /**
   * Builds the write. It is lazy because an outcome can list 1,000 parties. Each of them creates this
   * proposal, but usually only one sends it.
   */
  readonly then: () => PutOp;
  /**
   * Whether this party is the designated proposer, which writes the outcome without delay. The other parties
   * propose the outcome only if it has not appeared after a delay.
   */
  readonly isDesignatedProposer: boolean;
}

/**
 * A decision that the parties of a barrier make together, as seen by one of them. The first outcome written
 * wins.
 */
export interface Decision<Result> {
  /**
   * Called with each new state.
   *
   * @returns the result, or undefined if there is none yet
   */
  resultIn(barrier: BarrierState): Result | undefined;
  /** Returns the outcome that can be proposed, if any. Called with the state last passed to `resultIn`. */
  proposalFor(barrier: BarrierState): Proposal | undefined;
  /** Describes the progress for a timeout message, such as `2 of 3 have arrived`. */
  progressIn(barrier: BarrierState): string;
}

/**
 * How long the other parties defer to the designated proposer. Each waits between one and two times this
 * delay.
 */
const proposalDelayMs = 100;

/** When a party in this process last sent the proposal for a given state. */
const proposedAt = new WeakMap<BarrierState, number>();

/** Connects a waiting party to its barrier. */
export interface DecisionObserver {
  /** @param line the state of the ticket's wait queue */
  readonly stateOf: (line: LineState) => BarrierState;
  /** Called in the event loop turn in which the decision is observed. */
  readonly onDecided: () => void;
}

/**
 * Waits for a decision, and proposes an outcome whenever there is one to propose.
 *
 * A proposal may be sent many times. It succeeds only if the proposer's own ticket exists, so a delayed
 * duplicate has no effect once that ticket is deleted. While the ticket exists, the other comparisons check
 * that the proposal is still valid.
 *
 * @throws the abort reason of `wait`; its timeout error, immediately, if `wait` does not allow waiting;
 *   AuthError
 */
export async function untilDecided<Result>(
  ticket: Ticket,
  decision: Decision<Result>,
  wait: Wait,
  observer: DecisionObserver,
): Promise<Result> {
  return new DecisionProcess(ticket, decision, wait, observer).decided();
}

class DecisionProcess<Result> {
  readonly #ticket: Ticket;
  readonly #decision: Decision<Result>;
  readonly #wait: Wait;
  readonly #observer: DecisionObserver;
  /** The last observed state. */
  #barrier: BarrierState | undefined;
  #proposal: Proposal | undefined;
  #result: { readonly is: Result } | undefined;
  #isProposing = false;

  constructor(ticket: Ticket, decision: Decision<Result>, wait: Wait, observer: DecisionObserver) {
    this.#ticket = ticket;
    this.#decision = decision;
    this.#wait = wait;
    this.#observer = observer;
  }

  async decided(): Promise<Result> {
    const { request, session } = this.#ticket;
    const { line, taken } = this.#entry;
    return withOwnSignal(this.#wait.signal, async (stopSignal) => {
      if (this.#update(taken)) return this.#outcome();
      // The last party to arrive does not need a watch.
      if (this.#proposal?.isDesignatedProposer && (await this.#tryProposing(stopSignal)))
        return this.#outcome();
      if (this.#wait.immediate) throw this.#wait.timeout();
      session.options.runtime.probe('barrier.waiting');
      await new Promise<void>((resolve, reject) => {
        const onState = (state: LineState): boolean => {
          if (this.#update(state)) return true;
          if (this.#proposal && !this.#isProposing)
            this.#propose(stopSignal).then((isDecided) => isDecided && resolve(), reject);
          return false;
        };
        if (!onState(taken)) request.views.view(line).until(taken, onState, stopSignal).then(resolve, reject);
      });
      return this.#outcome();
    });
  }

  get #entry(): TicketEntry {
    const [entry] = this.#ticket.entries;
    if (!entry) throw new TypeError('the ticket is not in any wait queue');
    return entry;
  }

  #outcome(): Result {
    if (!this.#result) throw new TypeError('the outcome has not been decided');
    return this.#result.is;
  }

  /**
   * Processes a new state.
   *
   * @returns whether the decision has been made
   */
  #update(line: LineState): boolean {
    if (this.#result) return true;
    // Skip states that predate this ticket. Also skip stale states, which occur because responses can
    // overtake watch events.
    if (line.revision < this.#ticket.createRevision || line.revision <= (this.#barrier?.revision ?? 0n))
      return false;
    const barrier = this.#observer.stateOf(line);
    this.#barrier = barrier;
    this.#wait.waitReason = `; ${this.#decision.progressIn(barrier)}`;
    const is = this.#decision.resultIn(barrier);
    if (is !== undefined) {
      this.#result = { is };
      this.#observer.onDecided();
    }
    this.#proposal = this.#result ? undefined : this.#decision.proposalFor(barrier);
    return this.#result !== undefined;
  }

  /**
   * Retries the proposal until the decision is made or there is nothing left to propose.
   *
   * @returns whether the decision has been made
   */
  async #propose(stopSignal: AbortSignal): Promise<boolean> {
    const { runtime } = this.#ticket.session.options;
    this.#isProposing = true;
    try {
      for (let failures = 0; this.#proposal; failures++) {
        if (!this.#proposal.isDesignatedProposer) await this.#deferToOthers(stopSignal);
        if (await this.#tryProposing(stopSignal)) break;
        // The proposal's comparison failed, or there was no response.
        await sleep(runtime, backoffMs(runtime, failures, fastBackoff), { signal: stopSignal });
      }
    } finally {
      this.#isProposing = false;
    }
    return this.#result !== undefined;
  }

  /**
   * Waits to let another party propose first. Parties in one process also take turns, or 1,000 of them would
   * send the same proposal.
   */
  async #deferToOthers(stopSignal: AbortSignal): Promise<void> {
    const { runtime } = this.#ticket.session.options;
    const hasJustBeenProposed = (): boolean => {
      const at = this.#barrier && proposedAt.get(this.#barrier);
      return at !== undefined && runtime.now() - at < proposalDelayMs;
    };
    do await sleep(runtime, proposalDelayMs * (1 + runtime.random()), { signal: stopSignal });
    while (hasJustBeenProposed());
  }

  /** @returns whether the decision has been made */
  async #tryProposing(stopSignal: AbortSignal): Promise<boolean> {
    const proposal = this.#proposal;
    if (!proposal || !this.#barrier) return this.#result !== undefined;
    const { session } = this.#ticket;
    const { line } = this.#entry;
    stopSignal.throwIfAborted();
    session.assertAlive();
    session.options.runtime.probe('barrier.propose');
    proposedAt.set(this.#barrier, session.options.runtime.now());
    const reads: readonly Op[] = line.reads();
    try {
      const { header, responses, succeeded } = await session.store.txn(
        { if: [...this.#ticket.guards(), ...proposal.if], then: [proposal.then(), ...reads], else: reads },
        { timeoutMs: session.requestTimeoutMs, signal: stopSignal },
      );
      session.options.runtime.probe('barrier.proposed');
      return this.#update(line.stateOf(header.revision, kvsOf(responses.slice(succeeded ? 1 : 0))));
    } catch (error) {
      stopSignal.throwIfAborted();
      if (isUnavailableOrUnknown(error)) return false;
      throw error;
    }
  }
}
