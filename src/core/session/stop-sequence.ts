/**
 * Every callback is stopped in four steps:
 *
 * 1. Ask it to stop. Its `stopping` aborts, and it may get time to finish.
 * 2. Abort it. Its `signal` aborts.
 * 3. Allow time for cleanup.
 * 4. Give up. That ends the waiting, also by a later `close`, but never a valid hold (tasks.ts).
 *
 * The trigger decides only the two times. Each step ends as soon as the callback returns.
 */
import { Cancellation, type Signal, whenAborted } from '../../base/cancellation.js';
import type { Clock, Timer } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';

export const defaultDrainTimeoutMs = 10_000;

/** How long a callback that is aborted at the end of a drain has to clean up. */
export const abortTimeoutMs = 5_000;

/**
 * The least time for cleanup that `close` allows after the abort by a call. With `drainTimeoutMs: 0`, it would
 * otherwise cut off a callback that stops promptly, and the successor would have to wait for the lease.
 */
export const minCleanupMs = 1_000;

export interface StopTimes {
  /** The time between steps 1 and 2. @default step 2 follows in the same tick */
  readonly finishMs?: number;
  /** The time between steps 2 and 4. */
  readonly cleanupMs: number;
}

/** The times of each trigger, given its `drainTimeoutMs`. */
export const stopTimes: Record<'shutdown' | 'drain' | 'abort', (drainTimeoutMs: number) => StopTimes> = {
  shutdown: (ms) => ({ finishMs: ms, cleanupMs: abortTimeoutMs }),
  /** A long-running call that lets its callbacks finish. */
  drain: (ms) => ({ finishMs: ms, cleanupMs: Math.min(ms, abortTimeoutMs) }),
  /** Everything else: `close`, a call that does not drain, a time limit, a cancel or a loss. */
  abort: (ms) => ({ cleanupMs: ms }),
};

/** Times one run of the steps. Call `end`, directly or through `race`, or its timer leaks. */
export class StopSequence {
  /** Aborts at step 2, with the trigger's reason. */
  readonly aborted: Cancellation = new Cancellation();
  /** Aborts at step 4, with the trigger's reason. */
  readonly givenUp: Cancellation = new Cancellation();
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #forgetTrigger: (() => void) | undefined;

  /** @param trigger starts the sequence when it aborts @default starts immediately */
  constructor(clock: Clock, times: StopTimes, trigger?: Signal) {
    this.#clock = clock;
    if (trigger) this.#forgetTrigger = whenAborted(trigger, () => this.#start(times, trigger.reason));
    else this.#start(times, undefined);
  }

  /** Settles like `running`, or rejects with the trigger's reason at step 4, or with the reason of `signal`. */
  async race<T>(running: Promise<T>, signal?: Signal): Promise<T> {
    try {
      // In this order, because `signal` may outlive a callback that hangs, and must not refer to it after step 4.
      return await raceSignal(raceSignal(running, this.givenUp), signal);
    } finally {
      this.end();
    }
  }

  /** Skips the remaining steps. Idempotent. */
  end(): void {
    this.#forgetTrigger?.();
    this.#timer?.cancel();
  }

  #start({ finishMs, cleanupMs }: StopTimes, reason: unknown): void {
    const abort = (): void => {
      this.#after(cleanupMs, () => this.givenUp.abort(reason)); // first, because a listener may call `end`
      this.aborted.abort(reason);
    };
    if (finishMs === undefined) abort();
    else this.#after(finishMs, abort);
  }

  #after(delayMs: number, step: () => void): void {
    if (delayMs !== Infinity) this.#timer = this.#clock.setTimer(delayMs, step, { isLimit: true });
  }
}
