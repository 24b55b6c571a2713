import { inspect } from 'node:util';
import { checkNotTimestamp, checkNumber } from '../base/numbers.js';
import type { VirtualClock } from './virtual-clock.js';

/** A delay in milliseconds: either a constant, or a range from which each delay is drawn at random. */
export type Delay = number | readonly [low: number, high: number];

/** @throws RangeError if the delay is negative or not finite, or if `high` is less than `low` */
export function checkDelay(name: string, delay: Delay): void {
  if (typeof delay !== 'number' && !(Array.isArray(delay) && (delay.length as number) === 2))
    throw new TypeError(`${name} must be a number or a range [low, high], got ${inspect(delay)}`);
  const [low, high] = typeof delay === 'number' ? [delay, delay] : delay;
  checkMs(name, low);
  checkMs(name, high);
  if (high < low) throw new RangeError(`${name} must be a range from low to high, got ${low} to ${high}`);
}

/** @throws RangeError if `ms` is negative or not finite, because virtual time could never reach it */
export function checkMs(name: string, ms: number): void {
  checkNumber(ms, name);
  if (!(ms >= 0 && ms < Infinity)) throw new RangeError(`${name} must be finite and at least 0, got ${ms}`);
  checkNotTimestamp(ms, name);
}

/** The reason that a path is blocked. */
export type BlockReason = 'partition' | 'paused' | 'silent';

interface Packet {
  isDue: boolean;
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
  readonly #blockReasons = new Set<BlockReason>();
  #delayMs: () => number = () => 0;
  #waiting: Packet[] = [];
  #isClosed = false;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  get isBlocked(): boolean {
    return this.#blockReasons.size > 0;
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
    const packet: Packet = { isDue: travelMs === 0, deliver };
    this.#waiting.push(packet);
    if (packet.isDue) return;
    this.#clock.setTimer(travelMs, () => {
      packet.isDue = true;
      this.#flush();
    });
  }

  block(reason: BlockReason): void {
    this.#blockReasons.add(reason);
  }

  /** Removes a block. Buffered packets arrive in a later clock step, without any time passing. */
  unblock(reason: BlockReason): void {
    if (!this.#blockReasons.delete(reason) || this.isBlocked) return;
    this.#clock.soon(() => this.#flush());
  }

  /** Drops all packets in flight and all future packets. */
  close(): void {
    this.#isClosed = true;
    this.#waiting = [];
  }

  #flush(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.isBlocked || !next.isDue) return; // a delivery may block the path
      this.#waiting.shift();
      next.deliver();
    }
  }
}
