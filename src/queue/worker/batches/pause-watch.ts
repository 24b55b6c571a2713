import type { Watch, WatchListener } from '../../../store/watch/watch.js';
import type { QueueContext } from '../../model/context.js';
import type { Delivery } from '../delivery.js';

/** Finds the jobs whose queue was paused after they were claimed. One watch serves all batches of a worker. */
export class PauseWatch {
  readonly #context: QueueContext;
  readonly #onChange: () => void;
  #watch: Watch | undefined;
  /** The revision of the latest pause. */
  #pausedAt = 0n;

  /** @param onChange called when `affects` may have a new result */
  constructor(context: QueueContext, onChange: () => void) {
    this.#context = context;
    this.#onChange = onChange;
  }

  /** Watches from the claim of this job, unless the watch is already running. */
  cover({ fencingToken: claimedAt }: Delivery): void {
    if (this.#watch) return;
    const { client, layout } = this.#context;
    const listener: WatchListener = {
      created: () => {},
      events: (revision) => {
        this.#pausedAt = revision;
        this.#onChange();
      },
      ended: () => {
        this.close();
        this.#onChange();
      },
    };
    const options = { startRevision: claimedAt + 1n, exclude: ['delete'] } as const;
    this.#watch = client.store.listen(layout.paused, options, listener);
  }

  /** Checks whether a covered job must go back to the queue. That is also the case if the watch has failed. */
  affects({ fencingToken: claimedAt }: Delivery): boolean {
    return !this.#watch || this.#pausedAt > claimedAt;
  }

  close(): void {
    this.#watch?.cancel();
    this.#watch = undefined;
    this.#pausedAt = 0n;
  }
}
