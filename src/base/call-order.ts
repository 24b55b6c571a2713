import type { Signal } from './cancellation.js';
import { Registry } from './registry.js';
import { raceSignal } from './wait.js';

interface Calls {
  /** Resolves when all calls so far have settled. Undefined before the first call. */
  settled?: Promise<void>;
}

/** Runs the calls for each key sequentially, so that they take effect in call order even if not awaited. */
export class CallOrder {
  readonly #calls = new Registry<Calls>();

  /** The number of keys that have pending calls. */
  get size(): number {
    return this.#calls.size;
  }

  /**
   * Calls `work` once all earlier calls for `key` have settled, or synchronously if there are none.
   *
   * @throws the signal's reason if it aborts while an earlier call is pending; any error from `work`
   */
  run<T>(key: string, signal: Signal, work: () => Promise<T>): Promise<T> {
    return this.#calls.use(
      key,
      () => ({}),
      async (calls) => {
        const earlier = calls.settled;
        let end = (): void => {};
        const ended = new Promise<void>((resolve) => (end = resolve));
        // A call that aborts ends early, and must not let later calls overtake the earlier ones.
        calls.settled = earlier ? earlier.then(() => ended) : ended;
        try {
          if (earlier) await raceSignal(earlier, signal);
          return await work();
        } finally {
          end();
        }
      },
    );
  }
}
