import { isConclaveError, type OutcomeUnknownError } from '../../base/errors.js';
import type { Wait } from '../../base/wait.js';
import type { Compare, Op } from '../../store/model/operations.js';
import type { TxnResult } from '../../store/model/results.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { ClientContext } from '../context/client-context.js';

/**
 * Retries a transaction until etcd responds. Use only for transactions that are safe to apply twice or late.
 *
 * @returns the response to the last attempt. Its comparisons can fail because an earlier attempt was applied
 * @throws OutcomeUnknownError if `wait` aborts after the transaction was sent, because it may have been
 *   applied; the error from etcd if etcd rejects it
 */
export async function commitIdempotent(
  { runtime, store }: ClientContext,
  parts: { readonly if: readonly Compare[]; readonly then: readonly Op[]; readonly else?: readonly Op[] },
  { signal }: Wait,
): Promise<TxnResult> {
  let unknown: OutcomeUnknownError | undefined;
  // Leaves time to try other cluster members if one does not respond.
  const timeoutMs = Math.ceil(store.timeoutMs / 3);
  const send = (): Promise<TxnResult> =>
    store.throttle.run({ signal }, () => store.commitAlone(parts, { timeoutMs }));
  try {
    return await retry(runtime, send, {
      signal,
      shouldRetry: (error) => {
        if (isConclaveError(error, 'OUTCOME_UNKNOWN')) unknown = error;
        return !signal.aborted && isUnavailableOrUnknown(error);
      },
    });
  } catch (error) {
    throw signal.aborted ? (unknown ?? error) : error;
  }
}
