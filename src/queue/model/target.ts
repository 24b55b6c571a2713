import type { Op } from '../../store/model/operations.js';
import type { LanePosition } from './floors.js';
import type { SlotAdmission, DeadReason, Dependency, JobRun } from './records.js';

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
  /**
   * A free slot for the job to occupy. With `if idle`, a new job occupies the first slot if its group has no
   * other jobs and no limit keys, which saves the transaction that would promote it.
   */
  readonly slot?: number | 'if idle';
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
      readonly at: number;
      /** Retains the outcome. Without it, the transition only deletes, so it works while over quota. */
      readonly lease: bigint | undefined;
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
