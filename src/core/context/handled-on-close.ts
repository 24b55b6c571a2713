import { isConclaveError } from '../../base/errors.js';
import type { ClientContext } from './client-context.js';

/**
 * Wraps a call that runs until it is stopped, such as `work` or `lead`. Services often start one without awaiting it, and an
 * unhandled rejection would crash the process in the middle of `close()`.
 *
 * The result settles like `call`, but the `ClosedError` that `close()` causes is marked as handled. Other errors are not, and
 * neither is the error of a call that starts after `close()` has finished.
 *
 * Return the result to the user as is: an `async` function would wrap it in a new promise, which is not marked.
 */
export function handledOnClose({ closing, closed }: ClientContext, call: Promise<void>): Promise<void> {
  if (closed.aborted) return call;
  const result: Promise<void> = call.catch((error: unknown) => {
    if (closing.aborted && isConclaveError(error, 'CLOSED')) result.catch(() => {});
    throw error;
  });
  return result;
}
