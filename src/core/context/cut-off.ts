// Tells the errors that cut off a script's work apart from the others that a shutdown causes. A client rejects all its
// calls with one shared `ClosedError`, also those that are expected to end with the process, such as a `for await`.
import { ClosedError, isConclaveError } from '../../base/errors.js';
import { enclosingCallbacks } from '../session/tasks.js';
import type { ClientContext } from './client-context.js';

const cutOffErrors = new WeakSet<object>();

/** Checks whether closing or a shutdown ended a wait for a lock or result, or a `run` callback, with this error. */
export function isCutOffError(error: unknown): boolean {
  return error instanceof Error && cutOffErrors.has(error);
}

/** Records an error for `isCutOffError`, unless an enclosing callback, such as a job's handler, will get it. */
export function markCutOff(error: unknown): void {
  const cause = error instanceof Error && error.name === 'AbortError' ? error.cause : error;
  if (isConclaveError(cause, 'CLOSED') && enclosingCallbacks().length === 0) cutOffErrors.add(error as Error);
}

/** Returns the error with which a wait for a lock or result rejects, given the error that ended it. */
export function waitError({ closing }: ClientContext, error: unknown): unknown {
  // A callback's error is expected only if it is the reason of its own signal.
  const isShared = closing.aborted && error === closing.reason && enclosingCallbacks().length === 0;
  const own = isShared ? new ClosedError((error as Error).message) : error;
  markCutOff(own);
  return own;
}
