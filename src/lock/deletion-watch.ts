import { CompactedError, type ConclaveError } from '../base/errors.js';
import type { Store } from '../store/store.js';
import type { Watch, WatchListener } from '../store/watch/watch.js';

export interface DeletionListener {
  /** Called when `changedAt` has advanced. */
  wake(): void;
  /** Called if the watch fails permanently. */
  fail(error: ConclaveError): void;
}

/**
 * Watches one key for deletions. It reports revisions instead of events, so it can serve one ticket after
 * another that reuses the key: a ticket that existed at some revision may be gone if `changedAt` is later.
 */
export class DeletionWatch implements WatchListener {
  readonly key: Uint8Array;
  listener: DeletionListener;
  /** The revision of the latest deletion, or of the start of the watch, which may have missed a deletion. */
  changedAt = 0n;
  readonly #store: Store;
  readonly #seenAt: bigint;
  /** Undefined once the watch has failed. */
  #watch: Watch | undefined;

  /** @param seenAt a revision at which the key existed */
  constructor(store: Store, key: Uint8Array, seenAt: bigint, listener: DeletionListener) {
    this.key = key;
    this.listener = listener;
    this.#store = store;
    this.#seenAt = seenAt;
    this.#watch = this.#open();
  }

  get hasFailed(): boolean {
    return this.#watch === undefined;
  }

  /** Records that the ticket existed at `revision`, so a resumed watch need not request earlier events. */
  confirmExistsAt(revision: bigint): void {
    this.#watch?.skipThrough(revision);
  }

  end(): void {
    this.#watch?.cancel();
  }

  created(revision: bigint): void {
    const { runtime } = this.#store;
    runtime.probe('line.watching');
    if (revision > this.#seenAt) runtime.probe('line.filled');
    this.events(revision);
  }

  events(revision: bigint): void {
    this.changedAt = revision;
    this.listener.wake();
  }

  ended(error: ConclaveError): void {
    this.#watch = undefined;
    if (!(error instanceof CompactedError)) {
      this.listener.fail(error);
      return;
    }
    this.changedAt = 0n; // a replaced cluster may be at a lower revision
    this.#store.runtime.probe('line.compacted');
    this.#watch = this.#open();
  }

  /**
   * Watches without a start revision, because etcd delays a watch that starts at or before the current
   * revision. The waiter must therefore re-read to detect a deletion that happened before the watch started.
   */
  #open(): Watch {
    return this.#store.listen(this.key, deletions, this);
  }
}

const deletions = { exclude: ['put'] } as const;
