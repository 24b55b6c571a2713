// round/round.ts opens with this barrier's transactions, lease and watch.
import { boundMethod } from '../base/bound-method.js';
import { Cancellation, untilAborted } from '../base/cancellation.js';
import type { NameOrPath } from '../base/keys.js';
import type { Link } from '../base/linked-list.js';
import { serializable } from '../base/serializable.js';
import { Wait, type WaitOptions } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { giveUpAfterLoss, runAwaited } from '../core/context/drain.js';
import type { Dependent } from '../core/session/session-monitor.js';
import { enclosingCallbacks, reprieve, type Task } from '../core/session/tasks.js';
import type { ArrivalOptions, BarrierOptions } from './round/options.js';
import { type BarrierProgress, observeProgress } from './round/progress.js';
import {
  type Barrier,
  defineBarrier,
  joinRound,
  leaveAndBreak,
  leaveTogether,
  type TrippedParty,
} from './round/round.js';

/**
 * A barrier that `parties` processes or tasks enter together and leave together. No party enters until all
 * have arrived, and no party finishes until all have left. One such set of parties is a round, and the round
 * trips when its last party arrives.
 *
 * Guarantees:
 * - No party enters until all parties of the round were waiting at the same etcd revision.
 * - A round never counts a rejected call together with a later call of the same client, or two calls with the
 *   same `id`. Without an `id`, a process that restarts within its session TTL can be counted twice.
 * - The outcome of a round is written once, so it is the same for all its parties, including those that learn
 *   of it late.
 * - `leave` resolves when all parties of the round have left. It rejects with `BrokenBarrierError` if a party
 *   died inside or stopped waiting before all had left, even if no party saw it happen, or if the function
 *   that a party passed to `run` threw.
 * - If a party dies while waiting to enter and another party detects that, all parties of the round get
 *   `BrokenBarrierError`. A party that gives up (timeout, signal or close) does not break the round, and
 *   another party can take its place. The next round is unaffected.
 * - Parties beyond the expected number, and parties that arrive while those of the previous round are still
 *   inside, get a `ConflictError` immediately.
 *
 * One process can contain several parties. If no party detects a death before the round trips, because all of
 * them were disconnected at the time, the round does not break and waits for one more party.
 */
export class DoubleBarrier {
  readonly #barrier: Barrier;

  /**
   * @internal Performs no I/O.
   * @throws TypeError, RangeError for an invalid name or number of parties
   */
  constructor(client: ClientContext, place: NameOrPath, options: BarrierOptions) {
    this.#barrier = defineBarrier(client, place, { kind: 'double barrier', options });
  }

  /**
   * Waits until all parties have arrived, then enters. Costs one round trip and a watch, or two round trips
   * and no watch for the last party.
   *
   * A party that gives up (timeout, signal or close) withdraws and is not counted. If the round trips before
   * the withdrawal reaches etcd, the call still resolves; during `close`, the entry's signal is then already
   * aborted. If etcd does not respond to the withdrawal within one request timeout, the call rejects with the
   * original error. If the round did trip in that case, the other parties see this party as dead.
   *
   * Leaving reports this party as done, even if `await using` does it after an error. Use
   * `run` to break the round if the work fails.
   *
   * @example
   * await using entry = await doubleBarrier.enter({ timeoutMs: 60_000 });
   * await exportCatalog({ signal: entry.signal });
   * await entry.leave();
   * @throws BrokenBarrierError if a party died; ConflictError if all parties have already arrived, if the
   *   previous round is still inside, if other parties specify a different number of parties, or if another
   *   call arrives with the same `id`
   * @throws WaitTimeoutError; the signal's reason; SessionLostError; ClosedError; AuthError; TypeError,
   *   RangeError for invalid options, before any request is sent
   */
  async enter(options: ArrivalOptions = {}): Promise<BarrierEntry> {
    return joinRound(this.#barrier, options, (party) => new BarrierEntry(this.#barrier, party));
  }

  /**
   * Enters, runs `work`, leaves, and waits for the other parties to leave. If `work` throws, all parties
   * still wait until none is inside. This call then rejects with that error, and the others with
   * `BrokenBarrierError`.
   *
   * Always waits for `work` to finish. `timeoutMs` limits only the wait to enter. `signal` also aborts the
   * wait for the others to leave, but it ends only those two waits: it does not stop `work` or abort
   * `entry.signal`. To cancel `work` with it, use `AbortSignal.any([signal, entry.signal])` inside `work`.
   *
   * @example
   * await doubleBarrier.run(({ signal }) => exportCatalog({ signal }));
   * @throws any error of `enter`; the error thrown by `work`; otherwise any error of `leave`
   */
  async run<T>(work: (entry: BarrierEntry) => T | Promise<T>, options: ArrivalOptions = {}): Promise<T> {
    if (typeof work !== 'function') throw new TypeError('run requires a function');
    const { client } = this.#barrier;
    // Start the callback in the same turn in which the party enters, so that `close` knows about it.
    const { running } = await joinRound(this.#barrier, options, (party) => ({
      running: runAwaited(
        client,
        (task) => new BarrierEntry(this.#barrier, party).during(task, work, options.signal),
        this.#barrier.keys.title,
      ),
    }));
    return running;
  }

  /**
   * Yields the current number of arrived parties, and then its changes in order. The count restarts at 0
   * when all parties are inside or the round breaks. Never yields the same number twice in a row.
   *
   * @throws the signal's reason; ClosedError; AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<BarrierProgress, void, undefined> {
    yield* observeProgress(this.#barrier, options);
  }
}

/** A handle for a party that is inside a double barrier with the other parties of its round. */
export class BarrierEntry implements AsyncDisposable {
  static {
    serializable(this.prototype);
  }

  /** An own property, so that a spread copies it, with a getter, so that it is created on first use. */
  static readonly #signalProperty: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: BarrierEntry): AbortSignal {
      return this.#stopped.signal;
    },
  };

  /** The key of this party's ticket. */
  readonly key: string;
  /**
   * The round number, which is an etcd revision. It is the same for all parties of the round, and greater
   * than in every earlier round.
   */
  readonly round: bigint;
  /** The zero-based position of this party in arrival order. */
  readonly index: number;
  /**
   * Aborts when this party has lost, or may have lost, its place in the barrier. The reason is
   * `SessionLostError`, or `ConflictError` if another client deleted the ticket. Also aborts with
   * `ClosedError` when the Conclave is closing, and is already aborted if the round tripped just before that.
   * Leaving does not abort it.
   */
  declare readonly signal: AbortSignal;

  readonly #barrier: Barrier;
  readonly #party: TrippedParty;
  readonly #stopped = new Cancellation();
  readonly #dependent: Link<Dependent>;
  readonly #owners = enclosingCallbacks();
  /** Aborts when `leave` is called. */
  readonly #left = new Cancellation();
  #leaving: Promise<void> | undefined;

  /** @internal Entries are created by the barrier. */
  constructor(barrier: Barrier, party: TrippedParty) {
    const { ticket, result } = party;
    this.#barrier = barrier;
    this.#party = party;
    this.key = ticket.key;
    this.round = result.round;
    this.index = result.index;
    Object.defineProperty(this, 'signal', BarrierEntry.#signalProperty);
    // Not enumerable, because `structuredClone` rejects functions.
    Object.defineProperty(this, 'leave', {
      value: boundMethod(this, 'leave'),
      writable: true,
      configurable: true,
    });
    this.#dependent = ticket.session.remember({
      key: ticket.key,
      createRevision: ticket.createRevision,
      owners: () => this.#owners,
      stop: (reason) => this.#stop(reason),
      sessionLost: (error) => this.#stopped.abort(error),
      keyGone: () => this.#stopped.abort(ticket.messages.goneError(ticket.key)),
      note: undefined,
    });
    // The round tripped just before `close`, which may have stopped the session's dependents already.
    const closeReason: unknown = barrier.client.closing.reason;
    if (closeReason instanceof Error) ticket.session.stopDependent(this.#dependent.value, closeReason);
  }

  /**
   * Leaves the barrier and waits until all other parties have left. Costs one round trip and a watch, or two
   * round trips and no watch for the last party. Idempotent: only the options of the first call apply.
   *
   * The party has left whether the call resolves or rejects. A party that stops waiting (timeout, signal or
   * close) first checks with etcd whether all parties have left. If they have, the call still resolves.
   * Otherwise it rejects, and the other parties get `BrokenBarrierError`. If etcd does not complete that
   * check within one request timeout, the call rejects, and the other parties may get either result.
   *
   * @throws BrokenBarrierError if another party died inside the barrier, threw in `run`, or stopped waiting for
   *   the others to leave
   * @throws SessionLostError if the session was already lost; ConflictError if another client deleted the
   *   ticket; WaitTimeoutError; the signal's reason; ClosedError; AuthError
   * @throws ResourceExhaustedError if etcd is already over quota; the other parties then see this party as dead
   * @throws TypeError, RangeError for invalid options, before any request is sent; the party is then still
   *   inside
   */
  async leave(options: WaitOptions = {}): Promise<void> {
    return this.#leaveOnce(leaveTogether, options);
  }

  /** Leaves like `leave`, but never rejects, so it cannot mask an error thrown in the `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave().catch(() => {});
  }

  /**
   * @internal Runs `work` inside the barrier, then leaves.
   * @param signal aborts the wait for the other parties
   */
  async during<T>(
    task: Task,
    work: (entry: BarrierEntry) => T | Promise<T>,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    giveUpAfterLoss(this.#barrier.client, task, { signal: this.#stopped });
    let result: T;
    try {
      result = await work(this);
    } catch (error) {
      await this.#leaveOnce(leaveAndBreak, { signal }).catch(() => {}); // Report the callback's error instead.
      throw error;
    }
    await this.leave({ signal });
    return result;
  }

  #leaveOnce(leave: typeof leaveTogether, options: WaitOptions): Promise<void> {
    if (!this.#leaving) {
      const wait = this.#startWait(options);
      this.#left.abort(undefined);
      this.#party.ticket.session.forget(this.#dependent);
      this.#leaving = leave(this.#barrier, this.#party, wait).finally(() => wait.end());
    }
    return this.#leaving;
  }

  /** @throws TypeError, RangeError */
  #startWait(options: WaitOptions): Wait {
    const { keys, client } = this.#barrier;
    const { runtime, store, closing } = client;
    const { signal } = options;
    // If the signal has already aborted, the party still leaves, but does not wait for the others.
    const hasAborted = signal?.aborted === true;
    const waitOptions = hasAborted ? { ...options, signal: undefined } : options;
    const wait = Wait.start(runtime, waitOptions, `${keys.title}: leave`, store.timeoutMs);
    if (hasAborted) wait.abortOn(signal);
    wait.abortOn(closing);
    return wait;
  }

  async #stop(reason: Error): Promise<void> {
    if (!this.#stopped.aborted) reprieve(this.#owners);
    this.#stopped.abort(reason);
    await Promise.race([this.#barrier.client.tasks.untilUnused(this.#owners), untilAborted(this.#left)]);
    await this[Symbol.asyncDispose]();
  }
}
