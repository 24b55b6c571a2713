import { UnavailableError } from '../base/errors.js';
import { Wait } from '../base/wait.js';
import type { ClientContext } from './client-context.js';

/**
 * Runs a non-blocking call. The store's timeout bounds the whole call, including all its requests and opening
 * a session.
 *
 * @param what describes the call in messages
 * @throws UnavailableError on timeout; ClosedError; the reason of `signal`; any error from `work`, including
 *   the timeout of another wait that aborted it
 */
export async function withStoreTimeout<T>(
  { store, closing }: ClientContext,
  what: string,
  work: (wait: Wait) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const wait = Wait.start(store.limitClock, { timeoutMs: store.timeoutMs, signal }, what);
  wait.abortOn(closing);
  try {
    return await work(wait);
  } catch (error) {
    if (!wait.isOwnTimeout(error)) throw error;
    const why = wait.waitReason === '' ? ': etcd is not responding' : '';
    throw new UnavailableError(`${error.message}${why}`, { cause: error });
  } finally {
    wait.end();
  }
}
