import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';

const storages: AsyncLocalStorage<unknown>[] = [];

/**
 * Creates an `AsyncLocalStorage` for the state of enclosing callbacks. `outsideCallbacks` clears it.
 *
 * @internal because the published declarations must not need Node's types
 */
export function callbackStorage<T>(): AsyncLocalStorage<T | undefined> {
  const storage = new AsyncLocalStorage<T | undefined>();
  storages.push(storage);
  return storage;
}

/**
 * Runs user code outside the context of any enclosing Conclave callback.
 *
 * A callback can trigger unrelated user code. For example, the first caller that finds the session's deadline
 * has passed runs the abort listeners of all other holders. Those listeners must not be able to reenter a
 * lock just because that caller holds it. The user's own async contexts are preserved.
 */
export function outsideCallbacks<T>(work: () => T): T {
  return storages.reduce((inner, storage) => () => storage.run(undefined, inner), work)();
}

/** An `AbortController` for signals that users listen to. Its listeners run outside any Conclave callback. */
export class PublicAbortController extends AbortController {
  override abort(reason?: unknown): void {
    outsideCallbacks(() => super.abort(reason));
  }
}

interface Entry<T> {
  readonly context: CallbackContext<T>;
  /** Returns the value that a callback runs under, or undefined once that value no longer applies. */
  readonly current: () => T | undefined;
}

/** Shared by all contexts, because `outsideCallbacks` has to clear each storage. */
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

/**
 * Calls user code in a copy of the current async context. Loops use this so that a value that one call sets
 * with `AsyncLocalStorage.enterWith` reaches neither the loop nor the next call.
 *
 * Each call needs a new resource. With `--no-async-context-frame`, `enterWith` modifies the current resource, so
 * a function from `AsyncLocalStorage.snapshot()` or `AsyncResource.bind()` would keep the value.
 */
export function inOwnContext<T>(callback: () => T): T {
  return new AsyncResource('conclave:callback').runInAsyncScope(callback);
}

// A request may be loading this module, and Node has no API for an empty context, so this removes the inherited
// stores: every object under a symbol, because Node's names for them change. On a runtime that keeps them
// elsewhere, `root` has the context of the import.
const root = new AsyncResource('conclave:background');
for (const key of Object.getOwnPropertySymbols(root))
  if (typeof Reflect.get(root, key) === 'object') Reflect.set(root, key, undefined);

/** Starts work that callers share, or that outlives its caller, without the store of any `AsyncLocalStorage`. */
export function detached<T>(work: () => T): T {
  return root.runInAsyncScope(inOwnContext<T>, undefined, work);
}
