import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import {
  compare,
  get,
  type KeyRange,
  prefix,
  put,
  range,
  remove,
  txn,
  type TxnOp,
} from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { readFloors } from '../model/floors.js';
import { ifReadable } from '../model/if-readable.js';
import { hex16 } from '../model/lane.js';
import { delayIn } from '../model/location.js';
import { DelayedSlices } from './delayed-slices.js';
import { type GroupLane, lanesIn, promoteAllWaiting, promoteWaiting } from './group-lanes.js';
import { readEach } from './move-jobs.js';
import { finestSlices } from './read-by-id.js';
import type { TaskLoop, MaintenanceContext, TaskPass } from './reconcile.js';
import { GroupWatch } from './watch-groups.js';

const everyMs = 60_000;
/** The number of lanes or slots per transaction. */
const perRequest = 100;
/** The number of lanes that are checked, in rotation, while the queue does not change. */
const lanesWhileIdle = 10;
/** The most delayed jobs that a transaction may compare. etcd loads them all, and blocks other writes. */
const maxCompared = 1_000;
/**
 * How long ago the compared jobs may have been due. Earlier keys are mostly deleted, which etcd would visit too. A
 * new job that is this overdue is promoted immediately, which re-creates its floor.
 */
const comparedPastMs = 60_000;
/** The pause between two reads of all delayed jobs: 1 minute for 6,000 jobs, and at most 10 minutes. */
const pauseAfterReading = (delayed: number): number => Math.min(10 * everyMs, 10 * delayed);

/**
 * Watches the groups while there are any, and also checks them every minute. That check frees slots that belong
 * to no job, fills free slots in case a watch event was lost, and deletes the floors of empty groups.
 */
export function checkGroups(loop: TaskLoop): TaskPass {
  const { context } = loop;
  const { client, layout, signal } = context;
  const { runtime, store } = client;
  const floors = prefix(layout.groups);
  /** The key counts at the last full check, unless there is a reason for another one. */
  let checkedCounts: string | undefined;
  let isStarting = true;
  let rotation = floors;
  let removeAt = -Infinity;
  const changes = new GroupWatch(loop);
  const slices = new DelayedSlices(layout);
  let departureWatches: readonly (() => void)[] = [];
  const unwatchDepartures = (): void => {
    for (const cancel of departureWatches) cancel();
    departureWatches = [];
  };
  // A job that leaves its state may leave a slot or a floor behind. Counting each state would visit its jobs at once.
  const watchNextDeparture = (startRevision: bigint): void => {
    if (departureWatches.length > 0) return;
    departureWatches = [layout.delayed, layout.grouped, layout.ready.prefix, layout.active].map((start) =>
      loop.watch(start, { startRevision, exclude: ['put'] }, () => {
        checkedCounts = undefined;
        unwatchDepartures();
      }),
    );
  };
  const stopWatching = (revision: bigint): void => {
    changes.stop(revision);
    unwatchDepartures();
  };

  // The first job of a group writes its floor.
  loop.watch(layout.groups, { exclude: ['delete'] }, (events, revision) => {
    checkedCounts = undefined;
    if (events.length > 0) {
      changes.start(revision, revision);
      loop.resyncWithin(everyMs);
    } else {
      isStarting = true;
      loop.wakeAt(0);
    }
  });

  return async (isResync) => {
    await changes.check();
    if (!isResync && !isStarting) return;
    isStarting = false;
    const sample = await store.get(rotation, { limit: lanesWhileIdle, signal });
    const last = sample.kvs.at(-1);
    if (!last && rotation === floors) {
      stopWatching(sample.header.revision);
      return;
    }
    rotation = last && sample.more ? { ...floors, key: Buffer.concat([last.key, Buffer.of(0)]) } : floors;
    // The bodies show an arrival whose watch event was lost.
    const counted = [prefix(layout.groups), prefix(layout.slots), ...finestSlices(store, layout.jobs, 2)];
    const reads = counted.map((keys) => get(keys, { countOnly: true }));
    const { revision, results } = await readTogether(store, reads, { signal });
    const counts = results.map(({ count }) => count);
    const [lanes = 0] = counts;
    changes.start(revision);
    let removed = 0;
    if (counts.join() === checkedCounts) await checkSample(context, lanesIn(context, sample.kvs), revision);
    else {
      checkedCounts = counts.join();
      watchNextDeparture(revision + 1n);
      const busy = await freeLostSlots(context, prefix(layout.slots), revision);
      const idle = (await promoteAllWaiting(context)).filter(({ group }) => !busy.has(group));
      const checkedAt = runtime.now();
      if (idle.length > 0 && checkedAt < removeAt) checkedCounts = undefined;
      else if (idle.length > 0) {
        const { unused, delayed } = await withoutDelayedJobs(context, idle, { revision, slices });
        removeAt = checkedAt + pauseAfterReading(delayed);
        removed = await removeFloors(context, unused, { revision, delayed });
        if (removed < unused.length) checkedCounts = undefined;
      }
    }
    if (removed < lanes) loop.resyncWithin(everyMs);
    else stopWatching(revision);
  };
}

/** Checks consecutive lanes and the slots of their groups, because changes can cancel out in the counts. */
async function checkSample(
  context: MaintenanceContext,
  lanes: readonly GroupLane[],
  revision: bigint,
): Promise<void> {
  const slots = lanes.map(({ group }) => prefix(context.layout.slotsOf(group)));
  if (slots[0]) await freeLostSlots(context, { ...slots.at(-1), key: slots[0].key }, revision);
  await promoteWaiting(context, lanes);
}

/**
 * Omits the groups that have delayed jobs: an older release cannot promote a job whose floor is missing.
 *
 * @param slices the boundaries that earlier calls have left, so that only the first call visits all jobs at once
 * @returns the other lanes, and the number of delayed jobs that it has read
 */
async function withoutDelayedJobs(
  { client, layout, signal }: MaintenanceContext,
  lanes: readonly GroupLane[],
  { revision, slices }: { readonly revision: bigint; readonly slices: DelayedSlices },
): Promise<{ readonly unused: readonly GroupLane[]; readonly delayed: number }> {
  const groups = new Set<string | undefined>();
  let delayed = 0;
  const pageSize = 1_000;
  slices.forgetCompacted(client.runtime.wallNow());
  for (const slice of slices.of(layout.delayed, `${layout.delayed}g`)) {
    for await (const page of scan(client.store, slice, { pageSize, revision, signal })) {
      delayed += page.length;
      const last = page[pageSize - 1];
      if (last) slices.splitAt(toText(last.key));
      for (const delay of page.map((kv) => delayIn(layout, kv))) {
        if (!delay) return { unused: [], delayed }; // The record was written by a release that does not store the group.
        groups.add(delay.group);
      }
    }
  }
  return { unused: lanes.filter(({ group }) => !groups.has(group)), delayed };
}

/**
 * Deletes the floors of lanes, unless their group has received a job since `revision`. If there are too many
 * delayed jobs to compare, it restores the floors that new delayed jobs need afterward. If this process crashes
 * before that, an older release cannot promote such a job until another job is enqueued in its lane.
 *
 * @returns the number of floors that stay deleted
 */
async function removeFloors(
  context: MaintenanceContext,
  lanes: readonly GroupLane[],
  { revision, delayed }: { readonly revision: bigint; readonly delayed: number },
): Promise<number> {
  const { layout, signal } = context;
  const { runtime, store } = context.client;
  const isCompared = delayed <= maxCompared;
  const upcoming = range(layout.delayedBefore(runtime.wallNow() - comparedPastMs), `${layout.delayed}g`);
  // By mod revision, because `replace` can move a delayed job to another group without changing its key.
  const noNewDelayed = isCompared ? [compare.modRevision(upcoming, '<', revision + 1n)] : [];
  const removal = ({ group, lane, floor, floorRevision }: GroupLane): TxnOp =>
    txn({
      if: [
        compare.modRevision(lane.floorKey, '=', floorRevision),
        lane.endsBefore(floor),
        compare.createRevision(prefix(layout.slotsOf(group)), '=', 0n),
      ],
      then: [remove(lane.floorKey)],
    });
  let removed = 0;
  try {
    for (const chunk of chunks(lanes, perRequest)) {
      const { responses } = await store.txn({ if: noNewDelayed, then: chunk.map(removal) }, { signal });
      removed += responses.filter(({ succeeded }) => succeeded).length;
    }
  } finally {
    const restore = (): Promise<number> => restoreFloors(context, lanes, revision);
    if (!isCompared && lanes.length > 0)
      removed -= await retry(runtime, restore, { signal, shouldRetry: isUnavailableOrUnknown });
  }
  return removed;
}

/** Re-creates the floors that jobs delayed after `revision` need. @returns their number */
async function restoreFloors(
  { client: { store }, layout }: MaintenanceContext,
  lanes: readonly GroupLane[],
  revision: bigint,
): Promise<number> {
  // Rewriting the remaining floors turns a removal that is still in flight into a no-op.
  const rewrite = ({ lane: { floorKey }, floor, floorRevision }: GroupLane): TxnOp =>
    txn({ if: [compare.modRevision(floorKey, '=', floorRevision)], then: [put(floorKey, hex16(floor))] });
  for (const chunk of chunks(lanes, perRequest)) await store.txn({ then: chunk.map(rewrite) });
  const { kvs } = await store.get(prefix(layout.delayed), { minModRevision: revision + 1n });
  const delays = kvs.map((kv) => delayIn(layout, kv));
  const groups = new Set(delays.map((delay) => delay?.group));
  const needed = delays.includes(undefined) ? lanes : lanes.filter(({ group }) => groups.has(group));
  // One at a time, so that a floor that a producer re-creates concurrently does not fail the others.
  for (const { lane } of needed) {
    const floors = await readFloors(store, [lane]);
    await store.txn({ if: floors.if, then: floors.then });
  }
  return needed.length;
}

/**
 * Frees the slots whose job is not running, ready, or delayed with its slot. That happens if another
 * application deletes a key, or if an older release promotes a delayed job that kept its slot.
 *
 * @returns the groups that still have an occupied slot
 */
async function freeLostSlots(
  context: MaintenanceContext,
  range: KeyRange,
  revision: bigint,
): Promise<ReadonlySet<string>> {
  const { client, layout, signal } = context;
  const read = (keys: readonly string[]): Promise<readonly (KeyValue | undefined)[]> =>
    readEach(
      context,
      keys.map((key) => get(key, { revision })),
    );
  const keepsSlot = (kv: KeyValue): boolean =>
    layout.parse(toText(kv.key))?.role !== 'delayed' || delayIn(layout, kv)?.slot !== undefined;
  const busy = new Set<string>();
  for await (const slots of scan(client.store, range, { pageSize: perRequest, revision, signal })) {
    const ids = slots.flatMap(({ value }) =>
      ifReadable(() => layout.job(toText(value))) ? [toText(value)] : [],
    );
    const active = await read(ids.map((id) => layout.activeOf(id)));
    const pointers = await read(ids.filter((_, i) => !active[i]).map((id) => layout.placeOf(id)));
    const keys = pointers.flatMap((kv) => (kv ? [toText(kv.value)] : []));
    const waiting = await read(
      keys.filter((key) => [layout.ready.prefix, layout.delayed].some((start) => key.startsWith(start))),
    );
    const owners = new Set(
      [...active, ...waiting].map((kv) => kv && keepsSlot(kv) && layout.parse(toText(kv.key))?.id),
    );
    // A process that fills the slot after `revision` writes its key again.
    const removals = slots.flatMap(({ key, value, modRevision }) => {
      if (!owners.has(toText(value)))
        return txn({ if: [compare.modRevision(key, '=', modRevision)], then: [remove(key)] });
      busy.add(layout.groupOfSlot(toText(key)));
      return [];
    });
    if (removals.length > 0) await client.store.txn({ then: removals }, { signal });
  }
  return busy;
}
