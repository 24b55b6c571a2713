import type { Clock, Timer } from './runtime.js';

/** A call with a timeout. */
export interface BacklogCall {
  /** Called at the timeout. The call must start no further write, and rejects unless one is in flight. */
  onTimeout(): void;
  /** Called if the call is still pending after a grace period. It rejects with an unknown outcome. */
  onGraceElapsed?(): void;
  /** See `Backlog.runCallback`. @default false */
  readonly waitsForCallbacks?: boolean | undefined;
}

/** The progress of a queue in which the calls of many backlogs wait. It advances all of them. */
interface SharedProgress {
  /** The time of the latest progress, as a value of `Clock.now()`. */
  readonly advancedAt: number;
}

/** How long a call that has timed out waits for the outcome of its write: one ordinary request timeout. */
const graceMs = 5_000;
/** A stall of the event loop uses up at most one step, so timeouts still expire in a CPU-bound process. */
const stepsPerTimeout = 5;

/**
 * Times out calls that wait for each other, such as the writes to one key. A call's timeout counts from the
 * call, and restarts whenever the backlog advances. In an outage, every call therefore fails after one timeout,
 * while a backlog that etcd is working through can be of any length.
 *
 * The backlog keeps its own time, which stops while its timer is overdue. Nothing is sent while the event loop
 * is blocked, so one stall would otherwise fail every pending call.
 */
export class Backlog {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #shared: SharedProgress;
  /** The calls that have not timed out, oldest first. */
  readonly #calledAt = new Map<BacklogCall, number>();
  /** The calls in their grace period, oldest first. */
  readonly #timedOutAt = new Map<BacklogCall, number>();
  /** Runs while there are calls. It ends at `time`, when the clock shows `clockTime`. */
  #step: { readonly timer: Timer; readonly time: number; readonly clockTime: number } | undefined;
  #advancedAt = 0;
  #callbacks = 0;

  constructor(clock: Clock, timeoutMs: number, shared: SharedProgress = { advancedAt: -Infinity }) {
    this.#clock = clock;
    this.#shared = shared;
    this.#timeoutMs = timeoutMs;
  }

  /** Starts the timeout of a call. @returns an idempotent function to call when the call settles */
  add(call: BacklogCall): () => void {
    if (this.#timeoutMs === Infinity) return () => {};
    this.#calledAt.set(call, this.#now());
    if (!this.#step) this.#startStep(0, Infinity);
    return () => this.#remove(call);
  }

  /** Restarts all timeouts, because etcd has served a call or a step of one. */
  advance(): void {
    this.#advancedAt = this.#now();
  }

  /** Returns the time until a call times out, unless the backlog advances first. */
  remainingMs(call: BacklogCall): number {
    return this.#deadlineOf(this.#calledAt.get(call) ?? 0) - this.#now();
  }

  /** Awaits application code, such as a schema. Calls with `waitsForCallbacks` cannot time out until it ends. */
  async runCallback<T>(callback: () => Promise<T>): Promise<T> {
    this.#callbacks++;
    try {
      return await callback();
    } finally {
      this.#callbacks--;
      this.advance();
    }
  }

  #remove(call: BacklogCall): void {
    this.#calledAt.delete(call);
    this.#timedOutAt.delete(call);
    if (this.#calledAt.size + this.#timedOutAt.size > 0) return;
    this.#step?.timer.cancel();
    this.#step = undefined;
    this.#advancedAt = 0;
  }

  #now(): number {
    return this.#timeAt(this.#clock.now());
  }

  #timeAt(clockTime: number): number {
    return this.#step ? this.#step.time - Math.max(0, this.#step.clockTime - clockTime) : 0;
  }

  #deadlineOf(calledAt: number): number {
    // The time is kept, because after a later stall, the same progress would convert to an earlier time.
    this.#advancedAt = Math.max(this.#advancedAt, this.#timeAt(this.#shared.advancedAt));
    return Math.max(calledAt, this.#advancedAt) + this.#timeoutMs;
  }

  #startStep(now: number, deadline: number): void {
    const time = Math.min(deadline, now + this.#timeoutMs / stepsPerTimeout);
    const timer = this.#clock.setTimer(time - now, () => this.#expire(time), { isLimit: true });
    this.#step = { timer, time, clockTime: this.#clock.now() + time - now };
  }

  #expire(now: number): void {
    const step = this.#step;
    const deadline = Math.min(this.#timeOut(now), this.#endGrace(now));
    if (this.#step === step) this.#startStep(now, deadline); // unless the last call has just settled
  }

  /** @returns the time of the next timeout */
  #timeOut(now: number): number {
    for (const [call, calledAt] of this.#calledAt) {
      const deadline = this.#deadlineOf(calledAt);
      if (deadline > now) return deadline;
      if (call.waitsForCallbacks && this.#callbacks > 0) continue;
      this.#calledAt.delete(call);
      this.#timedOutAt.set(call, now);
      call.onTimeout();
    }
    return Infinity;
  }

  /** @returns the end of the next grace period */
  #endGrace(now: number): number {
    for (const [call, timedOutAt] of this.#timedOutAt) {
      if (timedOutAt + graceMs > now) return timedOutAt + graceMs;
      this.#remove(call);
      call.onGraceElapsed?.();
    }
    return Infinity;
  }
}
