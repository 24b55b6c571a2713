import { stepMs } from '../history/injected-faults.js';
import type { Fault } from './faults.js';
import type { Plan } from './plan.js';

/** The rate of the slowest clock. */
const slowest = 0.9;

/** Tells when a fault keeps the client in one slot from knowing how long its lease lasts. */
export class LeaseExcuses {
  readonly #faults: readonly Fault[];
  /** A deadline or timer that a fault has made wrong has passed after this time. */
  readonly #lingersMs: number;

  constructor({ faults, ttlMs }: Pick<Plan, 'faults' | 'ttlMs'>, slot: number) {
    this.#faults = faults.filter((fault) => 'by' in fault && fault.by === slot);
    this.#lingersMs = stepMs + ttlMs / slowest;
  }

  get isEverSuspended(): boolean {
    return this.#faults.some((fault) => fault.do === 'suspend');
  }

  /** Timers stop while a machine is suspended. */
  mayHaveLateTimers(now: number): boolean {
    return this.#lingering('suspend', now).length > 0;
  }

  /**
   * A stale etcd leader misleads a client that learns of no newer one, and so does a suspend during which the wall
   * clock is set back.
   */
  mayBeMisled(now: number): boolean {
    const isSetBack = (from: number): boolean =>
      this.#faults.some((jump) => jump.do === 'jumpWall' && jump.ms < 0 && from <= jump.at && jump.at <= now);
    return (
      this.#lingering('staleTerms', now).length > 0 ||
      this.#lingering('suspend', now).some(({ at }) => isSetBack(at - this.#lingersMs))
    );
  }

  #lingering(kind: 'suspend' | 'staleTerms', now: number): Fault[] {
    return this.#faults.filter(
      (fault) => fault.do === kind && fault.at <= now && now <= fault.at + fault.forMs + this.#lingersMs,
    );
  }
}
