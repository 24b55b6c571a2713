import type { Signal } from './cancellation.js';
import { Registry } from './registry.js';
import { raceSignal } from './wait.js';

interface Calls {
  /** Resolves when all calls so far have settled. Undefined before the first call. */
  settled?: Promise<void>;
  /** Resolves when the last exclusive call and all calls before it have settled. */
  exclusiveSettled?: Promise<void>;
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
    return this.#run(key, signal, work, true);
  }

  /**
   * Like `run`, for calls whose order among themselves does not matter. They run concurrently, and are ordered
   * only relative to the calls of `run`, which are exclusive.
   */
  runShared<T>(key: string, signal: Signal, work: () => Promise<T>): Promise<T> {
    return this.#run(key, signal, work, false);
  }

  /** Waits for the earlier exclusive calls, so that a read sees their effects. Does not delay later calls. */
  afterExclusive(key: string, signal: Signal): Promise<void> {
    return this.runShared(key, signal, async () => {});
  }

  #run<T>(key: string, signal: Signal, work: () => Promise<T>, isExclusive: boolean): Promise<T> {
    return this.#calls.use(
      key,
      () => ({}),
      async (calls) => {
        const earlier = isExclusive ? calls.settled : calls.exclusiveSettled;
        const { promise: ended, resolve: end }: PromiseWithResolvers<void> = Promise.withResolvers();
        // A call that aborts ends early, and must not let later calls overtake the earlier ones.
        calls.settled = calls.settled?.then(() => ended) ?? ended;
        if (isExclusive) calls.exclusiveSettled = calls.settled;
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
