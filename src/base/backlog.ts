import type { Clock, Timer } from './runtime.js';

/** A call with a timeout. */
export interface BacklogCall {
  /** Called at the timeout. The call must start no further write, and rejects unless one is in flight. */
  onTimeout(): void;
  /** Called if the call is still pending after a grace period. It rejects with an unknown outcome. */
  onGraceElapsed(): void;
  /** See `Backlog.runCallback`. @default false */
  readonly waitsForCallbacks?: boolean | undefined;
}

/** The pending calls of one tick, which share a timer. */
interface Cohort {
  readonly calls: Set<BacklogCall>;
  timer?: Timer | undefined;
}

/** How long a call that has timed out waits for the outcome of its write: one ordinary request timeout. */
const graceMs = 5_000;

/**
 * Times out calls that wait for each other, such as the writes to one key. A call's timeout counts from the
 * call, and restarts whenever the backlog advances. In an outage, every call therefore fails after one timeout,
 * while a backlog that etcd is working through can be of any length.
 */
export class Backlog {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  /** The calls that are older than the timeout, each with the timer of its grace period once it has timed out. */
  readonly #overdue = new Map<BacklogCall, Timer | undefined>();
  #thisTick: Cohort | undefined;
  /** Runs for one timeout after the latest advance, which saves restarting the timer of every call. */
  #advancing: Timer | undefined;
  #calls = 0;
  #callbacks = 0;

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Starts the timeout of a call. @returns an idempotent function to call when the call settles */
  add(call: BacklogCall): () => void {
    const cohort = (this.#thisTick ??= this.#startCohort());
    cohort.calls.add(call);
    this.#calls++;
    return () => {
      if (!cohort.calls.delete(call)) return;
      if (cohort.calls.size === 0) cohort.timer?.cancel();
      this.#overdue.get(call)?.cancel();
      this.#overdue.delete(call);
      if (--this.#calls === 0) this.advance(); // leaves no timer
    };
  }

  /** Restarts all timeouts, because etcd has served a call or a step of one. */
  advance(): void {
    this.#advancing?.cancel();
    this.#advancing = this.#calls > 0 ? this.#after(this.#timeoutMs, () => this.#onStalled()) : undefined;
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

  /** The timer starts after the tick, because nothing is sent while a long loop is still making calls. */
  #startCohort(): Cohort {
    const cohort: Cohort = { calls: new Set() };
    void Promise.resolve().then(() => {
      this.#thisTick = undefined;
      if (cohort.calls.size > 0)
        cohort.timer = this.#after(this.#timeoutMs, () => this.#expire(cohort.calls));
    });
    return cohort;
  }

  #onStalled(): void {
    this.#advancing = undefined;
    this.#expire(this.#overdue.keys());
  }

  #expire(calls: Iterable<BacklogCall>): void {
    for (const call of calls) {
      if (this.#overdue.get(call)) continue;
      const mayWait = this.#advancing !== undefined || (call.waitsForCallbacks && this.#callbacks > 0);
      this.#overdue.set(call, mayWait ? undefined : this.#after(graceMs, () => call.onGraceElapsed()));
      if (!mayWait) call.onTimeout();
    }
  }

  #after(ms: number, onDue: () => void): Timer | undefined {
    return ms === Infinity ? undefined : this.#clock.setTimer(ms, onDue, { isLimit: true });
  }
}
