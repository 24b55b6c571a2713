/*
 * Bulk deletions must work over quota, where no receipt can be written. Each compares the revisions that it has read,
 * so it is safe to resend, but its response may then describe a duplicate.
 */
import { type AbortableCall, abortableWrites } from '../../base/abort-options.js';
import { isConclaveError } from '../../base/errors.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { compare, get, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import { bytesPerTransaction, combineMoves, type Move } from '../model/batch.js';
import { type BulkControl, type BulkCounts, controlIn } from '../model/bulk-control.js';

interface RemoveOptions {
  /** The count that the keys add to, if any. */
  readonly countAs?: keyof BulkCounts;
  /** Returns the deletion of a key and of those that belong to it. It must compare the key's revision. */
  readonly removalOf?: (kv: KeyValue) => Move;
}

/** For how many of the store's timeouts a deletion is resent. Each silently lost response uses up one. */
const resendTimeouts = 3;

/** Sends the deletions of one bulk change, and keeps its count. */
export class BulkWriter {
  readonly control: BulkControl;
  readonly #client: ClientContext;
  readonly #call: AbortableCall;
  readonly #counts = { jobs: 0, records: 0 };
  #hasSent = false;
  #isOverQuota = false;

  /** @param options the caller's options, which may have a `BulkControl` */
  constructor(client: ClientContext, call: AbortableCall, options: unknown) {
    this.#client = client;
    this.#call = call;
    this.control = controlIn(options);
  }

  get count(): number {
    return this.#counts.jobs;
  }

  /** Whether etcd has rejected a write of this call for its quota. Later requests must then only delete. */
  get isOverQuota(): boolean {
    return this.#isOverQuota;
  }

  /** Runs the whole change. @returns its count */
  async run(work: () => Promise<void>): Promise<number> {
    await abortableWrites(this.#call, () => this.#hasSent || this.count > 0, work);
    return this.count;
  }

  /** Counts a write whose outcome is known. @throws the reason of `control.stop` */
  addToCount(count: number, kind: keyof BulkCounts = 'jobs'): void {
    this.#counts[kind] += count;
    this.control.onCounts?.({ ...this.#counts });
    this.control.stop?.throwIfAborted();
  }

  /**
   * Sends a deletion, and resends it if it or its response is lost. Sends nothing after the call was stopped.
   *
   * @returns `isResent` if an earlier request may have been applied
   * @throws OutcomeUnknownError or UnavailableError if that keeps happening
   */
  async send<T>(request: () => Promise<T>): Promise<{ readonly result: T; readonly isResent: boolean }> {
    const { runtime, store, closing } = this.#client;
    const deadline = runtime.now() + resendTimeouts * store.timeoutMs;
    let unknown: Error | undefined;
    const attempt = (): Promise<T> => {
      closing.throwIfAborted();
      this.#call.signal?.throwIfAborted();
      this.#hasSent = true;
      return request();
    };
    const shouldRetry = (error: unknown): boolean => {
      if (!isUnavailableOrUnknown(error)) return false;
      if (isConclaveError(error, 'OUTCOME_UNKNOWN')) unknown = error;
      this.#isOverQuota ||= isSpaceExceeded(error);
      if (closing.aborted || runtime.now() >= deadline) throw unknown ?? error;
      return true;
    };
    const result = await retry(runtime, attempt, { backoff: fastBackoff, shouldRetry });
    return { result, isResent: unknown !== undefined };
  }

  /**
   * Deletes the keys that are unchanged since they were read, in atomic batches. Without a receipt or a response, a
   * batch counts if none of it is left.
   */
  async remove(
    kvs: readonly KeyValue[],
    { countAs, removalOf = removalOfKey }: RemoveOptions = {},
  ): Promise<void> {
    const { store } = this.#client;
    for (let left = kvs.map((kv) => ({ kv, move: removalOf(kv) })); left.length > 0;) {
      const all = left;
      const { batch, result, isResent } = await store.txnLimit.adapt(async () => {
        const leading = all.slice(0, countFitting(all, store.txnLimit.scale(maxBatchOps)));
        const move = combineMoves(leading.map((each) => each.move));
        return { batch: leading, ...(await this.send(() => this.#commit(move))) };
      });
      const reads = result ? [] : batch.map(({ kv }) => get(kv.key, { keysOnly: true }));
      const current = await readInBatches(store, reads, this.#call.signal);
      const unchanged = batch.filter(({ kv }, i) => current[i]?.kvs[0]?.modRevision === kv.modRevision);
      const isInDoubt = isResent || (this.#isOverQuota && store.mayDuplicate);
      const isRemoved = result || (isInDoubt && unchanged.length === 0);
      if (countAs && isRemoved) this.addToCount(batch.length, countAs);
      left = [...unchanged, ...all.slice(batch.length)];
    }
  }

  /** Writes a receipt while etcd has room for one, so that concurrent calls count each key once. */
  async #commit(move: Move): Promise<boolean> {
    const client = this.#client;
    const { what, signal } = this.#call;
    const withReceipt = async (wait: Wait): Promise<boolean> =>
      (await commitExactlyOnceAcrossSessions(client, move, wait.signal)).isDone;
    try {
      if (!this.#isOverQuota) return await withStoreTimeout(client, what, withReceipt, signal);
    } catch (error) {
      if (!isSpaceExceeded(error)) throw error;
      this.#isOverQuota = true;
    }
    return (await client.store.txn(move, { signal })).succeeded;
  }
}

function removalOfKey({ key, modRevision }: KeyValue): Move {
  return { if: [compare.modRevision(key, '=', modRevision)], then: [remove(key)] };
}

/** Returns how many leading removals fit in one commit, and at least 1. etcd loads each value that it compares. */
function countFitting(
  removals: readonly { readonly kv: KeyValue; readonly move: Move }[],
  maxOps: number,
): number {
  let ops = 0;
  let bytes = 0;
  for (const [i, { kv, move }] of removals.entries()) {
    ops += move.then.length;
    bytes += kv.value.length + (move.if.length + 2 * move.then.length) * kv.key.length;
    if (i > 0 && (ops > maxOps || bytes > bytesPerTransaction)) return i;
  }
  return removals.length;
}
