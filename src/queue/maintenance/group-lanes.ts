import { toText } from '../../base/bytes.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { scan } from '../../store/read/scan.js';
import { firstLaneOf } from '../model/floors.js';
import { floorIn, type Lane } from '../model/lane.js';
import { ifReadable } from '../model/if-readable.js';
import { whereFound } from './move-jobs.js';
import type { MaintenanceContext } from './reconcile.js';

/** A lane in which the jobs of a group wait for a slot. */
export interface GroupLane {
  readonly group: string;
  readonly lane: Lane;
  readonly floor: bigint;
  readonly floorRevision: bigint;
}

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
  const occupied = await whereFound(context, lanes, ({ lane, floor }) => lane.readAny(floor));
  const waiting = new Set([...occupied].map(({ group }) => group));
  await context.groups.promoteUnlessFull([...waiting], context.signal);
  return lanes.filter((lane) => !occupied.has(lane));
}

/** Calls `promoteWaiting` for all lanes. @returns the empty lanes */
export async function promoteAllWaiting(context: MaintenanceContext): Promise<readonly GroupLane[]> {
  const { client, layout, signal } = context;
  const empty: GroupLane[] = [];
  for await (const page of scan(client.store, prefix(layout.groups), { pageSize: 1_000, signal }))
    empty.push(...(await promoteWaiting(context, lanesIn(context, page))));
  return empty;
}
