import { Wait, type WaitOptions } from '../base/wait.js';
import type { Connection } from './client-context.js';

/**
 * Runs a call that may wait, with one clock for all its steps. It ends with the caller's signal, its time, or the Conclave.
 * `timeoutMs: 0` still has the time that the store may take to answer.
 *
 * @param what for messages
 * @throws TypeError, RangeError for bad options, before `work` begins; what `work` throws
 */
export async function withWait<T>(
  { runtime, store, closing }: Connection,
  options: WaitOptions,
  what: string,
  work: (wait: Wait) => Promise<T>,
): Promise<T> {
  const wait = Wait.start(runtime, options, what, store.timeoutMs);
  wait.endsWith(closing);
  try {
    return await work(wait);
  } finally {
    wait.end();
  }
}
