import { isConclaveError } from '../../base/errors.js';
import { type Link, LinkedList } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { GetOp } from '../model/operations.js';
import { readTogether } from '../read/read-together.js';
import type { GetResult } from '../model/results.js';
import { unthrottledStore } from '../traffic-classes.js';
import { maxBatchOps } from '../request/txn-limit.js';
import type { Store } from '../store.js';

/**
 * How often to re-read the watched keys even if no event has arrived. Some etcd versions drop watch events.
 * For example, 3.4.23 drops them around compactions.
 */
export const resyncIntervalMs = 15_000;
/**
 * The maximum number of keys that one batch reads. Each key may need its own operation, so this stays just
 * below etcd's limit of 128 operations per transaction. It also keeps responses small, because a response
 * with thousands of keys would block the event loop.
 */
const maxKeysPerRead = maxBatchOps;

/** The reads that one watcher contributes to a resync. */
export interface ResyncRead {
  readonly reads: readonly GetOp[];
  /** The approximate number of keys that the reads return. */
  readonly keyCount: number;
  readonly onResult: (revision: bigint, results: readonly GetResult[]) => void;
  /** Called with an `AuthError` for these reads. */
  readonly onRejected?: ((error: unknown) => void) | undefined;
}

export interface Resyncable {
  resyncRead(): ResyncRead;
}

export interface PeriodicResyncOptions {
  /**
   * The delay between two batches of reads. A delay limits the request rate to one batch per delay, no matter
   * how many watchers there are. In exchange, the more watchers there are, the less often each is resynced.
   *
   * @default 0
   */
  readonly batchDelayMs?: number;
}

/** Periodically re-reads the keys that a client watches, because some etcd versions drop watch events. */
export class PeriodicResync {
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #batchDelayMs: number;
  readonly #watchers = new LinkedList<Resyncable>();
  /** The watchers that remain in this round, in reverse order. */
  #due: Link<Resyncable>[] = [];
  #timer: Timer | undefined;
  #isRunning = false;

  constructor(store: Store, runtime: Runtime, { batchDelayMs = 0 }: PeriodicResyncOptions = {}) {
    this.#store = unthrottledStore(store);
    this.#runtime = runtime;
    this.#batchDelayMs = batchDelayMs;
  }

  /** Registers a watcher. @returns a handle to pass to `remove` */
  add(watcher: Resyncable): Link<Resyncable> {
    if (this.#watchers.isEmpty && !this.#isRunning) this.#schedule();
    return this.#watchers.add(watcher);
  }

  /** Unregisters a watcher. Idempotent. */
  remove(watcher: Link<Resyncable>): void {
    this.#watchers.remove(watcher);
    if (this.#watchers.isEmpty) this.#timer?.cancel();
  }

  #schedule(): void {
    const delayMs = this.#due.length > 0 ? this.#batchDelayMs : resyncIntervalMs;
    this.#timer = this.#runtime.setTimer(delayMs, () => void this.#resync(), {
      background: true,
      isFaultCheck: true,
    });
  }

  /** Sends the batches sequentially, so that thousands of watchers do not cause a burst. Never rejects. */
  async #resync(): Promise<void> {
    this.#isRunning = true;
    if (this.#due.length === 0) this.#due = [...this.#watchers.links()].reverse();
    do await this.#read(this.#nextBatch());
    while (this.#due.length > 0 && this.#batchDelayMs === 0);
    this.#isRunning = false;
    if (!this.#watchers.isEmpty) this.#schedule();
  }

  /** Collects as many reads as fit in one request. */
  #nextBatch(): readonly ResyncRead[] {
    const batch: ResyncRead[] = [];
    let count = 0;
    for (let link = this.#due.at(-1); link; link = this.#due.at(-1)) {
      const resyncRead = link.isLinked ? link.value.resyncRead() : undefined;
      if (batch.length > 0 && resyncRead && count + resyncRead.keyCount > maxKeysPerRead) break;
      this.#due.pop();
      if (resyncRead) batch.push(resyncRead);
      count += resyncRead?.keyCount ?? 0;
    }
    return batch;
  }

  async #read(batch: readonly ResyncRead[]): Promise<void> {
    if (batch.length === 0) return;
    try {
      const { revision, results } = await readTogether(
        this.#store,
        batch.flatMap(({ reads }) => reads),
      );
      let next = 0;
      for (const { reads, onResult } of batch) {
        onResult(revision, results.slice(next, next + reads.length));
        next += reads.length;
      }
    } catch (error) {
      // An AuthError may concern the keys of only one watcher, so retry each watcher's reads separately.
      // After any other error, wait for the next resync.
      if (!isConclaveError(error, 'AUTH')) return;
      if (batch.length === 1) return batch[0]?.onRejected?.(error);
      for (const resyncRead of batch) await this.#read([resyncRead]);
    }
  }
}
