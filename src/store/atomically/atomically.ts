import { ConflictError, InvalidRequestError, isConclaveError } from '../../base/errors.js';
import { plural } from '../../base/format.js';
import { nameCall } from '../../base/name-call.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { checkOptions, raceSignal, Wait, type WaitOptions } from '../../base/wait.js';
import type { ChangeSet } from './change-set.js';
import { commit, type Committed } from './commit.js';
import { fastBackoff, retry } from '../request/retry.js';
import { SnapshotReader } from './snapshot-reader.js';
import { Staged, type Transaction } from './staged.js';
import type { Store } from '../store.js';

/**
 * Options for `atomically`. `timeoutMs` and `signal` take effect only between steps: once the writes are
 * sent, the call waits for the response.
 */
export interface AtomicOptions extends WaitOptions {
  /** The maximum number of times to run the function. @default Infinity */
  readonly maxAttempts?: number | undefined;
}

/** The maximum number of keys listed in an error message. */
const maxListedKeys = 3;

/**
 * Reads and writes several keys in an optimistic transaction. Runs `body`, then commits its puts and removes
 * atomically, provided that none of the keys it read or wrote has changed. On a conflict, it runs `body`
 * again after a backoff. Because `body` may run several times, it should have no other side effects.
 *
 * ```ts
 * const count = await atomically(store, async (txn) => {
 *   const next = Number((await txn.getText('visits')) ?? 0) + 1;
 *   txn.put('visits', String(next));
 *   return next;
 * });
 * ```
 *
 * Guarantees:
 * - Transactions are serializable. `body` reads from a single revision, even in an attempt that later
 *   conflicts.
 * - The writes are applied exactly once, even if a response is lost, or the call rejects with
 *   `OutcomeUnknownError`.
 *
 * Each group of concurrent reads costs one round trip, and the commit costs another. A read-only body commits
 * nothing. Keys that are written without being read are read at the end, in one extra round trip. A nested
 * `atomically` call is an independent transaction.
 *
 * If the response to the commit is lost, the writes are resent in a way that cannot apply them twice, which
 * often resolves the outcome. It does not if other clients may have written the same values concurrently, or
 * if all written keys are new. The call then rejects with `OutcomeUnknownError`, and the message states
 * whether a delayed request may still be applied. `conclave.atomically` resolves these cases too.
 *
 * Behind Envoy, which may resend a request, the commit also writes a receipt. If the user's role or etcd's
 * limits do not allow that, as for deletes over quota, or if another proxy resends requests, `body` can be
 * committed twice.
 *
 * @param body receives the transaction to read and write with. Its return value is the result of the call. If
 *   it throws, nothing is written and the error is rethrown.
 * @throws ConflictError after `maxAttempts`, listing the conflicting keys; WaitTimeoutError; the signal's
 *   reason
 * @throws UnavailableError, in which case nothing was written; OutcomeUnknownError; InvalidRequestError if
 *   the transaction exceeds etcd's limits (by default 126 keys read or written, and 1.5 MB); NotFoundError if
 *   a lease does not exist; AuthError
 */
export function atomically<T>(
  store: Store,
  body: (txn: Transaction) => T | Promise<T>,
  options: AtomicOptions = {},
): Promise<T> {
  return runAtomically({ store, commit: (change) => commit(store, change) }, body, options);
}

/** A strategy for committing the writes of a transaction. @internal */
export interface Committer {
  readonly store: Store;
  readonly commit: (change: ChangeSet, signal: AbortSignal) => Promise<Committed>;
}

/** Implements `atomically` with a custom commit strategy. @internal */
export async function runAtomically<T>(
  committer: Committer,
  body: (txn: Transaction) => T | Promise<T>,
  options: AtomicOptions,
): Promise<T> {
  checkOptions(options, ['timeoutMs', 'signal', 'maxAttempts'], 'atomically');
  if (typeof body !== 'function') throw new TypeError('atomically: body must be a function');
  const { maxAttempts = Infinity, timeoutMs, signal } = options;
  if (maxAttempts !== Infinity) checkIntegerRange(maxAttempts, 'atomically: maxAttempts');
  const { runtime } = committer.store;
  using wait = Wait.start(runtime, { timeoutMs: timeoutMs ?? Infinity, signal }, 'atomically');
  wait.store = committer.store;
  let conflicts = 0;
  return await retry(runtime, () => attempt(committer, body, wait.signal), {
    signal: wait.signal,
    backoff: fastBackoff,
    shouldRetry: (error) => {
      if (!(error instanceof AttemptConflict)) return false;
      conflicts++;
      const reason = `conflicted with other writers ${conflicts} ${plural(conflicts, 'time')}, most recently on ${error.on}`;
      wait.setReason(reason);
      if (wait.immediate) throw wait.timeout();
      if (conflicts >= maxAttempts) throw new ConflictError(`atomically: ${reason}`);
      return true;
    },
  });
}

/** Signals that an attempt conflicted, because other clients changed keys that it depended on. */
class AttemptConflict extends Error {
  readonly on: string;

  constructor(keys: readonly string[]) {
    super();
    const named = keys.slice(0, maxListedKeys).map((key) => JSON.stringify(key));
    const others = keys.length - named.length;
    this.on =
      named.join(', ') + (others > 0 ? ` and ${others} more` : '') ||
      'a revision that was no longer readable';
  }
}

async function attempt<T>(
  { store, commit: commitChange }: Committer,
  body: (txn: Transaction) => T | Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  signal.throwIfAborted();
  const snapshot = new SnapshotReader(store, signal);
  const staged = new Staged(snapshot, signal);
  let result: T;
  let change: ChangeSet | undefined;
  try {
    const running = (async () => body(staged))();
    result = await raceSignal(running, signal);
    change = await staged.end();
  } catch (error) {
    if (snapshot.isUnreadable) throw new AttemptConflict([]);
    throw error;
  } finally {
    staged.close();
  }
  if (!change) return result;
  signal.throwIfAborted();
  const changed = await commitChange(change, signal).catch((error: unknown) => {
    throw explained(nameCall(error, 'atomically', signal), change);
  });
  if (changed) throw new AttemptConflict(changed);
  return result;
}

/** Adds the key counts to etcd's error, which says only that there were too many operations. */
function explained(error: unknown, { keys, ranges, writes }: ChangeSet): unknown {
  if (!isConclaveError(error, 'INVALID_REQUEST') || !/too many operations/.test(error.message)) return error;
  const summary = `the transaction depends on ${keys.length + ranges.length} keys and ranges and writes ${writes.length}`;
  return new InvalidRequestError(
    `atomically: ${summary}, which exceeds etcd's limit on operations per transaction (--max-txn-ops)`,
    {
      cause: error,
    },
  );
}
