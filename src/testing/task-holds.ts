import { createHook, executionAsyncResource } from 'node:async_hooks';
import * as v8 from 'node:v8';
import { Hold } from '../core/hold/hold.js';
import { observedHolds } from '../core/hold/lock-observer.js';

/**
 * Adds each hold to the async context of the code that awaited it. Calling `enterWith` in `acquire` would not
 * work: in `Promise.all([first(), second()])`, it also reaches `second` and the caller.
 *
 * Instead, a promise carries the hold to its continuations. Each continuation passes it on to the last promise
 * that it creates or resolves, which in an async function is the next `await` or the function's result. So a
 * hold returns from a helper function, but does not reach a task that the holder only wakes up.
 */
export class TaskHolds {
  readonly #carried = new WeakMap<object, readonly Hold[]>();
  readonly #parents = new WeakMap<object, object | undefined>();
  /** The running continuation, if it received any holds. */
  #step: { readonly promise: object; readonly holds: readonly Hold[]; last: object } | undefined;
  readonly #stopPromiseHooks = v8.promiseHooks.createHook({
    init: (promise, parent) => {
      this.#parents.set(promise, parent);
      if (this.#step) this.#step.last = promise;
    },
    settled: (promise) => {
      if (this.#step && promise !== this.#step.promise) this.#step.last = promise;
    },
    after: () => {
      if (this.#step) this.#carry(this.#step.last, this.#step.holds);
      this.#step = undefined;
    },
  });
  /** Unlike the promise hook `before`, this hook always runs in the continuation's async context. */
  readonly #asyncHook = createHook({ before: () => this.#resume(executionAsyncResource()) }).enable();

  /** Returns the holds of the calling task, in all worlds. */
  current(): readonly Hold[] {
    return unreleased(observedHolds.getStore());
  }

  /**
   * Gives `hold` to the code that awaits `result`. Call it from the first continuation of `result`, which after
   * `return lock.acquire()` has also received the function's earlier holds.
   */
  grant(result: object, hold: Hold): void {
    this.#carry(result, [...(this.#step?.holds ?? []), hold]);
  }

  #carry(promise: object, holds: readonly Hold[]): void {
    this.#carried.set(promise, unreleased(this.#carried.get(promise), holds));
  }

  stop(): void {
    // oxlint-disable-next-line typescript/no-unsafe-call -- Node declares it as `Function`
    this.#stopPromiseHooks();
    this.#asyncHook.disable();
  }

  #resume(promise: object): void {
    const parent = this.#parents.get(promise);
    this.#parents.delete(promise); // or an endless chain of promises would stay in memory
    const received = parent && this.#carried.get(parent);
    if (received?.length) this.#carry(promise, received);
    const holds = this.#carried.get(promise);
    if (!holds?.length) return;
    this.#step = { promise, holds, last: promise };
    observedHolds.enterWith(unreleased(observedHolds.getStore(), holds));
  }
}

function unreleased(holds: readonly object[] = [], more: readonly object[] = []): readonly Hold[] {
  return [...new Set([...holds, ...more])]
    .filter((hold) => hold instanceof Hold)
    .filter((hold) => hold.unreleased);
}
