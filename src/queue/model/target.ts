import { isDeepStrictEqual } from 'node:util';
import { weakMemo } from '../../base/collections.js';
import { compare, type Compare, type Op, prefix, put, remove, txn } from '../../store/model/operations.js';
import { bytesPerTransaction, type Move } from './batch.js';
import { firstLaneOf, type LanePosition } from './floors.js';
import type { QueueLayout } from './keys.js';
import { type Lane, revisionIn } from './lane.js';
import { isUnfinished, isWaiting, type JobLocation } from './location.js';
import { putRecord, type RecentStamp } from './recent-list.js';
import {
  attemptOf,
  type DeadReason,
  type DeadRecord,
  type DelayRecord,
  type Dependency,
  encode,
  type EndRecord,
  freshRecord,
  type HeldRecord,
  type JobBody,
  type JobRecord,
  type JobRun,
  placeholderBody,
  type Routing,
  type SlotAdmission,
  resultIn,
} from './records.js';
import type { State } from './state.js';

/** Where a transition takes a job. Times are wall-clock milliseconds since the Unix epoch. */
export type JobTarget =
  | LaneTarget
  | FrontTarget
  | GroupFrontTarget
  | DelayedTarget
  | HeldTarget
  | RunningTarget
  | FinalTarget;

/**
 * The back of the job's lane: `grouped` if the job needs a group slot, and otherwise `ready`. A job that is
 * already waiting in that lane keeps its position, and one whose last attempt was lost goes to the front.
 */
export interface LaneTarget {
  readonly kind: 'lane';
  readonly position: LanePosition;
  /** A free slot for the job to occupy. */
  readonly slot?: number;
  /** A running job gives up its group slot, and waits for one again. */
  readonly freesSlot?: boolean;
  /**
   * Comparisons that prove that no job is waiting in the group. If they hold, and the group has no occupied slot and
   * no limit keys, a new job occupies the first slot, which saves the transaction that would promote it.
   */
  readonly ifNoneWaiting?: readonly Compare[];
  /** The limits that allow the job to have that slot. */
  readonly admission?: SlotAdmission;
}

/** The job's original position in its ready lane, or directly above the floor if the floor has passed it. */
export interface FrontTarget {
  readonly kind: 'front';
  readonly key: string;
  /** The lane's floor, as far as it is known. The transition fails if the floor is higher. */
  readonly floor: bigint;
}

/** The front of the job's lane in its group, without a slot. */
export interface GroupFrontTarget {
  readonly kind: 'group front';
  /** Must come from `Floors` that were read. */
  readonly position: LanePosition;
}

export interface DelayedTarget {
  readonly kind: 'delayed';
  readonly runAt: number;
  /** The delay from now, if one was requested. Maintenance uses it to correct clock skew. */
  readonly delayMs?: number | undefined;
  /** The job's position within its transaction. @default 0 */
  readonly index?: number | undefined;
  /** The job keeps its group slot, so that later jobs of the group cannot overtake it. */
  readonly keepsSlot?: boolean;
  /** The option of the worker that the job comes from. It is stored if the job keeps its slot. */
  readonly groupConcurrency?: number | undefined;
}

export interface HeldTarget {
  readonly kind: 'held';
  readonly after: readonly Dependency[];
  readonly runAt: number | undefined;
  /** The job's position within its transaction. */
  readonly index: number;
  readonly bytes?: number;
}

export interface RunningTarget {
  readonly kind: 'running';
  readonly run: JobRun;
  /** The put that creates the claim. */
  readonly claim: Op;
}

/** The lease that removes a dead letter, and the setting that it was granted for. */
export interface DeadExpiry {
  readonly keepDeadMs: number;
  readonly lease: bigint;
  /** See `QueueLayout.tombstoneOf`. @default true */
  readonly hasTombstone?: boolean;
}

export type FinalTarget =
  | {
      readonly kind: 'dead';
      readonly reason: DeadReason;
      readonly at: number;
      readonly expiry?: DeadExpiry | undefined;
    }
  | {
      readonly kind: 'completed' | 'cancelled';
      readonly result?: unknown;
      readonly isResultIncomplete?: true;
      readonly at: number;
      /** Retains the outcome. Without it, the transition only deletes, so it works while over quota. */
      readonly lease: bigint | undefined;
      /** Also stores the outcome at `QueueLayout.keptOf`, even without a lease. @default false */
      readonly isKept?: boolean;
    }
  /** `keepsBody`: the key of the body is left alone, because another application owns it. */
  | { readonly kind: 'absent'; readonly keepsBody?: true };

/** Returns the target of a job that may not be due yet. */
export function whenDue(
  { runAt, delayMs }: { readonly runAt?: number | undefined; readonly delayMs?: number | undefined },
  now: number,
  position: LanePosition,
): LaneTarget | DelayedTarget {
  return runAt !== undefined && runAt > now
    ? { kind: 'delayed', runAt, delayMs, index: position.index }
    : { kind: 'lane', position };
}

/** A job in transit: where it comes from, and the data that it will have. */
interface MovingJob {
  readonly from: JobLocation;
  readonly body: JobBody | undefined;
  readonly isBodyChanged: boolean;
  readonly record: JobRecord;
}

/** The writes that store a job at its target. */
interface Placement extends Move {
  /** The job's new state. There are two if the transaction decides whether the job has a group slot. */
  readonly states: readonly State[];
  /** The key of the job's record, unless the job finishes. */
  readonly key: string | undefined;
}

/** The largest body that steps may produce. The rest of a request is reserved for the dead letter's errors. */
export const maxBodyBytes: number = bytesPerTransaction;

/** Builds the half of a transition that stores the job at its target. */
export function enter(layout: QueueLayout, job: MovingJob, to: JobTarget): Placement {
  const mover = new Mover(layout, job);
  switch (to.kind) {
    case 'lane':
      return mover.toLane(to);
    case 'front':
      return mover.toFront(to);
    case 'group front':
      return mover.toGroupFront(to);
    case 'delayed':
      return mover.toDelayed(to);
    case 'held':
      return mover.toHeld(to);
    case 'running':
      return mover.toRunning(to.run, to.claim);
    case 'dead':
    case 'completed':
    case 'cancelled':
    case 'absent':
      return mover.finish(to);
  }
}

class Mover {
  readonly #layout: QueueLayout;
  readonly #job: MovingJob;
  readonly #id: string;
  readonly #routing: Routing;
  /** The slot that the job occupies and may keep. A job that changes its group cannot keep its slot. */
  readonly #slot: number | undefined;

  constructor(layout: QueueLayout, job: MovingJob) {
    const { from, body } = job;
    const before = isUnfinished(from) ? from.routing : undefined;
    this.#layout = layout;
    this.#job = job;
    this.#id = from.id;
    this.#routing = (job.isBodyChanged ? body : before) ?? body ?? placeholderBody;
    this.#slot = before?.group === this.#routing.group ? slotAt(from) : undefined;
  }

  toLane({ position, slot: wanted, freesSlot, ifNoneWaiting, admission }: LaneTarget): Placement {
    const layout = this.#layout;
    const { from } = this.#job;
    const { priority, group } = this.#routing;
    const { revision, index = 0, isFloorChecked } = position;
    const ready = layout.ready.lane(priority);
    const keyIn = (lane: Lane): string =>
      isWaiting(from) && from.modRevision > 0n && from.key.startsWith(lane.prefix)
        ? from.key
        : lane.keyOf(revision, index, this.#id);
    const front = this.#frontAfterLoss(ready, position);
    const floors = (...lanes: Lane[]): Move['if'] =>
      isFloorChecked ? (front?.if ?? []) : lanes.map((lane) => lane.isAbove(revision));
    const readyKey = front?.key ?? keyIn(ready);
    const hasSlot =
      from.state === 'running'
        ? !freesSlot && from.routing.group === group
        : from.state === 'ready' && this.#slot !== undefined;
    if (group === undefined || hasSlot) {
      const record = this.#record(
        this.#slot,
        admission ?? (from.state === 'ready' ? from.record.admission : undefined),
      );
      const then = [...this.#store(readyKey, record), ...this.#freeSlotUnless(this.#slot)];
      return { states: ['ready'], key: readyKey, if: floors(ready), then };
    }
    if (wanted !== undefined) {
      const slot = layout.slot(group, wanted);
      return {
        states: ['ready'],
        key: readyKey,
        if: [compare.createRevision(slot, '=', 0n), ...floors(ready)],
        then: [put(slot, this.#id), ...this.#store(readyKey, this.#record(wanted, admission))],
      };
    }
    const grouped = firstLaneOf(layout, this.#routing);
    const key = keyIn(grouped);
    const slot = freesSlot ? undefined : (this.#slot ?? (ifNoneWaiting && 0));
    if (slot === undefined) {
      const then = [...this.#store(key, this.#record()), ...this.#freeSlotUnless(undefined)];
      return { states: ['grouped'], key, if: floors(grouped), then };
    }
    const slotKey = layout.slot(group, slot);
    const canHaveSlot =
      this.#slot === undefined
        ? [
            // The slots come first: while one is occupied, etcd does not need to load the waiting jobs.
            compare.createRevision(prefix(layout.slotsOf(group)), '=', 0n),
            compare.createRevision(prefix(layout.limitsOf(group)), '=', 0n),
            ...(ifNoneWaiting ?? []),
          ]
        : [compare.value(slotKey, '=', this.#id)];
    const admitted = this.#record(slot, this.#slot === undefined ? admission : undefined);
    const choice = txn({
      if: canHaveSlot,
      then: [put(slotKey, this.#id), put(readyKey, encode(admitted)), this.#pointTo(readyKey)],
      else: [put(key, encode(this.#record())), this.#pointTo(key)],
    });
    const then = [choice, ...this.#storeBody(readyKey)];
    return { states: ['ready', 'grouped'], key, if: floors(grouped, ready), then };
  }

  /** A job that has lost its worker has already waited for its turn. */
  #frontAfterLoss(lane: Lane, { floorOf }: LanePosition): Front | undefined {
    const { from, body, record } = this.#job;
    if (record.losses?.at === undefined || from.state === 'ready' || from.state === 'grouped')
      return undefined;
    const floor = floorOf?.(lane);
    const original = body?.place.startsWith(lane.prefix) ? body.place : lane.keyOf(0n, 0, this.#id);
    return floor === undefined ? undefined : frontOf(lane, original, floor);
  }

  toFront({ key, floor }: FrontTarget): Placement {
    const front = frontOf(this.#layout.ready.lane(this.#routing.priority), key, floor);
    return { states: ['ready'], ...front, then: this.#store(front.key, this.#record(this.#slot)) };
  }

  toGroupFront({ position }: GroupFrontTarget): Placement {
    const lane = firstLaneOf(this.#layout, this.#routing);
    const floor = position.floorOf?.(lane);
    const key = lane.keyAheadOfAll(floor ?? position.revision - 1n, position, this.#id);
    const slot = this.#layout.slot(this.#routing.group ?? '', this.#slot ?? 0);
    const then = [...this.#store(key, this.#record()), this.#removeIfOwned(slot)];
    return { states: ['grouped'], key, if: floor === undefined ? [] : [lane.isAbove(floor + 1n)], then };
  }

  toDelayed(to: DelayedTarget): Placement {
    const { runAt, delayMs = Infinity, keepsSlot, index: given } = to;
    const { from } = this.#job;
    const key = this.#layout.delayedAt(runAt, this.#id);
    const { priority, group } = this.#routing;
    const index = isWaiting(from) && from.key === key ? from.record.delay?.index : given;
    // A job that kept its slot only because of a crash must not block its group for a delay of the caller's choice.
    const isKept = from.state === 'delayed' && (runAt === from.runAt || from.record.losses?.at === undefined);
    const slot = keepsSlot || isKept ? this.#slot : undefined;
    const groupConcurrency = to.groupConcurrency ?? (isKept ? from.record.delay?.groupConcurrency : 1) ?? 1;
    const delay: DelayRecord = {
      until: this.#layout.dueIn(key),
      priority,
      ...(delayMs !== Infinity && { ms: delayMs }),
      ...(index && { index }),
      ...(group !== undefined && { group }),
      ...(slot !== undefined && { slot, ...(groupConcurrency > 1 && { groupConcurrency }) }),
    };
    const then = [...this.#store(key, { ...this.#record(), delay }), ...this.#freeSlotUnless(slot)];
    return { states: ['delayed'], key, if: [], then };
  }

  toHeld({ after, runAt, index, bytes }: HeldTarget): Placement {
    const layout = this.#layout;
    const key = layout.heldOf(this.#id);
    const { priority, group } = this.#routing;
    const record: HeldRecord = {
      ...this.#record(),
      priority,
      after,
      index,
      ...(group !== undefined && { group }),
      ...(runAt !== undefined && { runAt }),
      ...(bytes !== undefined && { bytes }),
    };
    const then = this.#store(key, record);
    if (this.#job.from.state === 'held') return { states: ['held'], key, if: [], then };
    // Stored data may still have the finished dependencies of an earlier job with this id.
    return { states: ['held'], key, if: [], then: [...then, remove(prefix(layout.endedFor(this.#id)))] };
  }

  toRunning(run: object, claim: Op): Placement {
    const key = this.#layout.activeOf(this.#id);
    const { group } = this.#routing;
    // A stored delayed job may name a slot that was freed.
    const slot = this.#job.from.state === 'delayed' ? this.#slot : undefined;
    const mayLoseSlot = slot !== undefined && group !== undefined;
    return {
      states: ['running'],
      key,
      if: mayLoseSlot ? [compare.value(this.#layout.slot(group, slot), '=', this.#id)] : [],
      then: [put(key, encodeRunning(this.#record(this.#slot), run)), claim],
    };
  }

  finish(to: FinalTarget): Placement {
    const layout = this.#layout;
    const id = this.#id;
    const { from } = this.#job;
    const then: Op[] = [];
    if (isUnfinished(from)) {
      const running = from.state === 'running' ? from : undefined;
      if (to.kind !== 'absent' || !to.keepsBody) then.push(remove(layout.job(id)));
      if (!running?.hasNoPointer) then.push(remove(layout.placeOf(id)));
      if (running?.cancelRevision !== 0n) then.push(remove(layout.cancelOf(id)));
      // The copy of an earlier run's result must not pass for the outcome of this run.
      const { body = placeholderBody } = this.#job;
      const mayHaveRunBefore = body.isNamed ?? body.place === placeholderBody.place;
      if (mayHaveRunBefore && !('isKept' in to && to.isKept)) then.push(remove(layout.keptOf(id)));
    }
    then.push(...this.#freeSlotUnless(undefined), ...outcomeOps(layout, this.#job, to));
    return { states: [to.kind], key: undefined, if: [], then };
  }

  #record(slot?: number, admission?: SlotAdmission): JobRecord {
    return slot === undefined
      ? this.#job.record
      : { ...this.#job.record, slot, ...(admission && { admission }) };
  }

  /** Stores a waiting job at a key, where `locate` can find it. */
  #store(key: string, record: JobRecord): readonly Op[] {
    const { from } = this.#job;
    const hasMoved = isUnfinished(from) && from.key !== key;
    // Claims and promotions compare the record, so frequent replacements that rewrote it would starve them.
    if (isWaiting(from) && !hasMoved && isDeepStrictEqual(record, from.record)) return this.#storeBody(key);
    return [...this.#storeBody(key), put(key, encode(record)), ...(hasMoved ? [this.#pointTo(key)] : [])];
  }

  #storeBody(key: string): readonly Op[] {
    const { from, body, isBodyChanged } = this.#job;
    if (!body || !isBodyChanged) return [];
    return [
      put(
        this.#layout.job(this.#id),
        encode(isUnfinished(from) && from.body ? body : { ...body, place: key }),
      ),
    ];
  }

  #pointTo(key: string): Op {
    return put(this.#layout.placeOf(this.#id), key);
  }

  /** Frees the slot that the job occupied, unless it keeps one. */
  #freeSlotUnless(kept: number | undefined): readonly Op[] {
    const { from } = this.#job;
    const slot = slotAt(from);
    if (kept !== undefined || slot === undefined || !isUnfinished(from) || from.routing.group === undefined)
      return [];
    const key = this.#layout.slot(from.routing.group, slot);
    if (from.state !== 'delayed') return [remove(key)];
    return [this.#removeIfOwned(key)];
  }

  #removeIfOwned(key: string): Op {
    return txn({ if: [compare.value(key, '=', this.#id)], then: [remove(key)] });
  }
}

interface FinishingJob extends Pick<MovingJob, 'body' | 'record'> {
  readonly from: { readonly id: string; readonly state: State; readonly record?: JobRecord };
}

/** Returns the writes that store how a job finished. */
export function outcomeOps(layout: QueueLayout, job: FinishingJob, to: FinalTarget): readonly Op[] {
  const { from, body = placeholderBody, record } = job;
  if (to.kind === 'absent') return [];
  if (to.kind === 'dead') {
    const { after, satisfied } = (from.state === 'held' && from.record) || freshRecord;
    const dependencies = { ...(after && { after }), ...(satisfied && { satisfied }) };
    const letter = { body, record: { ...record, ...dependencies }, reason: to.reason, at: to.at };
    const { keepDeadMs, lease = 0n, hasTombstone = lease !== 0n } = to.expiry ?? {};
    const tombstone = hasTombstone ? [put(layout.tombstoneOf(from.id), String(keepDeadMs))] : [];
    return [put(layout.deadOf(from.id), encodeDead({ ...letter, keepDeadMs }), { lease }), ...tombstone];
  }
  const { kind, at, lease, isKept } = to;
  if (lease === undefined && !isKept) return [];
  const { group, enqueuedAt } = job.body ?? {};
  const attempts = attemptOf(record);
  if (from.state !== 'running') {
    const cancelled = { at, group, attempts: attempts - 1, enqueuedAt };
    return [put(layout.cancelledOf(from.id), encode(cancelled), { lease: lease ?? 0n })];
  }
  const outcome: EndRecord = { state: kind, at, group, attempts, enqueuedAt, ...resultIn(to) };
  const value = encode(outcome);
  const retained = lease === undefined ? [] : [put(layout.result(from.id), value, { lease })];
  return isKept ? [...retained, put(layout.keptOf(from.id), value)] : retained;
}

/** Returns the write of the record for `keepRecent`, if the job finishes and has a stamp. */
export function recentOps(
  layout: QueueLayout,
  { from, body = placeholderBody, record }: FinishingJob,
  { to, recent }: { readonly to: JobTarget; readonly recent?: RecentStamp | undefined },
): readonly Op[] {
  if (!recent || !('at' in to)) return [];
  const { value, group, enqueuedAt } = body;
  // A dead letter's record already counts its last attempt.
  const attempts = attemptOf(record) - Number(to.kind === 'dead' || from.state !== 'running');
  const end = to.kind === 'dead' ? { reason: to.reason, error: record.error } : resultIn(to);
  const { startedAt, position } = recent;
  const job = { state: to.kind, at: to.at, startedAt, enqueuedAt, attempts, group, value, ...end };
  return [putRecord(layout, position, from.id, job)];
}

/** A key at the front of a lane, and the comparison that the floor has not passed it. */
type Front = Pick<Move, 'if'> & { readonly key: string };

function frontOf(lane: Lane, original: string, floor: bigint): Front {
  const before = revisionIn(lane, original);
  if (before > floor) return { key: original, if: [lane.isAbove(before)] };
  return { key: lane.keyAtFrontOf(floor + 1n, original), if: [lane.isAbove(floor + 1n)] };
}

/** The jobs of one claim share a `run`, and most of them have a fresh record. */
const encodeFreshRun = weakMemo((run: object) => encode({ ...freshRecord, ...run }));

function encodeRunning(record: JobRecord, run: object): string {
  return record === freshRecord ? encodeFreshRun(run) : encode({ ...record, ...run });
}

function slotAt(location: JobLocation): number | undefined {
  if (location.state === 'delayed') return location.record.delay?.slot;
  return location.state === 'ready' || location.state === 'running' ? location.record.slot : undefined;
}

/** Drops the steps of a stored body that is so large that no dead letter would fit in a request. */
function encodeDead(letter: DeadRecord): string {
  const { steps, ...body } = letter.body;
  const isTooLarge = steps !== undefined && Buffer.byteLength(encode(letter.body)) > maxBodyBytes;
  return encode(isTooLarge ? { ...letter, body } : letter);
}
