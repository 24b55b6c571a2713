import { toText } from '../../base/bytes.js';
import type { KeyValue } from '../../store/model/results.js';
import { type Delay, encode, type JobBody, type JobRecord, recordIn } from './records.js';
import { type Lane, revisionIn } from './lane.js';
import type { QueueLayout } from './keys.js';
import type { Removal } from '../../hold/exactly-once.js';
import { type Compare, type Op, put, remove, type RemoveOp } from '../../store/model/operations.js';

/** What has to be known of a job to move it. */
export interface KnownJob {
  readonly id: string;
  readonly body: JobBody;
  readonly record: JobRecord;
}

/** Conditions and operations that put a job into its new place. The caller removes it from the old one. */
export interface Move {
  readonly if: readonly Compare[];
  readonly then: readonly Op[];
}

/** The reason why a job was dead-lettered. See `DeadLetter.reason`. */
export type DeadReason = 'failed' | 'crashed' | 'expired' | 'unreadable';

/** What is stored of a dead letter. */
export interface DeadRecord {
  readonly body: JobBody;
  readonly record: JobRecord;
  readonly reason: DeadReason;
  /** Wall clock, milliseconds since 1970. */
  readonly at: number;
}

/** What is stored for a while of a job that has ended (`keepMs`). */
export interface EndRecord {
  readonly state: 'completed' | 'cancelled';
  readonly result?: unknown;
  readonly at: number;
}

/**
 * To the end of its lane, where workers can take it.
 *
 * @param revision of the store, read after the job was found; the transaction is refused if it is not above the lane's floor
 * @param index its place among the jobs that the same transaction puts
 */
export function toReady(layout: QueueLayout, job: KnownJob, revision: bigint, index = 0): Move {
  return toLane(layout, layout.ready.lane(job.body.priority), job, revision, index);
}

/**
 * Back to where it has waited, before all that have come after it. If the floor has passed that place, right above the floor.
 *
 * @param place the key at which it has waited
 * @param floor of its lane, as far as it is known; the transaction is refused if it is higher
 */
export function toFront(
  layout: QueueLayout,
  { id, body, record }: KnownJob,
  place: string,
  floor: bigint,
): Move {
  const lane = layout.ready.lane(body.priority);
  const before = revisionIn(lane, place);
  const revision = before > floor ? before : floor + 1n;
  const key = before > floor ? place : lane.keyOf(revision, 0, id);
  return { if: [lane.isAbove(revision)], then: [put(key, encode(record)), put(layout.placeOf(id), key)] };
}

/** To the end of the jobs that wait for a slot of their group. @param revision and `index` as for `toReady` */
export function toGroup(
  layout: QueueLayout,
  job: KnownJob,
  group: string,
  revision: bigint,
  index = 0,
): Move {
  return toLane(layout, layout.group(group).lane(job.body.priority), job, revision, index);
}

function toLane(
  layout: QueueLayout,
  lane: Lane,
  { id, record }: Pick<KnownJob, 'id' | 'record'>,
  revision: bigint,
  index: number,
): Move {
  const key = lane.keyOf(revision, index, id);
  return { if: [lane.isAbove(revision)], then: [put(key, encode(record)), put(layout.placeOf(id), key)] };
}

/** Waits for a time of the wall clock. Its slot is free for other jobs of its group meanwhile. */
export function toDelayed(
  layout: QueueLayout,
  { id, body, record }: KnownJob,
  due: number,
  delayMs: number | undefined,
): Move {
  const key = layout.delayedAt(due, id);
  const { slot, ...rest } = record;
  const waiting = delayedRecord(layout, rest, key, { ms: delayMs, group: body.group });
  return {
    if: [],
    then: [put(key, encode(waiting)), put(layout.placeOf(id), key), ...freeSlot(layout, body, slot)],
  };
}

/** The record of a job that waits at a key of `layout.delayedAt`. */
export function delayedRecord(
  layout: QueueLayout,
  record: JobRecord,
  key: string,
  { ms = Infinity, group }: { readonly ms: number | undefined; readonly group: string | undefined },
): JobRecord {
  const until = layout.dueIn(key);
  return {
    ...record,
    delay: { until, ...(ms !== Infinity && { ms }), ...(group !== undefined && { group }) },
  };
}

/** undefined if an older version of this library has put the job, or a newer one. @param kv of a delayed job */
export function delayIn(layout: QueueLayout, kv: KeyValue): Delay | undefined {
  try {
    const { delay } = recordIn(kv);
    return delay?.until === layout.dueIn(toText(kv.key)) ? delay : undefined;
  } catch {
    return undefined;
  }
}

export function withoutDelay(record: JobRecord): JobRecord {
  const { delay, ...rest } = record;
  return delay ? rest : record;
}

export function toDead(layout: QueueLayout, job: KnownJob, reason: DeadReason, at: number): Move {
  const { id, body, record } = job;
  const dead: DeadRecord = { body, record, reason, at };
  return { if: [], then: [...toEnd(layout, job).then, put(layout.deadOf(id), encode(dead))] };
}

/** Deletes everything about the job. It puts nothing, so that it works while the store is over its quota. */
export function toEnd(layout: QueueLayout, { id, body, record }: KnownJob): Removal {
  const keys = [layout.job(id), layout.placeOf(id), layout.cancelOf(id)];
  return { if: [], then: [...keys.map((key) => remove(key)), ...freeSlot(layout, body, record.slot)] };
}

/** Deletes everything about the job but how it ended, which is kept as long as the lease lasts. */
export function toResult(layout: QueueLayout, job: KnownJob, end: EndRecord, lease: bigint): Move {
  return { if: [], then: [...toEnd(layout, job).then, put(layout.result(job.id), encode(end), { lease })] };
}

/**
 * The same for a job that nobody works on: that it was cancelled is kept, but not its id, which may be put again at once.
 *
 * @param at wall clock, milliseconds since 1970
 */
export function toCancelled(layout: QueueLayout, job: KnownJob, at: number, lease: bigint): Move {
  return {
    if: [],
    then: [...toEnd(layout, job).then, put(layout.cancelledOf(job.id), encode({ at }), { lease })],
  };
}

function freeSlot(layout: QueueLayout, { group }: JobBody, slot: number | undefined): readonly RemoveOp[] {
  return group === undefined || slot === undefined ? [] : [remove(layout.slot(group, slot))];
}
