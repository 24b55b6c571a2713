import { type Runtime, systemRuntime } from '../../../../src/base/runtime.js';

/**
 * The clocks of a client. They run at a configurable rate, the wall clock can jump, and pending timers are
 * counted.
 */
export class Clock {
  readonly #rate: number;
  readonly #startedAt = systemRuntime.now();
  readonly #startedAtWall = systemRuntime.wallNow();
  #aheadMs = 0;
  #timers = 0;

  constructor(rate: number) {
    this.#rate = rate;
  }

  /** The number of timers that have neither fired nor been canceled. */
  get timers(): number {
    return this.#timers;
  }

  /** Sets the offset of the wall clock. Pass 0 to reset it. */
  jump(aheadMs: number): void {
    this.#aheadMs = aheadMs;
  }

  runtime(probe: Runtime['probe'] = () => {}): Runtime {
    const passed = (): number => (systemRuntime.now() - this.#startedAt) * this.#rate;
    return {
      ...systemRuntime,
      now: () => this.#startedAt + passed(),
      wallNow: () => Math.floor(this.#startedAtWall + passed() + this.#aheadMs),
      setTimer: (ms, callback, options) => {
        let isDone = false;
        const over = (): void => {
          if (!isDone) this.#timers--;
          isDone = true;
        };
        this.#timers++;
        const fire = (): void => {
          over();
          callback();
        };
        const timer = systemRuntime.setTimer(ms / this.#rate, fire, options);
        const cancel = (): void => {
          over();
          timer.cancel();
        };
        return { cancel };
      },
      probe,
    };
  }
}
