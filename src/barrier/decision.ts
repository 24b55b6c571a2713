import { isConclaveError } from '../base/errors.js';
import { sleep } from '../base/runtime.js';
import { type Wait, withOwnSignal } from '../base/wait.js';
import type { LineState } from '../line/line.js';
import type { Spot, Ticket } from '../line/ticket.js';
import type { Compare, Op, PutOp } from '../store/model/operations.js';
import { kvsOf } from '../store/model/results.js';
import { backOffMs } from '../store/request/retry.js';
import type { BarrierState } from './barrier-state.js';

/** An outcome that a party has seen to be true and wants to write. */
export interface Proposal {
  /** These hold for as long as the outcome is still true. */
  readonly if: readonly Compare[];
  /** Called by whoever sends it: an outcome may name a thousand parties, and each of them has this proposal. */
  readonly then: () => PutOp;
  /** Whether this party is the one that proposes it at once. The others do so only if that fails. */
  readonly isMine: boolean;
}

/** A decision that the parties of a barrier make together, as one of them sees it. The first outcome written counts. */
export interface Decision<Result> {
  /** Called with each new state. @returns the result; undefined until it is decided */
  resultIn(barrier: BarrierState): Result | undefined;
  /** What can be decided now. Called with the state that `resultIn` was given last. */
  proposalFor(barrier: BarrierState): Proposal | undefined;
  /** For the message of a timeout: `2 of 3 have come`. */
  progressIn(barrier: BarrierState): string;
}

/** How long the others leave a proposal to the party that should make it: each waits for this to twice this time. */
const proposalDelayMs = 100;

/** When a party of this process has last proposed what a state shows. */
const proposedAt = new WeakMap<BarrierState, number>();

/** The barrier, for the party that waits. */
export interface Onlooker {
  /** @param line the state of the ticket's line */
  readonly stateOf: (line: LineState) => BarrierState;
  /** Called in the turn in which the decision is seen. */
  readonly onDecided: () => void;
}

/**
 * Waits for a decision, and proposes an outcome when there is one to propose.
 *
 * A proposal may be sent again and again. It compares the proposer's own ticket, so a late copy has no effect once that ticket
 * is gone. While the ticket exists, the other conditions say whether the proposal is still right.
 *
 * @throws the reason for which `wait` ended; its timeout, at once, if it allows no waiting; AuthError
 */
export async function untilDecided<Result>(
  ticket: Ticket,
  decision: Decision<Result>,
  wait: Wait,
  onlooker: Onlooker,
): Promise<Result> {
  return new DecisionProcess(ticket, decision, wait, onlooker).decided();
}

class DecisionProcess<Result> {
  readonly #ticket: Ticket;
  readonly #decision: Decision<Result>;
  readonly #wait: Wait;
  readonly #onlooker: Onlooker;
  /** As it was seen last. */
  #barrier: BarrierState | undefined;
  #proposal: Proposal | undefined;
  #result: { readonly is: Result } | undefined;
  #isProposing = false;

  constructor(ticket: Ticket, decision: Decision<Result>, wait: Wait, onlooker: Onlooker) {
    this.#ticket = ticket;
    this.#decision = decision;
    this.#wait = wait;
    this.#onlooker = onlooker;
  }

  async decided(): Promise<Result> {
    const { request, session } = this.#ticket;
    const { line, taken } = this.#spot;
    return withOwnSignal(this.#wait.signal, async (over) => {
      if (this.#look(taken)) return this.#outcome();
      // The last party to arrive needs no watch.
      if (this.#proposal?.isMine && (await this.#tryProposing(over))) return this.#outcome();
      if (this.#wait.immediate) throw this.#wait.timeout();
      session.options.runtime.probe('barrier.waiting');
      await new Promise<void>((resolve, reject) => {
        const look = (state: LineState): boolean => {
          if (this.#look(state)) return true;
          if (this.#proposal && !this.#isProposing)
            this.#propose(over).then((isDecided) => isDecided && resolve(), reject);
          return false;
        };
        if (!look(taken)) request.views.view(line).until(taken, look, over).then(resolve, reject);
      });
      return this.#outcome();
    });
  }

  get #spot(): Spot {
    const [spot] = this.#ticket.spots;
    if (!spot) throw new TypeError('a ticket without a line');
    return spot;
  }

  #outcome(): Result {
    if (!this.#result) throw new TypeError('not decided');
    return this.#result.is;
  }

  /** Takes note of a new state. @returns whether the decision is made */
  #look(line: LineState): boolean {
    if (this.#result) return true;
    // A state from before this ticket says nothing about it. An older state may come late, since answers overtake events.
    if (line.revision < this.#ticket.createRevision || line.revision <= (this.#barrier?.revision ?? 0n))
      return false;
    const barrier = this.#onlooker.stateOf(line);
    this.#barrier = barrier;
    this.#wait.obstacle = `; ${this.#decision.progressIn(barrier)}`;
    const is = this.#decision.resultIn(barrier);
    if (is !== undefined) {
      this.#result = { is };
      this.#onlooker.onDecided();
    }
    this.#proposal = this.#result ? undefined : this.#decision.proposalFor(barrier);
    return this.#result !== undefined;
  }

  /** Proposes until the decision is made, or there is nothing left to propose. @returns whether it is made */
  async #propose(over: AbortSignal): Promise<boolean> {
    const { runtime } = this.#ticket.session.options;
    this.#isProposing = true;
    try {
      for (let failures = 0; this.#proposal; failures++) {
        if (!this.#proposal.isMine) await this.#leaveToOthers(over);
        if (await this.#tryProposing(over)) break;
        // The proposal was refused, or got no answer.
        await sleep(runtime, runtime.random() * backOffMs(failures, 20, 500), { signal: over });
      }
    } finally {
      this.#isProposing = false;
    }
    return this.#result !== undefined;
  }

  /** Also to those of its own process, one after the other: a thousand would all send the same. */
  async #leaveToOthers(over: AbortSignal): Promise<void> {
    const { runtime } = this.#ticket.session.options;
    const hasJustBeenProposed = (): boolean => {
      const at = this.#barrier && proposedAt.get(this.#barrier);
      return at !== undefined && runtime.now() - at < proposalDelayMs;
    };
    do await sleep(runtime, proposalDelayMs * (1 + runtime.random()), { signal: over });
    while (hasJustBeenProposed());
  }

  /** @returns whether the decision is made */
  async #tryProposing(over: AbortSignal): Promise<boolean> {
    const proposal = this.#proposal;
    if (!proposal || !this.#barrier) return this.#result !== undefined;
    const { session } = this.#ticket;
    const { line } = this.#spot;
    over.throwIfAborted();
    session.assertAlive();
    session.options.runtime.probe('barrier.propose');
    proposedAt.set(this.#barrier, session.options.runtime.now());
    const reads: readonly Op[] = line.reads();
    try {
      const { header, responses, succeeded } = await session.store.txn(
        { if: [...this.#ticket.guards(), ...proposal.if], then: [proposal.then(), ...reads], else: reads },
        { timeoutMs: session.requestTimeoutMs, signal: over },
      );
      session.options.runtime.probe('barrier.proposed');
      return this.#look(line.stateOf(header.revision, kvsOf(responses.slice(succeeded ? 1 : 0))));
    } catch (error) {
      over.throwIfAborted();
      if (isConclaveError(error, 'UNAVAILABLE', 'OUTCOME_UNKNOWN')) return false;
      throw error;
    }
  }
}
