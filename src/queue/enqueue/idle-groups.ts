/*
 * A new job takes its group's first slot if the group is idle, which its transaction has to prove. Comparing all of
 * the group's lanes would make etcd load a whole backlog, or visit every job that has waited there since the last
 * compaction. The proof therefore starts at the floors, which the producer reads or remembers.
 */
import { toText } from '../../base/bytes.js';
import { RecentMap, weakMemo } from '../../base/collections.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { compare, type Compare, range } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Lanes } from '../model/keys.js';
import { floorIn, hex16, type Lane } from '../model/lane.js';
import { maxGroupFloorLag } from '../model/search.js';

export interface LaneFloor {
  readonly lane: Lane;
  readonly floor: bigint;
}

/** The first job of a dense backlog is in the first step. The others find jobs that are further apart. */
const backlogSteps = [1n, 16n, 256n].map((factor) => factor * (maxGroupFloorLag + 2n));

/** Returns the floors of a group in key order. @param kvs may include other floors */
export function floorsOfGroup(lanes: Lanes, kvs: readonly KeyValue[]): readonly LaneFloor[] {
  return kvs
    .filter(({ key }) => toText(key).startsWith(lanes.floors))
    .map((kv) => ({ lane: lanes.lane(Number(toText(kv.key).at(-1))), floor: floorIn(kv) }));
}

/**
 * Returns comparisons that prove that no job is waiting in a group. They fail if `floors` is outdated in a way that
 * could hide a job. A lane without a floor has no jobs.
 *
 * @param floors in key order
 * @param wasIdle the group was idle at these floors, so it is unlikely to have a backlog
 */
export function noneWaiting(
  lanes: Lanes,
  floors: readonly LaneFloor[],
  { wasIdle }: { readonly wasIdle: boolean },
): readonly Compare[] {
  const noFloors = (first: number, last: number): readonly Compare[] =>
    first > last
      ? []
      : [
          compare.createRevision(
            range(lanes.lane(first).floorKey, `${lanes.lane(last).floorKey}\0`),
            '=',
            0n,
          ),
        ];
  const priorityAfter = (i: number): number => (floors[i]?.lane.priority ?? -1) + 1;
  return [
    ...floors.flatMap(({ lane, floor }, i) => [
      ...noFloors(priorityAfter(i - 1), lane.priority - 1),
      compare.value(lane.floorKey, '>', hex16(floor - 1n)),
      ...lane.endsBeforeInSteps(floor, wasIdle ? [] : backlogSteps),
    ]),
    ...noFloors(priorityAfter(floors.length - 1), 9),
  ];
}

/**
 * Returns the floors of the groups that a client last found idle and with a single lane, by the key of the floor. Their
 * next job needs no read.
 */
export const idleFloorsOf: (client: ClientContext) => RecentMap<bigint> = weakMemo(
  () => new RecentMap(1_000),
);
