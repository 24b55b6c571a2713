import { type ErrorCode, isConclaveError } from '../base/errors.js';
import type { Connection } from './client-context.js';

/**
 * Whether another attempt may succeed: the session was lost, and the connection can open another one; or the store has no
 * space, or did not answer.
 *
 * @param others codes of errors that another attempt of the caller can also overcome
 */
export function isTransient(
  { isForOneSession }: Connection,
  error: unknown,
  ...others: readonly ErrorCode[]
): boolean {
  if (isConclaveError(error, 'SESSION_LOST')) return !isForOneSession;
  return isConclaveError(error, 'RESOURCE_EXHAUSTED', 'UNAVAILABLE', 'OUTCOME_UNKNOWN', ...others);
}
