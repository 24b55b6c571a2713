import type { VirtualClock } from './virtual-clock.js';

/** A delay in milliseconds: either a constant, or a range from which each delay is drawn at random. */
export type Delay = number | readonly [low: number, high: number];

/** @throws RangeError if the delay is negative or not finite, or if `high` is less than `low` */
export function checkDelay(name: string, delay: Delay): void {
  const [low, high] = typeof delay === 'number' ? [delay, delay] : delay;
  checkMs(name, low);
  checkMs(name, high);
  if (high < low) throw new RangeError(`${name} must be a range from low to high, got ${low} to ${high}`);
}

/** @throws RangeError if `ms` is negative or not finite, because virtual time could never reach it */
export function checkMs(name: string, ms: number): void {
  if (!(ms >= 0 && ms < Infinity)) throw new RangeError(`${name} must be finite and at least 0, got ${ms}`);
}

/** The reason that a path is blocked. */
export type Obstacle = 'partition' | 'paused' | 'silent';

interface Parcel {
  hasTravelled: boolean;
  readonly deliver: () => void;
}

/**
 * One direction of a connection. Like TCP, it preserves order and does not drop data. Packets sent while the
 * path is blocked are buffered, and arrive when the last block is removed.
 *
 * If the path has no delay and is not blocked, `send` delivers the packet synchronously.
 */
export class Path {
  readonly #clock: VirtualClock;
  readonly #obstacles = new Set<Obstacle>();
  #delayMs: () => number = () => 0;
  #waiting: Parcel[] = [];
  #isClosed = false;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  get isBlocked(): boolean {
    return this.#obstacles.size > 0;
  }

  /** The number of packets that have not arrived. */
  get inFlight(): number {
    return this.#waiting.length;
  }

  /** Sets the latency of future packets. */
  setDelay(delayMs: () => number): void {
    this.#delayMs = delayMs;
  }

  /** @param extraMs an additional delay for this packet. Later packets do not overtake it */
  send(deliver: () => void, extraMs = 0): void {
    if (this.#isClosed) return;
    const travelMs = this.#delayMs() + extraMs;
    if (travelMs === 0 && this.#waiting.length === 0 && !this.isBlocked) return deliver();
    const parcel: Parcel = { hasTravelled: travelMs === 0, deliver };
    this.#waiting.push(parcel);
    if (parcel.hasTravelled) return;
    this.#clock.setTimer(travelMs, () => {
      parcel.hasTravelled = true;
      this.#flush();
    });
  }

  block(obstacle: Obstacle): void {
    this.#obstacles.add(obstacle);
  }

  /** Removes a block. Buffered packets arrive in a later clock step, without any time passing. */
  unblock(obstacle: Obstacle): void {
    if (!this.#obstacles.delete(obstacle) || this.isBlocked) return;
    this.#clock.soon(() => this.#flush());
  }

  /** Drops all packets in flight and all future packets. */
  close(): void {
    this.#isClosed = true;
    this.#waiting = [];
  }

  #flush(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.isBlocked || !next.hasTravelled) return; // a delivery may block the path
      this.#waiting.shift();
      next.deliver();
    }
  }
}
