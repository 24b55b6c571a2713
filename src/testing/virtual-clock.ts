import { detached } from '../base/callback-context.js';
import type { Timer } from '../base/runtime.js';
import { TimerQueue } from './timer-queue.js';

/** A function that runs everything that can run without time passing. */
export type Drain = () => Promise<void>;

/** Captured at import, because a test may replace the global with a fake later. */
const realSetImmediate = setImmediate;

/**
 * Waits until no microtasks are left. The real event loop runs a `setImmediate` callback only after the
 * microtask queue is empty.
 */
const drainMicrotasks: Drain = () => new Promise((resolve) => realSetImmediate(resolve));

/**
 * Delays are rounded up to whole ticks. Without rounding, code that waits for a point in time would
 * repeatedly set timers for a floating-point remainder (1e-13 ms) too small to move the clock. The number of
 * ticks is a power of two, so that sums of delays are exact.
 */
const ticksPerMs = 1_024;

/**
 * The maximum number of timers that may fire at the same virtual time. Beyond that, the clock assumes an
 * infinite timer loop and throws.
 */
const maxTimersPerInstant = 100_000;

/**
 * A clock that advances only when instructed.
 *
 * Guarantees: timers fire in order of due time, and timers with the same due time fire in the order in which
 * they were set. All microtasks run between any two timers. The same calls always produce the same order.
 */
export class VirtualClock {
  readonly #queue = new TimerQueue();
  readonly #drain: Drain;
  #now = 0;
  /**
   * The tail of the queue of calls that advance time. Each new call waits for this promise, so the calls run
   * sequentially.
   */
  #lastAdvance: Promise<unknown> = Promise.resolve();
  #isFlushScheduled = false;

  /** @param drain waits until no microtasks are left. @default one turn of the real event loop */
  constructor(drain: Drain = drainMicrotasks) {
    this.#drain = drain;
  }

  /** Returns the milliseconds since the clock was created. */
  now(): number {
    return this.#now;
  }

  /** The due time of the next timer, or undefined if there is none. */
  get nextAt(): number | undefined {
    return this.#queue.first?.at;
  }

  /**
   * @param delayMs the delay. With 0 or less, the timer fires at the current time, but never synchronously
   */
  setTimer(delayMs: number, callback: () => void): Timer {
    const ticks = Math.ceil(Math.max(0, delayMs) * ticksPerMs);
    const entry = this.#queue.add(this.#now + ticks / ticksPerMs, callback);
    return { cancel: () => this.#queue.remove(entry) };
  }

  /**
   * Runs `callback` at the current time, after the timers that are already due. The clock does not need to be
   * advanced.
   */
  soon(callback: () => void): void {
    this.setTimer(0, callback);
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    void this.#runSerialized(async () => {
      this.#isFlushScheduled = false;
      await this.#advanceTo(this.#now);
    });
  }

  /**
   * Advances the clock by `ms`. Fires each timer at its due time and runs the resulting microtasks.
   *
   * @throws RangeError if `ms` is negative or not finite; any error thrown by a timer callback
   */
  advance(ms: number): Promise<void> {
    if (!Number.isFinite(ms) || ms < 0)
      throw new RangeError(`cannot advance time by ${ms} ms: the value must be finite and at least 0`);
    return this.#runSerialized(() => this.#advanceTo(this.#now + ms));
  }

  /** Runs everything that is due at the current time. */
  settle(): Promise<void> {
    return this.advance(0);
  }

  /** Advances to the next timer if it is due by `limit`. Resolves to whether there was such a timer. */
  step(limit: number): Promise<boolean> {
    return this.#runSerialized(async () => {
      await this.#drain();
      const { nextAt } = this;
      if (nextAt === undefined || nextAt > limit) return false;
      await this.#advanceTo(nextAt);
      return true;
    });
  }

  #runSerialized<T>(work: () => Promise<T>): Promise<T> {
    const done = detached(() => this.#lastAdvance.then(work));
    this.#lastAdvance = done.catch(() => {}); // the caller gets the error
    return done;
  }

  async #advanceTo(end: number): Promise<void> {
    await this.#drain();
    for (let steps = 0, timer = this.#queue.takeDue(end); timer; timer = this.#queue.takeDue(end)) {
      steps = timer.at > this.#now ? 0 : steps + 1;
      if (steps > maxTimersPerInstant)
        throw new Error(
          `infinite timer loop at ${this.#now} ms: timers keep setting new timers without any time passing`,
        );
      this.#now = Math.max(this.#now, timer.at);
      timer.callback();
      await this.#drain();
    }
    this.#now = Math.max(this.#now, end);
  }
}
