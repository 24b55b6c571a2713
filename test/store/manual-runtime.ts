import type { Runtime, Timer } from '../../src/base/runtime.js';

interface Alarm {
  readonly at: number;
  readonly fire: () => void;
}

/** Resolves after one turn of the event loop, when all pending microtasks have run. */
export const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A Runtime whose clocks and randomness the test controls. */
export class ManualRuntime implements Runtime {
  /** The value that `random` returns: 0 for no backoff, close to 1 for the longest backoff. */
  randomValue = 0;
  /** How far the wall clock is ahead of the monotonic clock. */
  wallOffsetMs = 1_000_000;
  #now = 0;
  #nextId = 1_000n;
  readonly #alarms = new Set<Alarm>();

  get pendingTimers(): number {
    return this.#alarms.size;
  }

  now(): number {
    return this.#now;
  }

  wallNow(): number {
    return this.#now + this.wallOffsetMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    if (!(delayMs >= 0)) throw new Error(`a timer of ${delayMs} ms`);
    const alarm = { at: this.#now + delayMs, fire: callback };
    this.#alarms.add(alarm);
    return { cancel: () => this.#alarms.delete(alarm) };
  }

  random(): number {
    return this.randomValue;
  }

  id(): bigint {
    return this.#nextId++;
  }

  probe(): void {}

  /**
   * Advances the clock. Each timer fires at its due time, and its effects run before the next timer fires.
   */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    await settled();
    for (let alarm = this.#nextUntil(end); alarm !== undefined; alarm = this.#nextUntil(end)) {
      this.#now = Math.max(this.#now, alarm.at);
      this.#alarms.delete(alarm);
      alarm.fire();
      await settled();
    }
    this.#now = end;
  }

  /**
   * Simulates a process pause. The clock advances, and timers that become due fire late, in the next
   * `advance`.
   */
  stall(ms: number): void {
    this.#now += ms;
  }

  #nextUntil(end: number): Alarm | undefined {
    let next: Alarm | undefined;
    for (const alarm of this.#alarms) if (alarm.at <= end && (!next || alarm.at < next.at)) next = alarm;
    return next;
  }
}
