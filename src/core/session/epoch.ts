import { detached } from '../../base/callback-context.js';
import { isConclaveError, NotFoundError } from '../../base/errors.js';
import { dequeueReads, type PendingRead, type Reading } from '../../store/read/read-batcher.js';
import { fastBackoff, isStoreOpen, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { Runtime } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { compare, get, type GetOp, type NumberCompare, put } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { Store } from '../../store/store.js';
import type { SessionKeyRevisions } from './open-lease.js';

/**
 * Resolves the outcome of requests whose response was lost.
 *
 * Such a request may still be applied at any later time. Every request that creates something therefore
 * checks that the mod revision of the session key, called the epoch, is unchanged. To resolve an outcome, the
 * session key is written again ("fence, then read"). After that, no earlier request can be applied, and the
 * reads in the same transaction show the final outcome.
 */
export class Epoch {
  readonly #store: Store;
  readonly #runtime: Runtime;
  /** Reads the session key. Pass the result to `observe`. */
  readonly read: GetOp;
  readonly #key: string;
  readonly #leaseId: bigint;
  readonly #createRevision: bigint;
  readonly #ended: AbortSignal;
  readonly #requestTimeoutMs: () => number;
  readonly #onGone: () => void;
  readonly #onRejected: () => void;
  #modRevision: bigint;
  #guard: NumberCompare | undefined;
  #pending: PendingRead[] = [];
  #bumping = false;

  /** Calls `onGone` when it finds that the session key has been deleted. */
  constructor(
    store: Store,
    runtime: Runtime,
    { key, leaseId, kv, requestTimeoutMs, ended, onGone, onRejected = () => {} }: EpochOptions,
  ) {
    this.#store = store;
    this.#runtime = runtime;
    this.#key = key;
    this.read = get(key);
    this.#leaseId = leaseId;
    this.#createRevision = kv.createRevision;
    this.#modRevision = kv.modRevision;
    this.#ended = ended;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#onGone = onGone;
    this.#onRejected = onRejected;
  }

  /** The latest known mod revision of the session key. The key existed at this revision. */
  get revision(): bigint {
    return this.#modRevision;
  }

  /**
   * Returns the comparison that every transaction must include if it creates or overwrites a key. It fails
   * once the epoch has advanced.
   */
  guard(): NumberCompare {
    if (this.#guard?.operand !== this.#modRevision)
      this.#guard = compare.modRevision(this.#key, '=', this.#modRevision);
    return this.#guard;
  }

  /**
   * Updates the epoch from the session key in a response.
   *
   * @param guard the result of `guard()` that the request contained
   * @returns false if the session key is gone, or if a snapshot restore has rolled it back, after which every
   *   guard would fail
   */
  observe(kv: KeyValue | undefined, guard?: NumberCompare): boolean {
    if (kv?.createRevision !== this.#createRevision || kv.modRevision < (guard?.operand ?? 0n)) {
      this.#onGone();
      return false;
    }
    if (kv.modRevision > this.#modRevision) this.#modRevision = kv.modRevision;
    return true;
  }

  /**
   * Guarantees that no request sent before this call is applied after the returned revision, and reads `ops`
   * at that revision. Retries until etcd responds, even after errors that are normally final, such as a
   * revoked permission. Calls made while a fence is in flight are batched into the next transaction.
   *
   * @throws SessionLostError if the session is lost first; no request that depends on the session's lease can
   *   be applied after that
   */
  fenceThenRead(ops: readonly GetOp[]): Promise<Reading> {
    const fenced = this.fenceThenTryRead(ops).catch(() => this.#bump(ops, isStoreOpen));
    return raceSignal(fenced, this.#ended);
  }

  /**
   * Like `fenceThenRead`, but gives up if etcd accepts the fence and rejects the reads.
   *
   * @throws the error that etcd rejected the reads with. The fence is in effect, so the earlier requests may
   *   have been applied, but none can be applied later.
   * @throws SessionLostError
   */
  async fenceThenTryRead(ops: readonly GetOp[]): Promise<Reading> {
    const fenced = new Promise<Reading>((resolve) => this.#pending.push({ ops, resolve }));
    if (!this.#bumping) void detached(() => this.#drain());
    return raceSignal(fenced, this.#ended);
  }

  async #drain(): Promise<void> {
    this.#bumping = true;
    while (this.#pending.length > 0 && !this.#ended.aborted) {
      const batch = dequeueReads(this.#pending, maxBatchOps);
      // Rejects only if the store is closed or the session is lost, which callers detect through `#ended`.
      await this.#serveTogether(batch)
        .catch(() => this.#serveSeparately(batch))
        .catch(() => {});
    }
    this.#bumping = false;
  }

  async #serveTogether(batch: readonly PendingRead[]): Promise<void> {
    const reads = batch.flatMap(({ ops }) => ops);
    const { revision, results } = await this.#bump(reads, isUnavailableOrUnknown);
    let next = 0;
    for (const { ops, resolve } of batch) {
      resolve({ revision, results: results.slice(next, next + ops.length) });
      next += ops.length;
    }
  }

  /**
   * Serves a batch that etcd rejected. If etcd rejects even a fence without reads, no outcome can be
   * resolved, and every caller has to wait. After that fence, a rejection concerns only the caller whose
   * reads caused it.
   */
  async #serveSeparately(batch: readonly PendingRead[]): Promise<void> {
    await this.#bump([], isStoreOpen);
    for (const { ops, resolve } of batch) resolve(this.#bump(ops, isUnavailableOrUnknown));
  }

  async #bump(reads: readonly GetOp[], shouldRetry: (error: unknown) => boolean): Promise<Reading> {
    this.#ended.throwIfAborted();
    const response = await retry(
      this.#runtime,
      () =>
        this.#store.commitAlone(
          {
            if: [compare.createRevision(this.#key, '=', this.#createRevision)],
            then: [put(this.#key, '', { ignoreValue: true, lease: this.#leaseId }), ...reads],
          },
          { timeoutMs: this.#requestTimeoutMs(), signal: this.#ended },
        ),
      {
        signal: this.#ended,
        backoff: fastBackoff,
        shouldRetry: (error) => {
          if (error instanceof NotFoundError) this.#onGone();
          if (reads.length === 0 && isConclaveError(error, 'AUTH')) this.#onRejected();
          return !this.#ended.aborted && shouldRetry(error);
        },
      },
    );
    if (!response.succeeded) {
      this.#onGone();
      throw this.#ended.reason;
    }
    const { revision } = response.header;
    if (revision > this.#modRevision) this.#modRevision = revision;
    return { revision, results: response.responses.slice(1) as readonly GetResult[] };
  }
}

export interface EpochOptions {
  readonly key: string;
  readonly leaseId: bigint;
  /** The revisions of the session key at creation. */
  readonly kv: SessionKeyRevisions;
  /** Returns how long to wait for the response to an epoch bump before resending it. */
  readonly requestTimeoutMs: () => number;
  /** Aborts when the session is lost or closed. */
  readonly ended: AbortSignal;
  readonly onGone: () => void;
  /** Called when etcd rejects the fence itself, so that no outcome can be resolved. */
  readonly onRejected?: () => void;
}
