import { isConclaveError } from '../../base/errors.js';
import { nameCall } from '../../base/name-call.js';
import { get, type KeyRange } from '../model/operations.js';
import { readTogether } from '../read/read-together.js';
import type { GetResult } from '../model/results.js';
import { maxBatchOps } from '../request/txn-limit.js';
import type { Store } from '../store.js';

interface Read {
  readonly range: KeyRange;
  readonly resolve: (result: GetResult) => void;
  readonly reject: (error: unknown) => void;
}

/** Reads from a single revision, which the first read determines. Concurrent reads share one round trip. */
export class SnapshotReader {
  readonly #store: Store;
  readonly #signal: AbortSignal;
  readonly #waiting: Read[] = [];
  #isBusy = false;
  #revision = 0n;
  #isUnreadable = false;

  constructor(store: Store, signal: AbortSignal) {
    this.#store = store;
    this.#signal = signal;
  }

  /** The snapshot revision, or 0n until the first read completes. */
  get revision(): bigint {
    return this.#revision;
  }

  /**
   * Whether the revision has been compacted, or a lagging member has not reached it. If so, a new reader is
   * needed.
   */
  get isUnreadable(): boolean {
    return this.#isUnreadable;
  }

  read(range: KeyRange): Promise<GetResult> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ range, resolve, reject });
      if (!this.#isBusy) void this.#drain();
    });
  }

  async #drain(): Promise<void> {
    this.#isBusy = true;
    await Promise.resolve(); // lets reads that start in the same tick join the batch
    while (this.#waiting.length > 0) await this.#readAll(this.#waiting.splice(0, maxBatchOps));
    this.#isBusy = false;
  }

  async #readAll(reads: readonly Read[]): Promise<void> {
    const ops = reads.map(({ range }) => get(range, { revision: this.#revision }));
    try {
      const { revision, results } = await readTogether(this.#store, ops, { signal: this.#signal });
      this.#revision ||= revision;
      reads.forEach(({ resolve }, i) => resolve(results[i] as GetResult));
    } catch (error) {
      this.#isUnreadable ||= isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION');
      for (const { reject } of reads) reject(nameCall(error, 'atomically', this.#signal));
    }
  }
}
