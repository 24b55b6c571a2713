import { toText } from '../base/bytes.js';
import { isConclaveError, OutcomeUnknownError } from '../base/errors.js';
import { raceSignal, withGrace } from '../base/wait.js';
import {
  compare,
  type Compare,
  get,
  type Op,
  put,
  remove,
  type RemoveOp,
} from '../store/model/operations.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { type KeyValue, kvsOf, type OpResult } from '../store/model/results.js';
import { retry } from '../store/request/retry.js';
import type { Connection } from './client-context.js';
import { commitAndSettle } from '../session/commit-and-settle.js';
import { readAsItEnded } from '../session/read-final-value.js';
import type { Receipt } from '../session/receipts.js';
import type { Session } from '../session/session.js';

export interface ExactlyOnceParts {
  readonly if: readonly Compare[];
  readonly then: readonly Op[];
  /** Reads: what to show if the conditions do not hold. @default [] */
  readonly else?: readonly Op[];
}

/** What to do; or a function that says it, given a revision through which the store has gone for certain if the conditions hold. */
export type ExactlyOnceRequest = ExactlyOnceParts | ((reached: bigint) => ExactlyOnceParts);

export type ExactlyOnceResult =
  | {
      readonly isDone: true;
      /** At which it was done. */
      readonly revision: bigint;
      /** Of `then`; undefined if the answer was lost, and only the receipt tells that it was done. */
      readonly responses: readonly OpResult[] | undefined;
    }
  | {
      /** The conditions did not hold, and nothing was done. */
      readonly isDone: false;
      /** At which they did not. */
      readonly revision: bigint;
      /** Of `else`, at that revision. */
      readonly responses: readonly OpResult[];
    };

/**
 * Does `then` in one transaction if the conditions hold when the store gets it: once, or not at all. What became of a
 * request without an answer is found out, also after the session has ended.
 *
 * @throws SessionLostError, UnavailableError, NotFoundError if another lease named in `then` is gone, or the signal's reason
 * if it aborts between attempts: nothing was done. OutcomeUnknownError if the outcome is not known some seconds after the
 * signal has aborted, or when the store's connection is closed; if the end of the session has been compacted away; or if the
 * store is over its quota
 */
export async function commitExactlyOnce(
  session: Session,
  request: ExactlyOnceRequest,
  signal: AbortSignal,
): Promise<ExactlyOnceResult> {
  return session.receipts.with((receipt) => {
    const partsNow = (): ExactlyOnceParts => {
      if (typeof request !== 'function') return request;
      // Both are compared.
      const { revision } = session.epoch;
      return request(receipt.modRevision > revision ? receipt.modRevision : revision);
    };
    return retry(session.options.runtime, () => attempt(session, partsNow(), receipt, signal), {
      signal,
      maxDelayMs: 500,
    });
  });
}

/**
 * `commitExactlyOnce` under the connection's session, and under the next one should that be lost before it is done. `close`
 * waits for it, and no call is accepted once `close` has begun.
 *
 * @throws SessionLostError only if the connection is for one session; UnavailableError if no session can be opened, and
 * ClosedError: nothing was done. Otherwise as `commitExactlyOnce`
 */
export function commitExactlyOnceAcrossSessions(
  connection: Connection,
  request: ExactlyOnceRequest,
  signal: AbortSignal,
): Promise<ExactlyOnceResult> {
  return connection.track(sessionAfterSession(connection, request, signal));
}

async function sessionAfterSession(
  connection: Connection,
  request: ExactlyOnceRequest,
  signal: AbortSignal,
): Promise<ExactlyOnceResult> {
  for (;;) {
    const session = await raceSignal(connection.session(), signal);
    try {
      return await commitExactlyOnce(session, request, signal);
    } catch (error) {
      // Nothing was done, and no copy can be applied any more.
      if (!isConclaveError(error, 'SESSION_LOST')) throw error;
    }
  }
}

async function attempt(
  session: Session,
  parts: ExactlyOnceParts,
  receipt: Receipt,
  signal: AbortSignal,
): Promise<ExactlyOnceResult> {
  const { runtime } = session.options;
  signal.throwIfAborted();
  return commitAndSettle<ExactlyOnceResult>(session, {
    probes: ['once.send', 'once.done'],
    if: [compare.modRevision(receipt.key, '=', receipt.modRevision), ...parts.if],
    then: [put(receipt.key, receipt.value, { lease: session.leaseId }), ...parts.then],
    else: [get(receipt.key), ...(parts.else ?? [])],
    namesOtherLeases: true,
    done: ({ revision, responses }) => ({ isDone: true, revision, responses: responses.slice(1) }),
    doneBefore: ({ responses }) => doneBy(receipt, kvsOf(responses.slice(0, 1))[0]),
    refused: ({ revision, responses }) => ({ isDone: false, revision, responses: responses.slice(1) }),
    settle: async (error) => {
      if (isSpaceExceeded(error)) return settleWithoutSpace(session, receipt, error);
      // Who gives up would like to know as well.
      const grace = { signal, graceMs: session.requestTimeoutMs };
      const kv = await withGrace(runtime, grace, (over) => settle(session, receipt.key, over)).catch(
        (why: unknown) => {
          throw stillUnknown(error, why);
        },
      );
      return doneBy(receipt, kv);
    },
  });
}

/** What is deleted together. One of the conditions has to name the revision of something that goes with it: a copy does nothing then. */
export interface Removal {
  readonly if: readonly Compare[];
  readonly then: readonly RemoveOp[];
}

/**
 * Deletes keys if the conditions hold. Of all callers that try, exactly one gets true. Works while the store is over its quota,
 * where there is no space for a receipt.
 *
 * @throws as `commitExactlyOnceAcrossSessions`
 */
export async function removeAllExactlyOnce(
  connection: Connection,
  removal: Removal,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    const { isDone } = await commitExactlyOnceAcrossSessions(connection, removal, signal);
    return isDone;
  } catch (error) {
    if (!isSpaceExceeded(error)) throw error;
    const { succeeded } = await connection.store.txn(removal, { signal });
    return succeeded;
  }
}

/** Deletes a key unless it was deleted, or deleted and put again, since it was read: as `removeAllExactlyOnce`. */
export function removeExactlyOnce(
  connection: Connection,
  { key, createRevision }: KeyValue,
  signal: AbortSignal,
): Promise<boolean> {
  const removal = { if: [compare.createRevision(key, '=', createRevision)], then: [remove(key)] };
  return removeAllExactlyOnce(connection, removal, signal);
}

/** That it was done, if the receipt says so. */
function doneBy({ value }: Receipt, kv: KeyValue | undefined): ExactlyOnceResult | undefined {
  if (kv === undefined || toText(kv.value) !== value) return undefined;
  return { isDone: true, revision: kv.modRevision, responses: undefined };
}

/** @returns the receipt as it stands when no copy sent before can be applied any more */
async function settle(session: Session, key: string, signal: AbortSignal): Promise<KeyValue | undefined> {
  try {
    const { results } = await raceSignal(session.epoch.fenceThenRead([get(key)]), signal);
    return results[0]?.kvs[0];
  } catch (error) {
    if (!session.signal.aborted) throw error;
  }
  return readAsItEnded(session, key, signal);
}

/**
 * The fence needs space as well. But the store has answered, and what crosses its quota is applied all the same: then the
 * receipt is there.
 *
 * @throws `error` if it is not
 */
async function settleWithoutSpace(
  session: Session,
  receipt: Receipt,
  error: OutcomeUnknownError,
): Promise<ExactlyOnceResult> {
  const { kvs } = await session.store.get(receipt.key).catch(() => ({ kvs: [] }));
  const done = doneBy(receipt, kvs[0]);
  if (!done) throw error;
  return done;
}

function stillUnknown(error: OutcomeUnknownError, why: unknown): OutcomeUnknownError {
  const reason = why instanceof Error ? why.message : String(why);
  return new OutcomeUnknownError(`${error.message}; finding out was given up: ${reason}`, { cause: error });
}
