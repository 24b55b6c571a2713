import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { get, prefix } from '../../store/model/operations.js';
import type { StoreEvent } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import { ifReadable } from '../model/if-readable.js';
import { lanesIn, promoteAllWaiting, promoteWaiting } from './group-lanes.js';
import type { TaskLoop } from './reconcile.js';

/** How long changes are collected before their groups are checked. */
const collectMs = 3_000;
/** The number of events above which all groups are checked instead, which costs a read for each lane. */
const maxEvents = (lanes: number): number => Math.max(10, lanes / 10);

/**
 * Fills the slots that another process left free, because it crashed or never learned that its write was
 * applied. It checks each group in which a slot was freed or a job arrived. On a busy queue, it stops watching
 * until the next check and then checks all groups, so that it does not receive an event for each job.
 */
export class GroupWatch {
  readonly #loop: TaskLoop;
  #watches: readonly (() => void)[] = [];
  /** The group of each event since the last check. */
  #changed: string[] | 'all' = [];
  /** By the monotonic clock. */
  #checkAt = Infinity;
  #lanes = 0;
  /** The latest revision at which the queue is known to have had a group. */
  #neededAt = 0n;

  constructor(loop: TaskLoop) {
    this.#loop = loop;
  }

  /** Starts watching, unless the changes are already covered. @param revision at which a group existed */
  start(revision: bigint, startRevision: bigint = revision + 1n): void {
    if (revision > this.#neededAt) this.#neededAt = revision;
    if (this.#watches.length > 0 || this.#changed === 'all') return;
    const { layout } = this.#loop.context;
    this.#watches = [
      this.#loop.watch(layout.slots, { startRevision, exclude: ['put'] }, (events) =>
        this.#onEvents(events, (key) => layout.groupOfSlot(key)),
      ),
      this.#loop.watch(layout.grouped, { startRevision, exclude: ['delete'] }, (events) =>
        this.#onEvents(events, (key) => layout.laneIn(key).group),
      ),
    ];
  }

  /** Stops watching, unless a group has appeared after this revision. */
  stop(revision: bigint): void {
    if (this.#neededAt <= revision) this.#cancel();
  }

  /** Checks the groups that have changed, if it is time. Every pass must call it. */
  async check(): Promise<void> {
    const { context } = this.#loop;
    const { client, layout, signal } = context;
    if (client.runtime.now() < this.#checkAt) {
      this.#requestPass();
      return;
    }
    this.#checkAt = Infinity;
    if (this.#changed === 'all') {
      const { header, count } = await client.store.get(prefix(layout.groups), {
        countOnly: true,
        signal,
      });
      this.#lanes = count;
      this.#changed = [];
      if (count > 0) this.start(header.revision);
      await promoteAllWaiting(context);
      return;
    }
    for (const groups of chunks([...new Set(this.#changed.splice(0))], maxBatchOps)) {
      const reads = groups.flatMap(
        (group) => ifReadable(() => get(prefix(layout.group(group).floors))) ?? [],
      );
      const { results } = await readTogether(client.store, reads, { signal });
      const floors = results.flatMap(({ kvs }) => kvs);
      await promoteWaiting(context, lanesIn(context, floors));
    }
  }

  #onEvents(events: readonly StoreEvent[], groupIn: (key: string) => string | undefined): void {
    if (this.#changed === 'all') return;
    this.#checkAt = Math.min(this.#checkAt, this.#loop.context.client.runtime.now() + collectMs);
    this.#requestPass();
    if (this.#changed.length + events.length > maxEvents(this.#lanes)) {
      this.#changed = 'all';
      this.#cancel();
    } else this.#changed.push(...events.flatMap(({ kv }) => groupIn(toText(kv.key)) ?? []));
  }

  #requestPass(): void {
    const { runtime } = this.#loop.context.client;
    this.#loop.wakeAt(runtime.wallNow() + Math.ceil(this.#checkAt - runtime.now()));
  }

  #cancel(): void {
    for (const cancel of this.#watches) cancel();
    this.#watches = [];
  }
}
