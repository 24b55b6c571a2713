import { compare, type Compare, type Op, put, putBytesOf, remove } from '../../store/model/operations.js';
import { type Move, packed } from '../model/batch.js';
import { crashesIn } from '../model/crashes.js';
import { firstPositionOf, idOf } from '../model/names.js';
import type { RecentStamp } from '../model/recent-list.js';
import { encode, type JobBody, type JobRecord } from '../model/records.js';
import { type FinalTarget, outcomeOps, recentOps } from '../model/target.js';
import { type ListIntake, listOp } from './intake.js';
import type { ListKeys } from './keys.js';
import type { StoredStretch, Stretch } from './stretch.js';
import { encodeValue, type Offer, type Run } from './values.js';

/** The most comparisons of a change. With the nested operations of `toMove`, it stays within etcd's limit of 128. */
export const maxCompares = 96;
const minPackedLength = 16;
/** Precedes the number in `ListKeys.moves` if the deleted jobs were running, so that readers need not scan the runs. */
export const settlementMark = '+';

/** One job of a list. */
export interface ListedJob {
  /** The job alone. */
  readonly stretch: Stretch;
  readonly name: string;
}

/** Where a job waits next. */
export interface Destination {
  /** A new position, at the back of the job's lane. @default its old position */
  readonly position?: string | undefined;
  readonly dueAt?: number | undefined;
  readonly delayMs?: number | undefined;
  /** The job blocks its group, if it has one. @default false */
  readonly isFirst?: boolean | undefined;
  /** See `Stretch.keepsPosition`. @default false */
  readonly keepsPosition?: boolean | undefined;
  /** See `Stretch.reservedBy`. */
  readonly reservedBy?: string | undefined;
  /** See `Stretch.rank`. */
  readonly rank?: number | undefined;
  /** Replaces the stored record. @default the job keeps it */
  readonly record?: JobRecord | undefined;
  /** The size of the body, which steps may have changed. @default the old bound */
  readonly bodyBytes?: number | undefined;
}

/** How a job finishes. */
interface Finish {
  readonly from: 'ready' | 'running';
  readonly body: JobBody | undefined;
  /** The record after the last attempt. */
  readonly record: JobRecord;
  readonly to: FinalTarget;
  readonly recent?: RecentStamp | undefined;
}

/**
 * Collects a transaction that changes keys in `live/`. It writes `ListKeys.moves`, from which a mirror detects that it
 * has missed a transaction, or a part of one. Only enqueues, `clear` and deletions over quota are built elsewhere.
 *
 * The caller must `expect` every list that it takes a job from, and may write each key only once.
 */
export class ListChange {
  readonly keys: ListKeys;
  readonly if: Compare[] = [];
  readonly #ops: Op[] = [];
  /** The number of keys in `live/` that it changes. */
  #count = 0;
  /** The size of the values that it writes. */
  bytes = 0;
  /** It settles or recovers jobs, and so must delete no waiting job. See `settlementMark`. */
  isSettlement = false;
  /** It also writes `arrivals`: a mirror then notices a missed enqueue, a backup expects a turn, and a poll plans. */
  isArrival = false;
  /** Adds new jobs, also to other queues. The caller passes the operations that it returns to `add`. */
  intake: ListIntake | undefined;

  constructor(keys: ListKeys) {
    this.keys = keys;
  }

  /** The number of its operations. */
  get size(): number {
    return this.#ops.length;
  }

  get isEmpty(): boolean {
    return this.#ops.length === 0;
  }

  /** Requires that a key is unchanged. @param modRevision 0n if it must not exist */
  expect(key: string, modRevision: bigint): void {
    this.if.push(compare.modRevision(key, '=', modRevision));
  }

  /** Adds an operation on one key in `live/`. A key that it deletes must exist. */
  change(op: Op): void {
    this.#count++;
    this.add(op);
  }

  /** Adds operations on keys outside `live/`. */
  add(...ops: readonly Op[]): void {
    for (const op of ops) {
      this.#ops.push(op);
      this.bytes += putBytesOf(op);
    }
  }

  include(other: ListChange): void {
    this.if.push(...other.if);
    this.#ops.push(...other.#ops);
    this.#count += other.#count;
    this.bytes += other.bytes;
    this.isArrival ||= other.isArrival;
  }

  /** Stores an offer or a run, or deletes it if it has no jobs left. */
  rewrite(key: string, list: Offer | Run): void {
    this.change(list.stretches.length > 0 ? put(key, encodeValue(list)) : remove(key));
  }

  /** Stores a stretch as a list of waiting jobs. */
  wait(stretch: StoredStretch & Pick<Stretch, 'born'>): void {
    this.change(listOp(this.keys, stretch));
  }

  /** Replaces a list of waiting jobs with some parts of its stretch. */
  split(key: string, parts: readonly Stretch[]): void {
    for (const each of parts) this.wait(each);
    if (!parts.some((each) => this.keys.listOf(each) === key)) this.change(remove(key));
    this.isArrival ||= parts.length > 0;
  }

  /**
   * Stores a job that has left its list, and points to it. The pointer also fences the job's delivery, if it had one.
   *
   * @returns the job's key
   */
  move({ stretch, name }: ListedJob, to: Destination): string {
    const { priority, group, born } = stretch;
    const record = to.record && encode(to.record);
    const position = stretch.keepsPosition ? undefined : to.position;
    const moved = {
      position: position ?? stretch.position,
      count: 1,
      name,
      priority,
      group,
      born,
      order: position === undefined ? stretch.order : undefined,
      bytes: record ? (to.bodyBytes ?? stretch.bytes) + record.length : stretch.bytes,
      attemptsMade: to.record ? to.record.failures + to.record.crashes : stretch.attemptsMade,
      crashed: to.record ? crashesIn(to.record) : stretch.crashed,
      isMoved: true,
      hasOldPlace: stretch.hasOldPlace,
      dueAt: to.dueAt,
      delayMs: to.delayMs,
      isFirst: (to.isFirst && group !== undefined) || undefined,
      keepsPosition: to.keepsPosition || undefined,
      reservedBy: to.reservedBy,
      rank: to.rank,
    } as const;
    const key = this.keys.listOf(moved);
    this.wait(moved);
    this.isArrival ||= to.dueAt === undefined;
    this.add(put(this.keys.pointer(name, born), key));
    if (record) this.add(put(this.keys.record(name, born), record));
    return key;
  }

  /** Fences the delivery of a running job. @returns the job with the mark `lost`, which the caller stores in its run */
  markLost({ stretch, name }: ListedJob, lost: NonNullable<Stretch['lost']>): Stretch {
    this.add(put(this.keys.pointer(name, stretch.born), ''));
    return { ...stretch, isMoved: true, lost };
  }

  /** Deletes a job that has left its list, and stores its outcome. */
  finish(job: ListedJob, finish: Finish): void {
    this.add(...finishOps(this.keys, job, finish));
  }

  /** @param reads run after the writes, and their results come last */
  toMove(reads: readonly Op[] = []): Move {
    const { intake, keys } = this;
    const arrivals = this.isArrival && !intake?.adds(keys.layout) ? [put(keys.arrivals, '0')] : [];
    const ops = [...this.#ops, ...(intake?.close().then ?? []), ...arrivals, ...reads];
    const length = Math.max(minPackedLength, Math.ceil(ops.length / maxCompares));
    const moves = `${this.isSettlement ? settlementMark : ''}${this.#count}`;
    // Without the counter, the transaction can share a request with others.
    const counter = this.#count > 0 ? [put(keys.moves, moves)] : [];
    return { if: this.if, then: [...counter, ...packed(ops, length)] };
  }
}

/** Returns the operations that delete a job and store its outcome. Without a lease, they only delete. */
export function finishOps(keys: ListKeys, job: ListedJob, finish: Finish): readonly Op[] {
  const { layout } = keys;
  const { from: state, body, record, to } = finish;
  const id = idOf(job.name);
  const finished = { from: { id, state, record }, body, record };
  return [
    ...deleteOps(keys, job, 'isKept' in to && to.isKept),
    ...(job.stretch.cancel ? [remove(layout.cancelOf(id))] : []),
    ...outcomeOps(layout, finished, to),
    ...recentOps(layout, finished, finish),
  ];
}

/** Returns the operations that delete a job, starting with its body. @param isKept its result gets a copy */
export function deleteOps(keys: ListKeys, job: ListedJob, isKept = false): readonly Op[] {
  const { name } = job;
  // The copy of an earlier run's result must not pass for the outcome of this run.
  const mayHaveRunBefore = !isKept && firstPositionOf(name) === undefined;
  const kept = mayHaveRunBefore ? [remove(keys.layout.kept + name)] : [];
  return [remove(keys.body(name)), ...forgetOps(keys, job), ...kept];
}

/** Returns the operations that delete the pointer and the record of a job, which also works if its body is gone. */
export function forgetOps(keys: ListKeys, { stretch, name }: ListedJob): readonly Op[] {
  if (!stretch.isMoved) return [];
  const old = stretch.hasOldPlace ? [remove(keys.oldPointer(name))] : [];
  return [remove(keys.pointer(name, stretch.born)), remove(keys.record(name, stretch.born)), ...old];
}
