import { CompactedError, type ConclaveError } from '../../base/errors.js';
import { raceSignal } from '../../base/wait.js';
import type { KeyRange } from '../../store/model/operations.js';
import type { Store } from '../../store/store.js';
import { resyncIntervalMs } from '../../store/watch/resync.js';
import type { Watch } from '../../store/watch/watch.js';

/**
 * Signals when a range should be read again because a key may have been written since the last read.
 *
 * It uses one watch, from the first call of `after` until `close`. The watch starts at the current revision,
 * because etcd serves a watch on older revisions from a loop that runs only every 100 ms. It can therefore
 * miss a write between the read and its own creation, so its creation also triggers a read.
 */
export class Arrivals {
  readonly #store: Store;
  readonly #range: KeyRange;
  #watch: Watch | undefined;
  /** The latest revision at which a key may have been written. */
  #latest = 0n;
  #wake: ((error?: ConclaveError) => void) | undefined;

  constructor(store: Store, range: KeyRange) {
    this.#store = store;
    this.#range = range;
  }

  /**
   * Resolves when a key may have been written after `revision`.
   *
   * @throws the signal's reason; AuthError or ClosedError if the watch has failed permanently
   */
  async after(revision: bigint, signal: AbortSignal): Promise<void> {
    const { promise: woken, resolve, reject }: PromiseWithResolvers<void> = Promise.withResolvers();
    const recheck = this.#store.runtime.setTimer(resyncIntervalMs, resolve, { background: true });
    this.#wake = (error) => {
      if (error) reject(error);
      else if (this.#latest > revision || this.#watch === undefined) resolve();
    };
    if (this.#watch === undefined) this.#open();
    else this.#wake();
    try {
      await raceSignal(woken, signal);
    } finally {
      recheck.cancel();
      this.#wake = undefined;
    }
  }

  close(): void {
    this.#watch?.cancel();
  }

  #open(): void {
    const advanceTo = (revision: bigint): void => {
      if (revision > this.#latest) this.#latest = revision;
      this.#wake?.();
    };
    this.#watch = this.#store.listen(
      this.#range,
      { exclude: ['delete'] },
      {
        created: (revision) => {
          this.#store.runtime.probe('recipe.watching');
          advanceTo(revision);
        },
        events: advanceTo,
        ended: (error) => {
          this.#watch = undefined;
          this.#latest = 0n; // the next watch may reach a cluster with lower revisions
          this.#wake?.(error instanceof CompactedError ? undefined : error);
        },
      },
    );
  }
}
