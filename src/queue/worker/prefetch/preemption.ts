import { toText } from '../../../base/bytes.js';
import type { StoreEvent } from '../../../store/model/results.js';
import type { Watch, WatchListener } from '../../../store/watch/watch.js';
import type { QueueContext } from '../../model/context.js';
import { priorities } from '../../model/keys.js';
import type { Delivery } from '../delivery.js';

type Preemptors = 'pause' | 'pause or priority';

/** The rank of a pause, which is above every priority. */
const pauseRank = Infinity;

/**
 * Watches for what would have kept a buffered job in the queue: a pause, or a ready job of higher priority.
 * Jobs of the lowest priority that the worker has buffered cause no events.
 */
export class Preemption {
  readonly #context: QueueContext;
  readonly #onChange: () => void;
  readonly #by: Preemptors;
  #watches: Watch[] = [];
  /** The priority above which the lanes are watched, or Infinity if nothing is watched. */
  #priority = Infinity;
  /** The latest revision at which a job of each priority became ready, or the queue was paused. */
  readonly #revisionByRank = new Map<number, bigint>();

  /** @param onChange called when `affects` may have a new result */
  constructor(context: QueueContext, by: Preemptors, onChange: () => void) {
    this.#context = context;
    this.#by = by;
    this.#onChange = onChange;
  }

  /** Makes sure that the watches cover this job, and every job claimed since `oldest`. */
  cover(delivery: Delivery, oldest: Delivery = delivery): void {
    const priority = this.#priorityOf(delivery);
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
  affects(delivery: Delivery): boolean {
    const priority = this.#priorityOf(delivery);
    const claimedAt = delivery.fencingToken;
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

  /** Only a pause outranks the highest priority. */
  #priorityOf({ job }: Delivery): number {
    return this.#by === 'pause' ? Math.max(...priorities) : job.body.priority;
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
