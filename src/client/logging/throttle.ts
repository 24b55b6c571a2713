import type { Clock } from '../../base/runtime.js';

const windowMs = 60_000;

/** Limits how often something happens per minute, and counts what it suppresses. */
export class Throttle {
  readonly #clock: Clock;
  readonly #perMinute: number;
  #startedAt = -Infinity;
  #admitted = 0;
  #suppressed = 0;

  constructor(clock: Clock, perMinute: number) {
    this.#clock = clock;
    this.#perMinute = perMinute;
  }

  /** @returns how many calls were suppressed since the last admitted call, or undefined to suppress this one */
  admit(): number | undefined {
    const now = this.#clock.now();
    if (now - this.#startedAt >= windowMs) {
      this.#startedAt = now;
      this.#admitted = 0;
    }
    if (this.#admitted >= this.#perMinute) {
      this.#suppressed++;
      return undefined;
    }
    const suppressed = this.#suppressed;
    this.#admitted++;
    this.#suppressed = 0;
    return suppressed;
  }
}
