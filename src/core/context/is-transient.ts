import { type ErrorCode, isConclaveError } from '../../base/errors.js';
import type { ClientContext } from './client-context.js';

/**
 * Checks whether a retry may succeed. That is the case if the session was lost and can be replaced, or if
 * etcd is over quota or did not respond.
 *
 * @param others additional error codes that the caller can recover from by retrying
 */
export function isTransient(
  { isForOneSession }: ClientContext,
  error: unknown,
  ...others: readonly ErrorCode[]
): boolean {
  if (isConclaveError(error, 'SESSION_LOST')) return !isForOneSession;
  return isConclaveError(error, 'RESOURCE_EXHAUSTED', 'UNAVAILABLE', 'OUTCOME_UNKNOWN', ...others);
}
