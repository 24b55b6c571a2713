import { toText } from '../../base/bytes.js';
import { weakMemo } from '../../base/collections.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { scan } from '../../store/read/scan.js';
import { firstLaneOf } from '../model/floors.js';
import { floorIn, type Lane, revisionIn } from '../model/lane.js';
import { ifReadable } from '../model/if-readable.js';
import { maxGroupFloorLag } from '../model/search.js';
import { readEach, whereFound } from './move-jobs.js';
import type { MaintenanceContext } from './reconcile.js';

/** A lane in which the jobs of a group wait for a slot. */
export interface GroupLane {
  readonly group: string;
  readonly lane: Lane;
  readonly floor: bigint;
  readonly floorRevision: bigint;
}

/**
 * The revision of the first job in each lane whose floor lags far behind that job, by the lane's prefix. A floor
 * moves only when a job gets a slot, so it stays behind a backlog that arrives while its group is full or paused.
 */
const distantHeads = weakMemo<MaintenanceContext, Map<string, bigint>>(() => new Map());

export function lanesIn({ layout }: MaintenanceContext, floors: readonly KeyValue[]): readonly GroupLane[] {
  const decode = (kv: KeyValue): GroupLane => {
    const routing = layout.groupLaneIn(toText(kv.key));
    const lane = firstLaneOf(layout, routing);
    return { group: routing.group, lane, floor: floorIn(kv), floorRevision: kv.modRevision };
  };
  return floors.flatMap((kv) => ifReadable(() => decode(kv)) ?? []);
}

/** Starts to fill the free slots of the groups that have jobs in these lanes. @returns the empty lanes */
export async function promoteWaiting(
  context: MaintenanceContext,
  lanes: readonly GroupLane[],
): Promise<readonly GroupLane[]> {
  const empty = await emptyAmong(context, lanes);
  const waiting = new Set(lanes.filter((lane) => !empty.has(lane)).map(({ group }) => group));
  await context.groups?.promoteUnlessFull([...waiting], context.signal);
  return [...empty];
}

/** Reads where the first job is expected before it reads a whole lane, because etcd would visit the whole backlog. */
async function emptyAmong(
  context: MaintenanceContext,
  lanes: readonly GroupLane[],
): Promise<ReadonlySet<GroupLane>> {
  const heads = distantHeads(context);
  const found = await whereFound(context, lanes, ({ lane, floor }) => {
    if ((heads.get(lane.prefix) ?? floor) <= floor) heads.delete(lane.prefix);
    const from = heads.get(lane.prefix) ?? floor;
    return lane.read(from, from + 2n * maxGroupFloorLag, 1);
  });
  const others = lanes.filter((each) => !found.has(each));
  const firstJobs = await readEach(
    context,
    others.map(({ lane, floor }) => lane.readAny(floor)),
  );
  for (const [i, { lane }] of others.entries()) {
    const first = firstJobs[i];
    const head = first && ifReadable(() => revisionIn(lane, toText(first.key)));
    if (head) heads.set(lane.prefix, head);
    else heads.delete(lane.prefix);
  }
  return new Set(others.filter((_, i) => !firstJobs[i]));
}

/** Calls `promoteWaiting` for all lanes. @returns the empty lanes */
export async function promoteAllWaiting(context: MaintenanceContext): Promise<readonly GroupLane[]> {
  const { client, layout, signal } = context;
  const empty: GroupLane[] = [];
  for await (const page of scan(client.store, prefix(layout.groups), { pageSize: 1_000, signal }))
    empty.push(...(await promoteWaiting(context, lanesIn(context, page))));
  return empty;
}
