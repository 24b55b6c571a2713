import { Wait, type WaitOptions } from '../../base/wait.js';
import type { ClientContext } from './client-context.js';

/**
 * Runs a blocking call with one deadline for all its steps. The wait is aborted by the caller's signal, by
 * the timeout, or by closing the Conclave. With `timeoutMs: 0`, the call makes one attempt and waits up to
 * `store.timeoutMs` for etcd to respond.
 *
 * @param what describes the call in messages
 * @throws TypeError, RangeError for invalid options, before `work` starts; any error from `work`
 */
export async function withWait<T>(
  { runtime, store, closing }: ClientContext,
  options: WaitOptions,
  what: string,
  work: (wait: Wait) => Promise<T>,
): Promise<T> {
  const wait = Wait.start(runtime, options, what, store.timeoutMs);
  wait.abortOn(closing);
  try {
    return await work(wait);
  } finally {
    wait.end();
  }
}
