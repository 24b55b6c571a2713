import type { Probe } from '../../../src/base/probes.js';
import type { Runtime, Timer, TimerOptions } from '../../../src/base/runtime.js';
import type { Random } from '../../../src/testing/random.js';

/**
 * Adds two things to the runtime of a World's peer: the scheduling of `systemRuntime`, and time that passes
 * within one tick. A World itself has neither, because users' tests depend on its order of events.
 */
export class ProcessRuntime implements Runtime {
  readonly #peer: Runtime;
  readonly #random: Random;
  /** The probability that a call finds the event loop turn too long. Half of the processes are never busy. */
  readonly #load: number;
  /** Resolves in the next turn. Once one call waits for it, all later calls of this turn wait too. */
  #nextTurn: Promise<void> | undefined;
  #computesUntil = 0;

  constructor(peer: Runtime, random: Random) {
    this.#peer = peer;
    this.#random = random;
    this.#load = Math.max(0, random.between(-0.5, 0.5));
  }

  /** How far computing has moved this process's clocks ahead of the World. */
  get aheadMs(): number {
    return Math.max(0, this.#computesUntil - this.#peer.now());
  }

  /**
   * Moves the clocks forward without running any timer. The caller must stall the peer until `aheadMs` is 0, or
   * its messages would arrive before they were sent.
   */
  compute(ms: number): void {
    this.#computesUntil = this.now() + ms;
  }

  now(): number {
    return Math.max(this.#computesUntil, this.#peer.now());
  }

  wallNow(): number {
    return this.#peer.wallNow() + this.aheadMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#peer.setTimer(this.aheadMs + Math.max(0, delayMs), callback);
  }

  random(): number {
    return this.#peer.random();
  }

  id(): bigint {
    return this.#peer.id();
  }

  probe(name: Probe): void {
    this.#peer.probe(name);
  }

  untilLoopTurns(): Promise<void> | undefined {
    if (this.aheadMs > 0 || this.#random.next() < this.#load) {
      this.#nextTurn ??= new Promise((resume) =>
        this.afterArrivals(() => {
          this.#nextTurn = undefined;
          resume();
        }),
      );
    }
    return this.#nextTurn;
  }

  /** A timer without a delay fires after the messages that are already due. */
  afterArrivals(callback: () => void): void {
    this.afterThisTurn(callback);
  }

  afterThisTurn(callback: () => void): void {
    this.#peer.afterThisTurn?.(callback);
  }
}

/**
 * Switches off the periodic resyncs, which all sleep in the background for about 10 s or more. The delays of
 * the workload and the interval of its lease renewals must be below 6 s, and a run must end within a minute.
 * A shorter timer has to fire, because a loop whose wake-up is overdue sets no timer for a later one.
 */
export class RuntimeWithoutResyncs extends ProcessRuntime {
  override setTimer(delayMs: number, callback: () => void, options?: TimerOptions): Timer {
    return options?.background && delayMs >= 6_000 ? { cancel: () => {} } : super.setTimer(delayMs, callback);
  }
}
