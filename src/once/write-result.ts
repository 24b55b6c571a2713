import { toBytes } from '../base/bytes.js';
import { HoldLostError, isConclaveError, OutcomeUnknownError } from '../base/errors.js';
import { commitExactlyOnce, type ExactlyOnceResult } from '../core/commit/exactly-once.js';
import type { Hold } from '../core/hold/hold.js';
import { type Op, put, remove } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { isUnreachable, isUnreachableOrUnknown, retry } from '../store/request/retry.js';
import { type Completion, encodeMarker, encodeResult, hasOwnLease, type WrittenResult } from './result.js';

/** How long a lease outlasts `keepMs`, so that waiters can still read a result that expires immediately. */
const leaseMarginSeconds = 5;

/**
 * Stores the result of a completed run, or a completion marker. Retries for as long as the hold lasts, even
 * while the client closes, because a result that is not stored makes the function run again.
 *
 * @throws HoldLostError if nothing was stored; OutcomeUnknownError; AuthError
 */
export async function storeResult(
  hold: Hold,
  key: string,
  { result, ...completion }: Completion & { readonly result: unknown },
): Promise<WrittenResult> {
  const { keepMs } = completion;
  const write = async (text: string): Promise<WrittenResult> => {
    const value = toBytes(text);
    const build = async (): Promise<Op> => put(key, value, { lease: await leaseFor(hold, keepMs) });
    return { key: toBytes(key), value, modRevision: (await commitUnder(hold, build)).revision };
  };
  try {
    return await write(encodeResult(result, completion)).catch((error: unknown) => {
      // etcd or a proxy may have a lower size limit than the default.
      if (!isConclaveError(error, 'INVALID_REQUEST')) throw error;
      return write(encodeMarker(error.message, completion));
    });
  } catch (error) {
    throw notStoredError(error, hold);
  }
}

/** Deletes a result. @throws HoldLostError if nothing was deleted; OutcomeUnknownError; AuthError */
export async function removeResult(hold: Hold, key: string): Promise<void> {
  const { responses } = await commitUnder(hold, () => remove(key, { prevKv: true }));
  const [removed] = responses?.flatMap((each) => (each.kind === 'remove' ? each.prevKvs : [])) ?? [];
  // Best effort, because the lease also expires.
  if (removed?.lease) await revokeLeaseOf(removed, hold).catch(() => {});
}

/** Revokes the lease of a deleted result, which would otherwise remain for the rest of `keepMs`. */
async function revokeLeaseOf(removed: KeyValue, { session }: Hold): Promise<void> {
  // The lease of a value that `once` did not write may have other keys.
  if (!hasOwnLease(removed)) return;
  await session.store.lease.revoke(removed.lease, { timeoutMs: session.requestTimeoutMs });
}

/**
 * Applies an operation exactly once, and only while the hold's ticket exists.
 *
 * @param build called again if the operation's lease expired before etcd applied it
 */
async function commitUnder(hold: Hold, build: () => Op | Promise<Op>): Promise<ExactlyOnceResult> {
  const { session } = hold;
  const { signal } = session;
  const attempt = async (): Promise<ExactlyOnceResult> => {
    const then = [await build()];
    const result = await commitExactlyOnce(session, { if: hold.guard(), then }, signal);
    if (!result.isDone)
      throw new HoldLostError(`the hold on ${hold.title} was lost: its ticket is gone`, hold);
    return result;
  };
  return retry(session.options.runtime, attempt, {
    signal,
    shouldRetry: (error) => isUnreachable(error) || isConclaveError(error, 'NOT_FOUND'),
  }).catch((cause: unknown) => {
    if (!isConclaveError(cause, 'SESSION_LOST')) throw cause;
    throw new HoldLostError(`the hold on ${hold.title} was lost: ${cause.message}`, hold, { cause });
  });
}

/** Grants the lease that deletes an expired result. Readers do not rely on it, because elections restart it. */
async function leaseFor({ session }: Hold, keepMs: number | undefined): Promise<bigint> {
  if (keepMs === undefined) return 0n;
  const { store, signal, requestTimeoutMs: timeoutMs } = session;
  const ttlSeconds = Math.ceil(keepMs / 1_000) + leaseMarginSeconds;
  const grant = (): Promise<{ id: bigint }> => store.lease.grant({ ttlSeconds }, { timeoutMs });
  const { id } = await retry(session.options.runtime, grant, {
    signal,
    shouldRetry: (error) => isUnreachableOrUnknown(error) && !isSpaceExceeded(error),
  });
  return id;
}

function notStoredError(cause: unknown, hold: Hold): unknown {
  const text = (what: string, { message }: Error): string =>
    `${hold.title}: the function completed, but its result ${what}, so it may run again: ${message}`;
  if (isConclaveError(cause, 'HOLD_LOST'))
    return new HoldLostError(text('was not stored', cause), hold, { cause });
  if (isConclaveError(cause, 'OUTCOME_UNKNOWN'))
    return new OutcomeUnknownError(text('may not have been stored', cause), { cause });
  return cause;
}
