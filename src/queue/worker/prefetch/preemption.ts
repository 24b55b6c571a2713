import { toText } from '../../../base/bytes.js';
import type { StoreEvent } from '../../../store/model/results.js';
import type { Watch, WatchListener } from '../../../store/watch/watch.js';
import type { QueueContext } from '../../model/context.js';
import type { Delivery } from '../delivery.js';

/** The rank of a pause, which is above every priority. */
const pauseRank = Infinity;

/**
 * Watches for what would have kept a prefetched job in the queue: a pause, or a ready job of higher priority.
 * Jobs of the lowest priority that the worker has prefetched cause no events.
 */
export class Preemption {
  readonly #context: QueueContext;
  readonly #onChange: () => void;
  #watches: Watch[] = [];
  /** The priority above which the lanes are watched, or Infinity if nothing is watched. */
  #priority = Infinity;
  /** The latest revision at which a job of each priority became ready, or the queue was paused. */
  readonly #revisionByRank = new Map<number, bigint>();

  /** @param onChange called when `affects` may have a new result */
  constructor(context: QueueContext, onChange: () => void) {
    this.#context = context;
    this.#onChange = onChange;
  }

  /** Makes sure that the watches cover a job of this priority, and every job claimed since `oldest`. */
  cover(priority: number, oldest: Delivery): void {
    if (priority >= this.#priority) return;
    this.#cancelWatches();
    this.#priority = priority;
    const { client, layout } = this.#context;
    const options = { startRevision: oldest.fencingToken + 1n, exclude: ['delete'] } as const;
    const listener: WatchListener = {
      created: () => {},
      events: (revision, events) => this.#record(revision, events),
      ended: () => {
        this.close();
        this.#onChange();
      },
    };
    const lanes = layout.ready.above(priority);
    const targets = lanes ? [layout.paused, lanes] : [layout.paused];
    this.#watches = targets.map((target) => client.store.listen(target, options, listener));
  }

  /** Checks whether a covered job must go back to the queue. That is also the case if a watch has failed. */
  affects({ job, fencingToken: claimedAt }: Delivery): boolean {
    const { priority } = job.body;
    if (priority < this.#priority) return true;
    for (const [rank, revision] of this.#revisionByRank)
      if (rank > priority && revision > claimedAt) return true;
    return false;
  }

  close(): void {
    this.#cancelWatches();
    this.#priority = Infinity;
    this.#revisionByRank.clear();
  }

  #record(revision: bigint, events: readonly StoreEvent[]): void {
    const { layout } = this.#context;
    for (const { kv } of events) {
      const key = toText(kv.key);
      this.#revisionByRank.set(key === layout.paused ? pauseRank : layout.laneIn(key).priority, revision);
    }
    this.#onChange();
  }

  #cancelWatches(): void {
    for (const watch of this.#watches.splice(0)) watch.cancel();
  }
}
