import { type Batched, Batcher } from '../../base/batcher.js';
import { isConclaveError } from '../../base/errors.js';
import type { Wait } from '../../base/wait.js';
import { get, type KeyRange } from '../model/operations.js';
import { readTogether } from '../read/read-together.js';
import type { GetResult } from '../model/results.js';
import { maxBatchOps } from '../request/txn-limit.js';
import type { Store } from '../store.js';

/** Reads from a single revision, which the first read determines. Concurrent reads share one round trip. */
export class SnapshotReader {
  readonly #store: Store;
  readonly #wait: Wait;
  readonly #batcher = new Batcher<KeyRange, GetResult>((reads) => this.#readAll(reads), maxBatchOps);
  #revision = 0n;
  #isUnreadable = false;

  constructor(store: Store, wait: Wait) {
    this.#store = store;
    this.#wait = wait;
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
    return this.#batcher.add(range, this.#wait);
  }

  async #readAll(reads: readonly Batched<KeyRange, GetResult>[]): Promise<void> {
    const ops = reads.map(({ input }) => get(input, { revision: this.#revision }));
    try {
      const { revision, results } = await readTogether(this.#store, ops, { signal: this.#wait.signal });
      this.#revision ||= revision;
      reads.forEach(({ resolve }, i) => resolve(results[i] as GetResult));
    } catch (error) {
      this.#isUnreadable ||= isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION');
      throw error;
    }
  }
}
