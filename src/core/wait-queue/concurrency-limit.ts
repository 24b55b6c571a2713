import * as asyncMutex from 'async-mutex';
import type { Signal } from '../../base/cancellation.js';
import { Registry } from '../../base/registry.js';
import { raceSignal } from '../../base/wait.js';

/** Limits how many calls run concurrently for each key. The other calls start in call order. */
export class ConcurrencyLimit {
  readonly #limit: number;
  readonly #semaphores = new Registry<asyncMutex.Semaphore>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  /**
   * Calls `work` once fewer calls than the limit are running, or synchronously if that is already so.
   *
   * @throws the signal's reason if it aborts while the call is queued; any error from `work`
   */
  run<T>(key: string, signal: Signal, work: () => Promise<T>): Promise<T> {
    return this.#semaphores.use(
      key,
      () => new asyncMutex.Semaphore(this.#limit),
      async (semaphore) => {
        const isFull = semaphore.isLocked();
        const acquiring = semaphore.acquire();
        try {
          if (isFull) await raceSignal(acquiring, signal);
          return await work();
        } finally {
          // async-mutex cannot cancel one waiter, so an aborted call also acquires, and releases immediately.
          void acquiring.then(([, release]) => release());
        }
      },
    );
  }
}
