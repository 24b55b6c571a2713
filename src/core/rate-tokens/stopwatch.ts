import type { Runtime } from '../../base/runtime.js';

/** Measures time on both clocks, because the monotonic clock may stop while the machine is suspended. */
export class Stopwatch {
  readonly #runtime: Runtime;
  readonly #now: number;
  readonly #wall: number;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
    this.#now = runtime.now();
    this.#wall = runtime.wallNow();
  }

  /** Returns the longer of the two measurements. */
  elapsedMs(): number {
    return Math.max(this.#runtime.now() - this.#now, Math.abs(this.#runtime.wallNow() - this.#wall));
  }
}
