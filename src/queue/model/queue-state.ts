import type { Holder } from '../../core/session/holder.js';

/** A snapshot of a queue, or of one of its groups, at one etcd revision. */
export interface QueueState {
  readonly revision: bigint;
  /** Whether the queue is paused. For a group, whether the group or its queue is paused. */
  readonly isPaused: boolean;
  /** The number of jobs that workers can claim. */
  readonly ready: number;
  /** The number of jobs waiting for their due time. */
  readonly delayed: number;
  /** The number of jobs waiting for a free slot in their group. */
  readonly grouped: number;
  /** The number of jobs waiting for their dependencies, plus pending next runs (`replace`). */
  readonly held: number;
  readonly dead: number;
  readonly running: readonly RunningJob[];
  /** The number of idle worker processes, which wait for a job of any group. It is 0 if all workers are busy. */
  readonly workers: number;
}

/** A job that a worker has claimed. */
export interface RunningJob {
  readonly id: string;
  readonly attempt: number;
  readonly holder: Holder | undefined;
  /** The time the job was claimed, by the worker's clock, in ISO 8601 format. */
  readonly since: string | undefined;
  /** The latest value that the worker passed to `progress`. */
  readonly progress: unknown;
  /** Whether the job's worker was lost and the job has yet to be returned to the queue. */
  readonly isOrphan: boolean;
  /** Set if `cancel` was called for the job, which has yet to stop. It is not retried, but may still complete. */
  readonly isCancelled?: true | undefined;
}
