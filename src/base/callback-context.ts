import { callbackStorage } from './outside-callbacks.js';

interface Entry<T> {
  readonly context: CallbackContext<T>;
  /** Returns the value that a callback runs under, or undefined once that value no longer applies. */
  readonly current: () => T | undefined;
}

/** Shared by all contexts, because before Node 24 each storage slows down every promise of the process. */
const storage = callbackStorage<readonly Entry<unknown>[]>();

/**
 * Tracks the values that enclosing callbacks run under. Code started by a callback can outlive that callback.
 */
export class CallbackContext<T> {
  /**
   * Runs `work` under `current`. Drops expired entries, because callbacks may start each other in an endless
   * chain.
   */
  run<R>(current: Entry<T>['current'], work: () => R): R {
    const around =
      storage.getStore()?.filter((each) => !this.#owns(each) || each.current() !== undefined) ?? [];
    return storage.run([...around, { context: this, current }], work);
  }

  /** Runs `work` as if no callback enclosed it. */
  exit<R>(work: () => R): R {
    const others = storage.getStore()?.filter((each) => !this.#owns(each));
    return storage.run(others, work);
  }

  /** Returns the values of all enclosing callbacks, outermost first. */
  around(): readonly T[] {
    const values = storage.getStore()?.map((each) => (this.#owns(each) ? each.current() : undefined));
    return values?.filter((each) => each !== undefined) ?? [];
  }

  #owns(entry: Entry<unknown>): entry is Entry<T> {
    return entry.context === this;
  }
}
