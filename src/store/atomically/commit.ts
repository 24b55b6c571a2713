import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import {
  anchorOf,
  type ChangeSet,
  changedKeys,
  isDefinitelyNotApplied,
  conflictReads,
  unchangedCompares,
} from './change-set.js';
import { compare, get, put, txn } from '../model/operations.js';
import { isSpaceExceeded } from '../request/outcome.js';
import type { KeyValue, OpResult } from '../model/results.js';
import { unthrottled } from '../request/caller.js';
import { isUnavailableOrUnknown, retry } from '../request/retry.js';
import type { Store } from '../store.js';

/**
 * The outcome of a commit: undefined if the change was applied, or the keys that other clients modified if it
 * was not applied and never will be.
 */
export type Committed = readonly string[] | undefined;

/**
 * Applies a change if nothing that it depends on has been modified.
 *
 * If the response is lost, the request is resent. The request succeeds only if the keys that it overwrites
 * are unchanged, so it is applied at most once, no matter how many duplicates arrive. If the comparisons of
 * the resent request fail, that request rewrites the anchor key (see `anchorOf`) with the same value and
 * lease, provided that the key is unmodified. This rewrite is the fence: if it succeeds, no earlier request
 * was applied and none can be applied later. If the anchor key was modified, the current values may still
 * reveal the outcome, unless other clients may have written the same values.
 *
 * @throws OutcomeUnknownError
 */
export async function commit(store: Store, change: ChangeSet): Promise<Committed> {
  const then = change.writes.map(({ op }) => op);
  try {
    const response = await store.deduplicatedTxn({
      if: unchangedCompares(change),
      then,
      else: conflictReads(change),
    });
    return !response || response.succeeded ? undefined : changedKeys(change, response.responses);
  } catch (error) {
    // If etcd is over quota, it would reject the resent request too.
    if (!isConclaveError(error, 'OUTCOME_UNKNOWN') || isSpaceExceeded(error)) throw error;
    const anchor = anchorOf(change);
    if (!anchor) throw createOnlyError(error);
    return settle(store, change, { anchor, error });
  }
}

interface UnresolvedCommit {
  readonly anchor: KeyValue;
  readonly error: OutcomeUnknownError;
}

async function settle(
  store: Store,
  change: ChangeSet,
  { anchor, error }: UnresolvedCommit,
): Promise<Committed> {
  const { key, modRevision } = anchor;
  const keep = { ignoreValue: true, ignoreLease: true };
  const fence = txn({
    if: [compare.modRevision(key, '=', modRevision)],
    then: [put(key, '', keep)],
    else: [get(key)],
  });
  const parts = {
    if: unchangedCompares(change),
    then: change.writes.map(({ op }) => op),
    else: [fence, ...conflictReads(change, change.writes)], // read each key only once, because the change may already be at the operation limit
  };
  const deadline = store.runtime.now() + store.timeoutMs;
  const timeoutMs = Math.ceil(store.timeoutMs / 3); // leaves time to try other members if one is unresponsive
  const response = await retry(store.runtime, () => store.txn(parts, { timeoutMs, ...unthrottled }), {
    until: deadline,
    shouldRetry: (failure) =>
      isUnavailableOrUnknown(failure) && !isSpaceExceeded(failure) && store.runtime.now() < deadline,
  }).catch((failure: unknown) => {
    throw new OutcomeUnknownError(`${error.message}; the attempt to determine the outcome also failed`, {
      cause: failure,
    });
  });
  if (response.succeeded) return undefined;
  const [fenced, ...reads] = response.responses as readonly [OpResult, ...OpResult[]];
  const isFenced = fenced.kind === 'txn' && fenced.succeeded;
  // The reads follow the fence in the same transaction, so the anchor key is among the changed keys.
  if (isFenced || isDefinitelyNotApplied(change, reads)) return changedKeys(change, reads);
  throw new OutcomeUnknownError(
    `${error.message.split(';')[0] ?? ''}; its keys have been written, either by this transaction or by another client. No delayed request can still be applied`,
    { cause: error },
  );
}

function createOnlyError(error: OutcomeUnknownError): OutcomeUnknownError {
  return new OutcomeUnknownError(
    `${error.message}; it only creates new keys, so a retry could apply it twice`,
    { cause: error },
  );
}
