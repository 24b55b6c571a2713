import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import type { Probe } from '../../base/probes.js';
import type { Compare, Op } from '../../store/model/operations.js';
import { kvsOf, type OpResult } from '../../store/model/results.js';
import type { GroupCommitOptions } from '../../store/request/group-commit.js';
import { isDenied } from '../../store/request/rejections.js';
import { isUnavailable, tryAgain } from '../../store/request/retry.js';
import type { Session } from './session.js';

/** etcd's response to a transaction. */
export interface CommitResponse {
  readonly revision: bigint;
  /** The results of `then` if the comparisons succeeded, and of `else` otherwise. */
  readonly responses: readonly OpResult[];
}

/**
 * A transaction that writes a key whose presence later proves that the transaction was applied: a ticket (a
 * key in a wait queue), a job claim, or a receipt (see `Receipts`).
 */
export interface SettledCommit<Result> extends GroupCommitOptions {
  /** The probes to fire before the request is sent and after the response arrives. */
  readonly probes: readonly [sending: Probe, responded: Probe];
  readonly if: readonly Compare[];
  readonly then: readonly Op[];
  /** The reads to run if the comparisons fail. */
  readonly else: readonly Op[];
  /** The keys of the tickets that `then` creates, if they may be outside the namespace. @default none */
  readonly ticketKeys?: readonly string[];
  /** Whether `then` refers to leases other than the session's lease. @default false */
  readonly usesOtherLeases?: boolean;
  /**
   * If set, a request that cannot have been applied is resent for the store's timeout, as long as this returns
   * true. @default it is resent for one request timeout
   */
  readonly isWanted?: () => boolean;
  /**
   * Builds the result of a successful transaction. If it throws, the caller is responsible for undoing the
   * writes.
   */
  readonly done: (response: CommitResponse) => Result;
  /**
   * Checks the results of `else` for an earlier duplicate of this request that was applied, and returns its
   * result.
   *
   * @default no check
   */
  readonly doneBefore?: (response: CommitResponse) => Result | undefined;
  /**
   * Called when the comparisons failed and this request wrote nothing.
   *
   * @returns undefined to retry
   */
  readonly refused: (response: CommitResponse) => Result | undefined | Promise<Result | undefined>;
  /**
   * Determines the outcome when the response is lost. It must use `Epoch.fenceThenRead`, after which no
   * duplicate of the request can be applied.
   *
   * @returns undefined if the transaction was not applied and can be retried
   */
  readonly settle: (error: OutcomeUnknownError) => Promise<Result | undefined>;
  /**
   * Determines the outcome when etcd may have denied only a proxy's duplicate.
   *
   * @returns undefined to reject with the denial
   * @default no check
   */
  readonly settleDenied?: (error: Error) => Promise<Result | undefined>;
}

/**
 * Sends a transaction once, guarded by the session's epoch (see `Epoch`), and determines its outcome before
 * returning. No duplicate request still in flight can take effect afterward. All tickets, claims and receipts
 * are written through this function.
 *
 * Call it inside `retry`.
 *
 * @throws `tryAgain` if the epoch has advanced, the request was not applied and never will be, or it is no longer wanted
 * @throws SessionLostError; the error that etcd rejected the request with; any error from `settle`
 */
export async function commitAndSettle<Result>(
  session: Session,
  commit: SettledCommit<Result>,
): Promise<Result> {
  const { runtime } = session.options;
  const { store, requestTimeoutMs } = session;
  const { exclusiveRanges, waitsForBatch, unordered, isWanted } = commit;
  const [sending, responded] = commit.probes;
  session.assertAlive();
  runtime.probe(sending);
  const epoch = session.epoch.guard();
  const timeoutMs = isWanted ? Math.max(store.timeoutMs, requestTimeoutMs) : requestTimeoutMs;
  const request = {
    attemptTimeoutMs: requestTimeoutMs,
    isWanted: () => session.isAlive() && (isWanted?.() ?? true),
  };
  try {
    const response = await store.commit(
      {
        kind: 'txn',
        if: [epoch, ...commit.if],
        then: commit.then,
        else: [session.epoch.read, ...commit.else],
      },
      { timeoutMs, exclusiveRanges, waitsForBatch, unordered, request },
    );
    runtime.probe(responded);
    const { revision } = response.header;
    if (response.succeeded) return commit.done({ revision, responses: response.responses });
    const [self, ...responses] = response.responses;
    const refusal = { revision, responses };
    const before = commit.doneBefore?.(refusal);
    if (before !== undefined) return before;
    const [sessionKv] = self ? kvsOf([self]) : [];
    const exists = session.epoch.observe(sessionKv, epoch);
    // The end of the session also deleted the key that would reveal an earlier duplicate.
    if (!sessionKv && session.store.mayDuplicate)
      throw new OutcomeUnknownError('the session ended, and a proxy may have resent its transaction');
    if (!exists) throw session.signal.reason;
    session.assertAlive(); // if the cluster was replaced, the comparisons failed for unrelated reasons
    const result = sessionKv?.modRevision === epoch.operand ? await commit.refused(refusal) : undefined;
    if (result !== undefined) return result;
  } catch (error) {
    if (isConclaveError(error, 'OUTCOME_UNKNOWN')) {
      const settled = await commit.settle(error);
      if (settled !== undefined) return settled;
      throw tryAgain;
    }
    // A proxy may have resent the request after it was applied, and access may have been denied in between.
    if (store.mayDuplicate && isConclaveError(error, 'AUTH')) {
      session.revived.expectUnknown(commit.ticketKeys ?? []);
      const settled = isDenied(error) ? await commit.settleDenied?.(error) : undefined;
      if (settled !== undefined) return settled;
    }
    if (isConclaveError(error, 'NOT_FOUND')) {
      if (commit.usesOtherLeases) await session.confirm();
      else session.gone();
    }
    session.assertAlive();
    if (!isUnavailable(error) || request.isWanted()) throw error;
  }
  throw tryAgain;
}
