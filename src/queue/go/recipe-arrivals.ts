import { CompactedError, type ConclaveError } from '../../base/errors.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import type { KeyRange } from '../../store/model/operations.js';
import type { Store } from '../../store/store.js';
import type { Watch } from '../../store/watch/watch.js';

/** How often to read again even if the watch is silent: some versions of etcd lose events (3.4.23 around compactions). */
const recheckMs = 15_000;

/**
 * Tells when to read a range again, because something may have been put there since the last read.
 *
 * Uses one watch, from the first call of `after` until `close`. The watch starts at the store's current revision: one that
 * starts in the past is served by the server's 100 ms loop. It may miss what was put between the read and its start, so its
 * start is also a reason to read again.
 */
export class Arrivals {
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #range: KeyRange;
  #watch: Watch | undefined;
  /** The latest revision at which something may have been put. */
  #latest = 0n;
  #wake: ((error?: ConclaveError) => void) | undefined;

  constructor(store: Store, runtime: Runtime, range: KeyRange) {
    this.#store = store;
    this.#runtime = runtime;
    this.#range = range;
  }

  /**
   * Resolves when something may have been put after `revision`.
   *
   * @throws the signal's reason; AuthError, ClosedError if the watch has ended for good
   */
  async after(revision: bigint, signal: AbortSignal): Promise<void> {
    let recheck: Timer | undefined;
    const messages = new Promise<void>((resolve, reject) => {
      recheck = this.#runtime.setTimer(recheckMs, resolve, { background: true });
      this.#wake = (error) => {
        if (error) reject(error);
        else if (this.#latest > revision || this.#watch === undefined) resolve();
      };
    });
    if (this.#watch === undefined) this.#open();
    else this.#wake?.();
    try {
      await raceSignal(messages, signal);
    } finally {
      recheck?.cancel();
      this.#wake = undefined;
    }
  }

  close(): void {
    this.#watch?.cancel();
  }

  #open(): void {
    const come = (revision: bigint): void => {
      if (revision > this.#latest) this.#latest = revision;
      this.#wake?.();
    };
    this.#watch = this.#store.listen(
      this.#range,
      { exclude: ['delete'] },
      {
        created: (revision) => {
          this.#runtime.probe('recipe.watching');
          come(revision);
        },
        events: come,
        ended: (error) => {
          this.#watch = undefined;
          this.#latest = 0n; // another store may be behind
          this.#wake?.(error instanceof CompactedError ? undefined : error);
        },
      },
    );
  }
}
