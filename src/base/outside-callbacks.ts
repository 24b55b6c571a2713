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
 * A callback can trigger unrelated user code. For example, the first caller that finds the session's deadline
 * has passed runs the abort listeners of all other holders. Those listeners must not be able to reenter a
 * lock just because that caller holds it. The user's own async contexts are preserved.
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
