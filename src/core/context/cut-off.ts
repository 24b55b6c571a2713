// Tells the errors that cut off a script's work apart from the others that a shutdown causes. A client rejects all its
// calls with one shared `ClosedError`, also those that are expected to end with the process, such as a `for await`.
import { ClosedError, isConclaveError } from '../../base/errors.js';
import { enclosingCallbacks } from '../session/tasks.js';
import type { ClientContext } from './client-context.js';

const cutOffErrors = new WeakSet<object>();
const cutOffReasons = new WeakSet<object>();

/** Checks whether a shutdown or `close` ended a wait for a lock or result, or work under a lock, with this error. */
export function isCutOffError(error: unknown): boolean {
  const reason = reasonOf(error);
  return reason instanceof Error && (cutOffErrors.has(error as Error) || cutOffReasons.has(reason));
}

/** Records every error that this abort reason causes. It serves a hold from `acquire`, which never sees the error. */
export function markCutOffReason(reason: unknown): void {
  if (reason instanceof Error) cutOffReasons.add(reason);
}

/** Records an error for `isCutOffError`, unless an enclosing callback, such as a job's handler, will get it. */
export function markCutOff(error: unknown): void {
  if (isConclaveError(reasonOf(error), 'CLOSED') && enclosingCallbacks().length === 0)
    cutOffErrors.add(error as Error);
}

/** Returns the error with which a wait for a lock or result rejects, given the error that ended it. */
export function waitError({ closing }: ClientContext, error: unknown): unknown {
  // A callback's error is expected only if it is the reason of its own signal.
  const isShared = closing.aborted && error === closing.reason && enclosingCallbacks().length === 0;
  const own = isShared ? new ClosedError((error as Error).message) : error;
  markCutOff(own);
  return own;
}

function reasonOf(error: unknown): unknown {
  return error instanceof Error && error.name === 'AbortError' ? error.cause : error;
}
