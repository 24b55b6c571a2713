// Starts the `StopSequence` of a callback when its long-running call is stopped, or when it loses its hold.
import { Cancellation, type Signal, untilAborted, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { checkTimeout, raceSignal } from '../../base/wait.js';
import { defaultDrainTimeoutMs, minCleanupMs, StopSequence, stopTimes } from '../session/stop-sequence.js';
import { enclosingCallbacks, giveUp, type Task } from '../session/tasks.js';
import type { ClientContext } from './client-context.js';
import { markCutOff } from './cut-off.js';

/** The options that decide how a long-running call stops. */
export interface DrainOptions {
  readonly signal?: AbortSignal | undefined;
  readonly drain?: boolean | undefined;
  readonly drainTimeoutMs?: number | undefined;
}

/** @throws TypeError, RangeError */
export function checkDrainOptions({ drain, drainTimeoutMs }: DrainOptions, what: string): void {
  if (drainTimeoutMs !== undefined) checkTimeout(drainTimeoutMs, 'drainTimeoutMs');
  if (drain !== undefined && typeof drain !== 'boolean')
    throw new TypeError(
      `${what}: drain must be true or false, got ${String(drain)}. To set a time limit, use drainTimeoutMs.`,
    );
}

/** The two stages in which the callbacks of a long-running call are stopped. */
export interface StopSignals {
  /** Aborts when the callback should start nothing new. It becomes `hold.stopping`. */
  readonly stopping: Signal;
  /** Aborts when the callback should abandon its work. It becomes `hold.signal`. */
  readonly ending: Signal;
  /** If true, `close` leaves it to `ending` to interrupt the callback. */
  readonly outlastsClose: boolean;
  /** The number of callbacks that have not returned. Their holds update it. */
  running: number;
}

/** Runs and stops the callbacks of one long-running call. */
export class CallbackDrain implements StopSignals {
  readonly stopping: AbortSignal;
  readonly ending: AbortSignal;
  readonly outlastsClose: boolean;
  running = 0;
  readonly #endingController = new AbortController();
  readonly #client: ClientContext;
  readonly #options: DrainOptions;

  /**
   * @param stopping aborts when the call stops, for any reason
   * @param callbacks `finite` callbacks return without being asked to, so a shutdown lets them finish unless
   *   the caller passed `drain: false`
   */
  constructor(
    client: ClientContext,
    stopping: AbortSignal,
    options: DrainOptions & { readonly callbacks: 'finite' | 'endless' },
  ) {
    this.stopping = stopping;
    this.ending = this.#endingController.signal;
    this.outlastsClose = options.drain === true;
    this.#client = client;
    this.#options = options;
    whenAborted(stopping, () => {
      const { drain = options.callbacks === 'finite' && client.isShutdown(stopping.reason) } = options;
      if (!drain) this.#interrupt();
    });
  }

  /** Runs one of the call's callbacks. See `ClientContext.runCallback`. */
  run<T>(start: (task: Task) => Promise<T>, title: string | undefined): Promise<T> {
    return this.#client.runCallback((task) => {
      task.signal = this.ending;
      task.isResumable = true;
      return start(task);
    }, title);
  }

  /**
   * Runs the rest of the sequence after `stopping` has aborted, until the callbacks have finished or the client
   * has closed. A shutdown has its own time limit, which replaces the default of the call.
   */
  async wait(finished: Promise<unknown>): Promise<void> {
    const client = this.#client;
    const { signal, drain } = this.#options;
    const defaultMs = client.isShutdown(this.stopping.reason) ? Infinity : defaultDrainTimeoutMs;
    const { drainTimeoutMs = defaultMs } = this.#options;
    const interrupt = (): void => this.#interrupt();
    const forgetClient = whenAborted(client.drained, interrupt);
    const forgetCaller = signal && !drain ? whenAborted(signal, interrupt) : undefined;
    const times = stopTimes[this.ending.aborted ? 'abort' : 'drain'](drainTimeoutMs);
    const sequence = new StopSequence(client.runtime, times);
    const needsNoCleanup = new Cancellation();
    whenAborted(sequence.aborted, () => {
      // Only releases are left, as in an outage, and they have had their time.
      if (times.finishMs !== undefined && this.running === 0) needsNoCleanup.abort(undefined);
      interrupt();
    });
    await sequence.race(raceSignal(finished, needsNoCleanup), client.closed).catch(() => {});
    forgetClient();
    forgetCaller?.();
    interrupt();
    // A shutdown or `close` that is already waiting for the callbacks keeps its own time limit.
    if (!sequence.givenUp.aborted || client.stopping.aborted) return;
    for (const task of client.tasks.abortedCallbacks())
      if (task.signal === this.ending) giveUpAfter(client, task, minCleanupMs - times.cleanupMs);
  }

  #interrupt(): void {
    this.#endingController.abort(this.stopping.reason);
  }
}

/**
 * Runs the callback of a call such as `run`, which its caller awaits. It is part of the enclosing callback, so it
 * is given up with that one, unless it starts later. See `ClientContext.runCallback`.
 */
export function runAwaited<T>(
  client: ClientContext,
  start: (task: Task) => Promise<T>,
  title: string,
): Promise<T> {
  const enclosing = enclosingCallbacks();
  const outer = enclosing.at(-1)?.givenUp;
  const running = client.runCallback((task) => {
    task.isAwaited = !enclosing.some(({ isResumable }) => isResumable);
    if (outer?.aborted === false) task.ended.whenAborted(outer.whenAborted(() => giveUp(task)));
    return start(task);
  }, title);
  running.catch(markCutOff); // the callback may throw the reason of `stopping`
  return running;
}

/** Gives up a callback that is still running `cleanupMs` after `signal` has reported the loss of its hold. */
export function giveUpAfterLoss(
  client: ClientContext,
  task: Task,
  { signal, cleanupMs = defaultDrainTimeoutMs }: { signal: Signal; cleanupMs?: number | undefined },
): void {
  task.signal ??= signal;
  whenAborted(signal, () => {
    if (isConclaveError(signal.reason, 'HOLD_LOST', 'SESSION_LOST', 'CONFLICT'))
      giveUpAfter(client, task, Math.max(cleanupMs, minCleanupMs));
  });
}

function giveUpAfter(client: ClientContext, task: Task, cleanupMs: number): void {
  if (cleanupMs <= 0) {
    giveUp(task);
    return;
  }
  const sequence = new StopSequence(client.runtime, stopTimes.abort(cleanupMs));
  whenAborted(sequence.givenUp, () => giveUp(task));
  void sequence.race(untilAborted(task.ended), client.closed).catch(() => {});
}

/** Checks whether a callback threw because it reacted to `stopping`, or because its client is closing. */
export function isCausedByDrain(error: unknown, stopping: Signal): boolean {
  if (!stopping.aborted) return false;
  const { reason } = stopping as { reason: unknown };
  const cause = error instanceof Error && error.name === 'AbortError' ? error.cause : undefined;
  // Each client stops with its own `ClosedError`, and a callback may watch the signal of any of them.
  return [error, cause].some((each) => each === reason || isConclaveError(each, 'CLOSED'));
}
