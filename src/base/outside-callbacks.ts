import { AsyncLocalStorage } from 'node:async_hooks';

const storages: AsyncLocalStorage<unknown>[] = [];

/** Creates an `AsyncLocalStorage` for the state of enclosing callbacks. `outsideCallbacks` clears it. */
export function callbackStorage<T>(): AsyncLocalStorage<T | undefined> {
  const storage = new AsyncLocalStorage<T | undefined>();
  storages.push(storage);
  return storage;
}

/**
 * Runs user code outside the context of any enclosing Conclave callback.
 *
 * A callback can trigger such code without calling it. For example, the first caller to check the clock
 * notifies all other holders of a lost session. The triggered code must not reenter a lock just because that
 * callback holds it. The user's own async contexts are preserved.
 */
export function outsideCallbacks(work: () => void): void {
  storages.reduce((inner, storage) => () => storage.run(undefined, inner), work)();
}

/** An `AbortController` for signals that users listen to. Its listeners run outside any Conclave callback. */
export class PublicAbortController extends AbortController {
  override abort(reason?: unknown): void {
    outsideCallbacks(() => super.abort(reason));
  }
}
