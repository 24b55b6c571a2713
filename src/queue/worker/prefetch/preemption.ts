import { toText } from '../../../base/bytes.js';
import { prefix } from '../../../store/model/operations.js';
import type { StoreEvent } from '../../../store/model/results.js';
import type { Watch, WatchListener } from '../../../store/watch/watch.js';
import type { QueueContext } from '../../model/context.js';
import { priorities } from '../../model/keys.js';
import type { Delivery } from '../delivery.js';
import type { JobSource } from '../run-jobs.js';

type Preemptors = 'pause' | 'pause or priority';

/** An event preempts the jobs whose priority is below its *rank*. The rank of a ready job is its priority. */
const pauseRank = Infinity;

/**
 * Watches for what would have kept a buffered job in the queue: a pause, a new limit, or a ready job of higher
 * priority. Jobs of the lowest priority that the worker has buffered cause no events.
 */
export class Preemption {
  readonly #context: QueueContext;
  readonly #onChange: () => void;
  readonly #consumer: JobSource;
  readonly #by: Preemptors;
  #watches: Watch[] = [];
  #groupWatch: Watch | undefined;
  /** The priority above which the lanes are watched, or Infinity if nothing is watched. */
  #watchedAbove = Infinity;
  /** The latest revision at which a job of each priority became ready, or the queue was paused. */
  readonly #revisionByRank = new Map<number, bigint>();
  /** The groups that were paused since the watches started, and still are. Undefined if groups are not watched. */
  #pausedGroups: Map<string, bigint> | undefined;

  /** @param onChange called when `affects` may have a new result */
  constructor(
    context: QueueContext,
    { consumer, by }: { consumer: JobSource; by: Preemptors },
    onChange: () => void,
  ) {
    this.#context = context;
    this.#consumer = consumer;
    this.#by = by;
    this.#onChange = onChange;
  }

  /** Makes sure that the watches cover this job, and every job claimed since `oldest`. */
  cover(delivery: Delivery, oldest: Delivery = delivery): void {
    const priority = this.#priorityOf(delivery);
    const needsGroups = delivery.group !== undefined && this.#consumer.hasStoredLimits;
    if (needsGroups && !this.#pausedGroups) this.#watchGroups(oldest);
    const isCovered = priority >= this.#watchedAbove;
    if (!isCovered) this.#watchAbove(priority, oldest);
  }

  #watchAbove(priority: number, oldest: Delivery): void {
    this.#cancelWatches();
    this.#watchedAbove = priority;
    const { client, layout, form } = this.#context;
    const options = { startRevision: oldest.fencingToken + 1n, exclude: ['delete'] } as const;
    const listener = this.#listener((revision, events) => this.#record(revision, events));
    const lanes = form.lanesOf(layout).above(priority);
    const targets = lanes ? [layout.controls, lanes] : [layout.controls];
    this.#watches = targets.map((target) => client.store.listen(target, options, listener));
  }

  /** Checks whether a covered job must go back to the queue. That is also the case if a watch has failed. */
  affects(delivery: Delivery): boolean {
    const priority = this.#priorityOf(delivery);
    const claimRevision = delivery.fencingToken;
    if (priority < this.#watchedAbove) return true; // the watches no longer cover it
    const groupPauseRevision = this.#pausedGroups?.get(delivery.group ?? '') ?? 0n;
    if (groupPauseRevision > claimRevision) return true;
    for (const [rank, revision] of this.#revisionByRank)
      if (rank > priority && revision > claimRevision) return true;
    return false;
  }

  close(): void {
    this.#cancelWatches();
    this.#watchedAbove = Infinity;
    this.#revisionByRank.clear();
    this.#groupWatch?.cancel();
    this.#groupWatch = undefined;
    this.#pausedGroups = undefined;
  }

  #watchGroups(oldest: Delivery): void {
    const { client, layout } = this.#context;
    const paused = new Map<string, bigint>();
    this.#pausedGroups = paused;
    const listener = this.#listener((revision, events) => {
      for (const { type, kv } of events) {
        const { group, name } = layout.limitIn(toText(kv.key));
        if (name !== 'paused') continue;
        if (type === 'put') paused.set(group, revision);
        else paused.delete(group);
        this.#onChange();
      }
    });
    const options = { startRevision: oldest.fencingToken + 1n };
    this.#groupWatch = client.store.listen(prefix(layout.groupLimits), options, listener);
  }

  #listener(events: WatchListener['events']): WatchListener {
    const ended = (): void => {
      this.close();
      this.#onChange();
    };
    return { created: () => {}, events, ended };
  }

  /** Only a pause outranks the highest priority. */
  #priorityOf({ job }: Delivery): number {
    return this.#by === 'pause' ? Math.max(...priorities) : job.body.priority;
  }

  #record(revision: bigint, events: readonly StoreEvent[]): void {
    const { layout, form } = this.#context;
    for (const { kv } of events) {
      const key = toText(kv.key);
      const isControl = key === layout.paused || key === layout.limits;
      const rank = isControl ? pauseRank : form.lanesOf(layout).priorityIn(key);
      this.#revisionByRank.set(rank, revision);
    }
    this.#onChange();
  }

  #cancelWatches(): void {
    for (const watch of this.#watches.splice(0)) watch.cancel();
  }
}
