import { checkNumber } from '../base/numbers.js';
import type { Probe } from '../base/probes.js';
import type { Runtime, Timer, TimerOptions } from '../base/runtime.js';
import type { Random } from './random.js';
import type { VirtualClock } from './virtual-clock.js';

export interface PeerRuntimeOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  /** The zero-based index that distinguishes the peers of a world. */
  readonly index: number;
  /** The upper 31 bits of every id, which distinguish one world from another. */
  readonly idBase: number;
  /**
   * The speed of this peer's clocks relative to the cluster's clock.
   *
   * @default 1
   */
  readonly clockRate?: number | undefined;
  readonly onProbe: (name: Probe) => void;
  /**
   * Whether to record where each timer was set.
   *
   * @default false
   */
  readonly isTraced?: boolean;
  /**
   * The shortest delay of a timer that only checks for faults.
   *
   * @default 0
   * @internal
   */
  readonly minFaultCheckMs?: number | undefined;
}

/** A timer that has not fired yet. */
export interface PendingTimer {
  /** The due time on the peer's own clock. */
  readonly dueAt: number;
  /** An error whose stack shows where the timer was set. */
  readonly origin: Error | undefined;
}

interface LiveTimer extends PendingTimer {
  readonly callback: () => void;
  armed: Timer | undefined;
}

/**
 * The state of a simulated process:
 * - `paused`: the process is stopped while time continues, as with SIGSTOP, a blocked event loop or a long
 *   garbage collection.
 * - `suspended`: the whole machine is asleep. The monotonic clock stops too, as on Linux, but the wall clock
 *   keeps running.
 * - `crashed`: the process never runs again.
 */
export type Activity = 'running' | 'paused' | 'suspended' | 'crashed';

/** November 14, 2023, an arbitrary fixed date. */
export const wallStart = 1_700_000_000_000;

/** The Runtime of one simulated process, driven by the world's clock. */
export class PeerRuntime implements Runtime {
  readonly #options: PeerRuntimeOptions;
  readonly #timers = new Set<LiveTimer>();
  readonly #rate: number;
  #activity: Activity = 'running';
  /** The virtual time that the monotonic clock missed while suspended. */
  #sleptMs = 0;
  #suspendedAt = 0;
  #jumpedMs = 0;
  #lastId = 0;

  constructor(options: PeerRuntimeOptions) {
    const { clockRate = 1 } = options;
    if (!(checkNumber(clockRate, 'clockRate') > 0 && clockRate < Infinity))
      throw new RangeError(`clockRate must be finite and greater than 0, got ${clockRate}`);
    this.#options = options;
    this.#rate = clockRate;
  }

  get activity(): Activity {
    return this.#activity;
  }

  /**
   * The pending timers, ordered by due time.
   *
   * @internal
   */
  get pendingTimers(): readonly PendingTimer[] {
    return [...this.#timers].sort((a, b) => a.dueAt - b.dueAt);
  }

  now(): number {
    const worldNow = this.#activity === 'suspended' ? this.#suspendedAt : this.#options.clock.now();
    return (worldNow - this.#sleptMs) * this.#rate;
  }

  wallNow(): number {
    return wallStart + this.#options.clock.now() * this.#rate + this.#jumpedMs;
  }

  /** @internal */
  setTimer(delayMs: number, callback: () => void, options?: TimerOptions): Timer;
  setTimer(delayMs: number, callback: () => void): Timer;
  setTimer(delayMs: number, callback: () => void, options?: TimerOptions): Timer {
    const minMs = options?.isFaultCheck ? (this.#options.minFaultCheckMs ?? 0) : 0;
    const origin = this.#options.isTraced ? new Error('set here') : undefined;
    const timer: LiveTimer = {
      dueAt: this.now() + Math.max(minMs, delayMs),
      origin,
      callback,
      armed: undefined,
    };
    this.#timers.add(timer);
    if (this.#activity === 'running') this.#arm(timer);
    return {
      cancel: () => {
        this.#timers.delete(timer);
        timer.armed?.cancel();
      },
    };
  }

  random(): number {
    return this.#options.random.next();
  }

  id(): bigint {
    const { idBase, index } = this.#options;
    this.#lastId++;
    return (BigInt(idBase) << 32n) | (BigInt(index) << 20n) | BigInt(this.#lastId);
  }

  probe(name: Probe): void {
    this.#options.onProbe(name);
  }

  afterThisTurn(callback: () => void): void {
    this.setTimer(0, callback);
    this.#options.clock.soon(() => {}); // fires without the test advancing the clock
  }

  /** Moves the wall clock forward or back. */
  jumpWall(ms: number): void {
    this.#jumpedMs += ms;
  }

  /** Stops all timers until `resume`, or permanently after a crash. */
  stop(activity: Exclude<Activity, 'running'>): void {
    this.#wake();
    for (const timer of this.#timers) timer.armed?.cancel();
    if (activity === 'crashed') this.#timers.clear();
    this.#suspendedAt = this.#options.clock.now();
    this.#activity = activity;
  }

  /** Resumes the process. Overdue timers fire immediately, in order of their due times. */
  resume(): void {
    if (this.#activity === 'running' || this.#activity === 'crashed') return;
    this.#wake();
    this.#activity = 'running';
    for (const timer of [...this.#timers].sort((a, b) => a.dueAt - b.dueAt)) this.#arm(timer);
    this.#options.clock.soon(() => {}); // fire overdue timers without waiting for the clock to advance
  }

  /** Resumes the monotonic clock from where it stopped. */
  #wake(): void {
    if (this.#activity === 'suspended') this.#sleptMs += this.#options.clock.now() - this.#suspendedAt;
  }

  #arm(timer: LiveTimer): void {
    const delayMs = (timer.dueAt - this.now()) / this.#rate;
    timer.armed = this.#options.clock.setTimer(delayMs, () => {
      this.#timers.delete(timer);
      timer.callback();
    });
  }
}
