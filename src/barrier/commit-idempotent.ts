import { isConclaveError, type OutcomeUnknownError } from '../base/errors.js';
import type { Wait } from '../base/wait.js';
import type { Connection } from '../hold/client-context.js';
import type { Compare, Op } from '../store/model/operations.js';
import { retry } from '../store/request/retry.js';

/**
 * Sends a transaction until it is answered. Only for transactions that do no harm if they are applied twice or late.
 *
 * @throws OutcomeUnknownError if `wait` ends after the transaction was sent, since it may have been applied; the error with
 * which the store refuses it
 */
export async function commitIdempotent(
  { runtime, store }: Connection,
  parts: { readonly if: readonly Compare[]; readonly then: readonly Op[] },
  { signal }: Wait,
): Promise<void> {
  let unknown: OutcomeUnknownError | undefined;
  // Leaves time for other members of the cluster if one does not answer.
  const timeoutMs = Math.ceil(store.timeoutMs / 3);
  try {
    await retry(runtime, () => store.txn(parts, { timeoutMs }), {
      signal,
      again: (error) => {
        if (isConclaveError(error, 'OUTCOME_UNKNOWN')) unknown = error;
        return !signal.aborted && isConclaveError(error, 'OUTCOME_UNKNOWN', 'UNAVAILABLE');
      },
    });
  } catch (error) {
    throw signal.aborted ? (unknown ?? error) : error;
  }
}
