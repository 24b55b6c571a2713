import {
  compare,
  get,
  type GetOp,
  type Op,
  prefix,
  put,
  remove,
  txn,
  type TxnOp,
} from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { heldRecord } from './held.js';
import { encode, freshRecord, type JobBody, type JobRecord } from './records.js';
import { hex16, type Lane } from './lane.js';
import type { QueueLayout } from './keys.js';
import { delayedRecord, type Move } from './moves.js';
import type { PreparedJob } from './prepare-job.js';
import type { QueueContext } from './context.js';

/** The fields of a job that decide in which lanes it waits. */
type LaneFields = Pick<JobBody, 'priority' | 'group'>;

/** The lanes that a job goes through, in order: a job of a group waits in a lane of the group first, then in a ready one. */
function lanesOf(layout: QueueLayout, { priority, group }: LaneFields): readonly [Lane, ...Lane[]] {
  const ready = layout.ready.lane(priority);
  return group === undefined ? [ready] : [layout.group(group).lane(priority), ready];
}

/** All lanes that these jobs go through. */
export function lanesOfAll(layout: QueueLayout, jobs: readonly LaneFields[]): readonly Lane[] {
  const lanes = new Map<string, Lane>();
  for (const lane of jobs.flatMap((job) => lanesOf(layout, job))) lanes.set(lane.prefix, lane);
  return [...lanes.values()];
}

/** Reads which lanes have a floor. The revision of this read becomes part of the keys of the jobs. */
export function floorReads(lanes: readonly Lane[]): readonly GetOp[] {
  return lanes.map(({ floorKey }) => get(floorKey, { keysOnly: true }));
}

/**
 * Compares that `revision` is above the floor of each lane, since no job may be put at or below it. A lane without a floor
 * gets one.
 *
 * @param reads the answers to `floorReads`
 */
export function aboveFloors(
  lanes: readonly Lane[],
  reads: readonly (GetResult | undefined)[],
  revision: bigint,
): Move {
  const isKnown = (i: number): boolean => (reads[i]?.kvs.length ?? 0) > 0;
  return {
    if: lanes.map((lane, i) => (isKnown(i) ? lane.isAbove(revision) : lane.hasNoFloor())),
    then: lanes.flatMap((lane, i) => (isKnown(i) ? [] : [put(lane.floorKey, hex16(revision - 1n))])),
  };
}

/**
 * For those who have read nothing: compares that a job with this revision in its key comes after all that wait before it. Refused
 * also if a lane has no floor yet.
 */
export function comesLast(layout: QueueLayout, jobs: readonly LaneFields[], revision: bigint): Move {
  const first = new Map(jobs.map((job) => [lanesOf(layout, job)[0].prefix, lanesOf(layout, job)[0]]));
  // The floors come first: where one is higher, the server need not look at what lies between.
  return {
    if: [
      ...lanesOfAll(layout, jobs).map((lane) => lane.isAbove(revision)),
      ...[...first.values()].map((lane) => lane.endsBefore(revision)),
    ],
    then: [],
  };
}

/** The key at the end of the first lane that the job goes through. @param index as for `Lane.keyOf` */
export function laneKeyFor(
  layout: QueueLayout,
  { id, body }: { readonly id: string; readonly body: LaneFields },
  revision: bigint,
  index: number,
): string {
  const [lane] = lanesOf(layout, body);
  return lane.keyOf(revision, index, id);
}

/** Puts a new job: its body, and its record at the place where it waits. */
export function putJob(
  layout: QueueLayout,
  { id, body }: { readonly id: string; readonly body: Omit<JobBody, 'place'> },
  place: string,
  record: JobRecord,
): readonly [ReturnType<typeof put>, ReturnType<typeof put>] {
  return [put(layout.job(id), encode({ ...body, place })), put(place, encode(record))];
}

/** A job that is not in the queue yet. */
interface NewJob {
  readonly id: string;
  readonly body: Omit<JobBody, 'place'>;
  /** What is remembered of an earlier job with its id gives way to it. */
  readonly reusesId?: boolean;
}

/**
 * The same, unless a job of this id is in the queue; or, if the caller chose the id, is a dead letter or ended recently. Then it reads
 * what `stateOfKnown` needs.
 */
export function putJobUnlessKnown(layout: QueueLayout, job: NewJob, place: string, record: JobRecord): TxnOp {
  const { id, body, reusesId } = job;
  const keys = [layout.job(id), ...(body.isNamed && !reusesId ? endsOf(layout, id) : [])];
  return txn({
    if: keys.map((key) => compare.createRevision(key, '=', 0n)),
    then: [...putJob(layout, job, place, record), ...forgetEnds(layout, job)],
    else: readsOfKnown(layout, id),
  });
}

/**
 * The state of an existing job with the same id: waiting, running, in the dead-letter queue, or finished less
 * than `keepMs` ago.
 */
export type KnownJobState = 'waiting' | 'running' | 'dead' | 'ended';

export function readsOfKnown(layout: QueueLayout, id: string, revision?: bigint): readonly GetOp[] {
  const keys = [layout.job(id), layout.activeOf(id), layout.deadOf(id)];
  return keys.map((key) => get(key, { keysOnly: true, ...(revision !== undefined && { revision }) }));
}

/** @param results of `readsOfKnown` */
export function stateOfKnown([job, active, dead]: readonly (GetResult | undefined)[]): KnownJobState {
  const isThere = (result: GetResult | undefined): boolean => (result?.kvs.length ?? 0) > 0;
  if (isThere(job)) return isThere(active) ? 'running' : 'waiting';
  return isThere(dead) ? 'dead' : 'ended';
}

/**
 * Puts a job of a group among the ready jobs, with a slot, if it is the only one of its group. Otherwise does as `inLane` says. A group is
 * mostly idle when a job of it comes: this spares the job the way through the lanes of its group.
 *
 * @param index as for `Lane.keyOf`
 */
export function putAlone(
  layout: QueueLayout,
  job: NewJob,
  group: string,
  { revision, index }: { readonly revision: bigint; readonly index: number },
  inLane: TxnOp,
): TxnOp {
  const ready = layout.ready.lane(job.body.priority);
  const place = ready.keyOf(revision, index, job.id);
  return txn({
    if: [
      // First: while a slot is occupied the server need not look at the jobs that wait.
      compare.createRevision(prefix(layout.slotsOf(group)), '=', 0n),
      compare.createRevision(prefix(layout.group(group).prefix), '=', 0n),
      ready.endsBefore(revision),
      ...inLane.if,
    ],
    then: [
      ...putJob(layout, job, place, { ...freshRecord, slot: 0 }),
      ...forgetEnds(layout, job),
      put(layout.placeOf(job.id), place),
      put(layout.slot(group, 0), job.id),
    ],
    else: [inLane],
  });
}

/** An earlier job of this id may have been cancelled, or ended in another way. */
function forgetEnds(layout: QueueLayout, { id, body, reusesId }: NewJob): readonly Op[] {
  const keys = [layout.cancelledOf(id), ...(reusesId ? endsOf(layout, id) : [])];
  return body.isNamed ? keys.map((key) => remove(key)) : [];
}

/** Where it is remembered that a job of this id has ended. */
function endsOf(layout: QueueLayout, id: string): readonly string[] {
  return [layout.result(id), layout.deadOf(id)];
}

/** Puts a new job at the end of its lane, or where it waits for others, or for its time. @param index as for `Lane.keyOf` */
export function putPrepared(
  { connection, layout }: QueueContext,
  job: PreparedJob,
  revision: bigint,
  index: number,
): TxnOp {
  const { id, body, runAt, delayMs, after } = job;
  if (after) {
    const record = heldRecord(body, after, { runAt, index });
    const op = putJobUnlessKnown(layout, job, layout.heldOf(id), record);
    // An earlier job of this id may have waited for others.
    return { ...op, then: [...op.then, remove(prefix(layout.endedFor(id)))] };
  }
  if (runAt === undefined || runAt <= connection.runtime.wallNow())
    return putJobUnlessKnown(layout, job, laneKeyFor(layout, job, revision, index), freshRecord);
  const place = layout.delayedAt(runAt, id);
  const record = delayedRecord(layout, freshRecord, place, { ms: delayMs, group: body.group });
  return putJobUnlessKnown(layout, job, place, record);
}
