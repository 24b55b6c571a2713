import type { VirtualClock } from './virtual-clock.js';

/**
 * Simulates the time that a member needs to catch up a watch. The member reads everything written since the
 * start revision, regardless of the watched range, and applies nothing until it is done.
 */
export class WatchCatchUp {
  #msPerRevision = 0;
  readonly #clock: VirtualClock;
  readonly #endsAt = new Map<string, number>();

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  /** Sets the cost of future catch-ups, and completes any that are in progress. */
  set msPerRevision(ms: number) {
    this.#msPerRevision = ms;
    this.#endsAt.clear();
  }

  /** Starts a catch-up on a member. It overlaps with any catch-up already in progress there. */
  start(endpoint: string, revisions: number): void {
    const endsAt = this.#clock.now() + this.#msPerRevision * revisions;
    this.#endsAt.set(endpoint, Math.max(endsAt, this.#endsAt.get(endpoint) ?? 0));
  }

  leftMs(endpoint: string): number {
    return Math.max(0, (this.#endsAt.get(endpoint) ?? 0) - this.#clock.now());
  }
}
