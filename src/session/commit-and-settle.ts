import { isConclaveError, type OutcomeUnknownError } from '../base/errors.js';
import type { Probe } from '../base/probes.js';
import type { Compare, Op } from '../store/model/operations.js';
import { kvsOf, type OpResult } from '../store/model/results.js';
import type { Apart } from '../store/request/group-commit.js';
import { tryAgain } from '../store/request/retry.js';
import type { Session } from './session.js';

/** What the store has answered to a transaction. */
export interface CommitAnswer {
  readonly revision: bigint;
  /** Of `then` if the conditions held, else of `else`. */
  readonly responses: readonly OpResult[];
}

/** A transaction that leaves something by which it is known again: a ticket, a claim, a receipt. */
export interface SettledCommit<Result> {
  /** Reached before it is sent, and when it is answered. */
  readonly probes: readonly [sending: Probe, answered: Probe];
  readonly if: readonly Compare[];
  readonly then: readonly Op[];
  /** Reads. */
  readonly else: readonly Op[];
  /** Where no other transaction may do anything at the same revision. @default [] */
  readonly apart?: Apart;
  /** As for `Store.commit`. @default false */
  readonly withTurn?: boolean;
  /** `then` names other leases than that of the session. @default false */
  readonly namesOtherLeases?: boolean;
  /** What was done. It may throw: then it is for the caller to undo it. */
  readonly done: (answer: CommitAnswer) => Result;
  /** What a copy of the request had done that came before, as `else` shows it. @default nothing is looked for */
  readonly doneBefore?: (answer: CommitAnswer) => Result | undefined;
  /** The conditions did not hold, and nothing was done by this request. @returns undefined to try again */
  readonly refused: (answer: CommitAnswer) => Result | undefined | Promise<Result | undefined>;
  /**
   * Finds out what became of it when the answer is lost, by `Epoch.fenceThenRead`: no copy of it can be applied after that.
   *
   * @returns undefined if nothing was done, and it may be tried again
   */
  readonly settle: (error: OutcomeUnknownError) => Promise<Result | undefined>;
}

/**
 * Sends a transaction once, under the session's epoch, and finds out what became of it before it settles: no copy of the
 * request that is still on its way can do anything later. Every ticket, claim and receipt is put by this.
 *
 * @throws `tryAgain` if the epoch had moved on, or the request is proved dead: to be called by `retry`
 * @throws SessionLostError; what the request was refused with; what `settle` throws
 */
export async function commitAndSettle<Result>(
  session: Session,
  commit: SettledCommit<Result>,
): Promise<Result> {
  const { runtime } = session.options;
  const [sending, answered] = commit.probes;
  session.assertAlive();
  runtime.probe(sending);
  const epoch = session.epoch.guard();
  try {
    const answer = await session.store.commit(
      {
        kind: 'txn',
        if: [epoch, ...commit.if],
        then: commit.then,
        else: [session.epoch.read, ...commit.else],
      },
      { timeoutMs: session.requestTimeoutMs, apart: commit.apart, withTurn: commit.withTurn },
    );
    runtime.probe(answered);
    const { revision } = answer.header;
    if (answer.succeeded) return commit.done({ revision, responses: answer.responses });
    const [self, ...responses] = answer.responses;
    const refusal = { revision, responses };
    const before = commit.doneBefore?.(refusal);
    if (before !== undefined) return before;
    const [sessionKv] = self ? kvsOf([self]) : [];
    if (!session.epoch.learn(sessionKv)) throw session.signal.reason;
    session.assertAlive(); // in another store the conditions did not hold for other reasons
    const result = sessionKv?.modRevision === epoch.operand ? await commit.refused(refusal) : undefined;
    if (result !== undefined) return result;
  } catch (error) {
    if (isConclaveError(error, 'OUTCOME_UNKNOWN')) {
      const settled = await commit.settle(error);
      if (settled !== undefined) return settled;
      throw tryAgain;
    }
    if (isConclaveError(error, 'NOT_FOUND')) {
      if (commit.namesOtherLeases) await session.confirm();
      else session.gone();
    }
    session.assertAlive();
    throw error;
  }
  throw tryAgain;
}
