import { callbackStorage } from './outside-callbacks.js';

/** Returns the value that a callback runs under, or undefined once that value no longer applies. */
type Current<T> = () => T | undefined;

/**
 * Tracks the values that enclosing callbacks run under. Code started by a callback can outlive that callback.
 */
export class CallbackContext<T> {
  readonly #storage = callbackStorage<readonly Current<T>[]>();

  /**
   * Runs `work` under `current`. Drops expired entries, because callbacks may start each other in an endless
   * chain.
   */
  run<R>(current: Current<T>, work: () => R): R {
    const around = this.#storage.getStore() ?? [];
    return this.#storage.run([...around.filter((outer) => outer() !== undefined), current], work);
  }

  /** Runs `work` as if no callback enclosed it. */
  exit<R>(work: () => R): R {
    return this.#storage.run(undefined, work);
  }

  /** Returns the values of all enclosing callbacks, outermost first. */
  around(): readonly T[] {
    return (this.#storage.getStore() ?? []).map((current) => current()).filter((each) => each !== undefined);
  }
}
