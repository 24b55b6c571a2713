import { toText } from '../../base/bytes.js';
import { decodeName } from '../../base/keys.js';
import { compare, get, prefix, prefixEnd, range, remove, txn } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { WakeTimer } from './wake-timer.js';
import type { QueueLayout } from '../model/keys.js';
import { delayIn } from '../model/location.js';
import type { QueueContext } from '../model/context.js';

const everyMs = 60_000;
/** The most lanes, and slots, that one request is about. */
const atOnce = 100;
/** How many floors one request reads. */
const lanesPerPage = 5_000;
/** With more delayed jobs than this, no group is forgotten: the server loads all of them to compare that there are no others. */
const maxDelayed = 1_000;

/** A lane in which jobs of a group wait for a slot: known by its floor. */
interface GroupLane {
  readonly group: string;
  readonly floor: KeyValue;
  /** All jobs that wait in it. */
  readonly jobs: ReturnType<typeof range>;
}

/**
 * Looks after the groups of a queue, once a minute while there are any, until the signal aborts:
 *
 * - frees slots that no job has any more, since another program has deleted it;
 * - reports groups with waiting jobs, which may have free slots if a process was lost that should have filled them;
 * - deletes the floors of groups without jobs, so that nothing is left of them.
 *
 * @param onGroup called with each group that has waiting jobs
 */
export async function checkGroups(
  context: QueueContext,
  onGroup: (group: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const { connection, layout } = context;
  const { runtime, store } = connection;
  const timer = new WakeTimer(runtime, signal);
  // The first job of a group puts a floor.
  const watch = store.listen(
    prefix(layout.groups),
    { exclude: ['delete'] },
    {
      created: () => timer.noLaterThan(0),
      events: () => timer.noLaterThan(runtime.wallNow() + everyMs),
      ended: (error) => timer.fail(error),
    },
  );
  try {
    while (true) {
      signal.throwIfAborted();
      timer.reset(Infinity);
      if (await lookAtGroups(context, onGroup, signal)) timer.noLaterThan(runtime.wallNow() + everyMs);
      while (!timer.isOver) await timer.wait();
    }
  } finally {
    watch.cancel();
    timer.stop();
  }
}

/** @returns whether there are any groups left */
async function lookAtGroups(
  context: QueueContext,
  onGroup: (group: string) => void,
  signal: AbortSignal,
): Promise<boolean> {
  const { connection, layout } = context;
  const all = prefix(layout.groups);
  let isAnyLeft = false;
  for (let rest = all; ;) {
    const { kvs, more } = await connection.store.get(rest, { limit: lanesPerPage, signal });
    const last = kvs.at(-1);
    if (!last) return isAnyLeft;
    if (rest === all) await freeLostSlots(context, signal);
    const lanes = kvs.map((floor) => laneOf(layout, floor));
    const empty = await emptyLanes(context, lanes, signal);
    const waiting = new Set(lanes.filter((lane) => !empty.has(lane)).map(({ group }) => group));
    for (const group of waiting) onGroup(group);
    if ((await forget(context, [...empty], signal)) < kvs.length) isAnyLeft = true;
    if (!more) return isAnyLeft;
    rest = { ...all, key: Buffer.concat([last.key, Buffer.of(0)]) };
  }
}

/** Those in which no job waits. */
async function emptyLanes(
  { connection }: QueueContext,
  lanes: readonly GroupLane[],
  signal: AbortSignal,
): Promise<ReadonlySet<GroupLane>> {
  const empty = new Set<GroupLane>();
  for (const some of inParts(lanes)) {
    const reads = some.map(({ jobs }) => get(jobs, { limit: 1, keysOnly: true }));
    const { results } = await readTogether(connection.store, reads, { signal });
    results.forEach(({ kvs }, i) => {
      const lane = some[i];
      if (lane && kvs.length === 0) empty.add(lane);
    });
  }
  return empty;
}

function laneOf(layout: QueueLayout, floor: KeyValue): GroupLane {
  const [name = '', priority] = toText(floor.key).slice(layout.groups.length).split('/');
  const group = decodeName(name);
  const { prefix: lane } = layout.group(group).lane(Number(priority));
  return { group, floor, jobs: range(lane + toText(floor.value), prefixEnd(Buffer.from(lane))) };
}

/**
 * Deletes the floors of lanes whose group has no job: none that waits there, none that has a slot, and none that is delayed.
 * All of that is compared, since a job that leaves `delayed` needs the floor; whoever enqueues a job puts it anew.
 *
 * @returns how many it has deleted
 */
async function forget(
  { connection, layout }: QueueContext,
  lanes: readonly GroupLane[],
  signal: AbortSignal,
): Promise<number> {
  const { store } = connection;
  if (lanes.length === 0) return 0;
  const { header, kvs, more } = await store.get(prefix(layout.delayed), { limit: maxDelayed, signal });
  const delays = kvs.map((kv) => delayIn(layout, kv));
  // The record of a job that another version has delayed does not say of which group it is.
  if (more || delays.includes(undefined)) return 0;
  const delayed = new Set(delays.map((delay) => delay?.group));
  const noOtherDelayed = compare.createRevision(prefix(layout.delayed), '<', header.revision + 1n);
  let count = 0;
  for (const some of inParts(lanes.filter(({ group }) => !delayed.has(group)))) {
    const removals = some.map(({ group, floor, jobs }) =>
      txn({
        if: [
          compare.modRevision(floor.key, '=', floor.modRevision),
          compare.createRevision(jobs, '=', 0n),
          compare.createRevision(prefix(layout.slotsOf(group)), '=', 0n),
        ],
        then: [remove(floor.key)],
      }),
    );
    const { responses } = await store.txn({ if: [noOtherDelayed], then: removals }, { signal });
    count += responses.filter((response) => response.succeeded).length;
  }
  return count;
}

/**
 * Frees the slots of jobs of which another program has deleted a key: nothing else would, and their group would stand still.
 *
 * A job that has a slot runs, or waits among the ready jobs at the key that its `place` names. All of that is read at one
 * revision; whoever fills the slot after that puts its key anew, which the transaction sees.
 */
async function freeLostSlots({ connection, layout }: QueueContext, signal: AbortSignal): Promise<void> {
  const { store } = connection;
  const { revision, results } = await readTogether(
    store,
    [get(prefix(layout.slots)), get(prefix(layout.active), { keysOnly: true })],
    { signal },
  );
  const [slots, active] = results;
  const running = new Set(keysIn(active));
  for (const some of inParts(slots.kvs.filter(({ value }) => !running.has(layout.activeOf(toText(value)))))) {
    const read = async (keys: readonly string[]): Promise<readonly GetResult[]> =>
      (
        await readTogether(
          store,
          keys.map((key) => get(key, { revision })),
          { signal },
        )
      ).results;
    const places = (await read(some.map(({ value }) => layout.placeOf(toText(value))))).map(({ kvs }) =>
      kvs.map(({ value }) => toText(value)).find((key) => key.startsWith(layout.ready.prefix)),
    );
    const waiting = new Set((await read(places.flatMap((key) => key ?? []))).flatMap(keysIn));
    const lost = some.filter((_, i) => !waiting.has(places[i] ?? ''));
    const removals = lost.map(({ key, modRevision }) =>
      txn({ if: [compare.modRevision(key, '=', modRevision)], then: [remove(key)] }),
    );
    if (lost.length > 0) await store.txn({ then: removals }, { signal });
  }
}

function keysIn({ kvs }: GetResult): readonly string[] {
  return kvs.map(({ key }) => toText(key));
}

function inParts<T>(all: readonly T[]): readonly (readonly T[])[] {
  return Array.from({ length: Math.ceil(all.length / atOnce) }, (_, i) =>
    all.slice(i * atOnce, (i + 1) * atOnce),
  );
}
