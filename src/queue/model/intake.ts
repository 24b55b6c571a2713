import type { GetOp, Op, TxnOp } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import type { CallOptions } from '../../store/request/caller.js';
import type { Store } from '../../store/store.js';
import type { Move } from './batch.js';
import type { LanePosition } from './floors.js';
import type { QueueLayout } from './keys.js';
import type { PreparedJob } from './prepared-job.js';
import type { Routing } from './records.js';
import type { Transition } from './transition.js';

/** A job that joins the waiting jobs: a new one, a dead letter, or one that leaves `held`. */
export interface Arrival extends Pick<Transition, 'cause' | 'from' | 'body'> {
  /** The wall-clock time before which the job must not start. */
  readonly runAt?: number | undefined;
  /** The delay from which `runAt` was computed, if any. */
  readonly delayMs?: number | undefined;
  /** The wall-clock time up to which jobs are due. @default now */
  readonly now?: number;
}

/** Adds jobs, in order and to any queues, within one transaction of the caller. Each job may be added only once. */
export interface Intake {
  /** Returns the operation that creates a job, unless its id is taken. */
  enqueue(layout: QueueLayout, job: PreparedJob): Op;
  /** Returns the nested transaction that applies if the job is still at `from`, and the comparisons of `also` hold. */
  admit(layout: QueueLayout, arrival: Arrival, also?: Move): TxnOp;
  /** Returns what the caller's transaction needs besides those operations. Call it last. */
  close(): Move;
  /** Format 1: returns the position for a move that the caller builds. */
  readonly at?: (index: number) => LanePosition;
}

export interface IntakePlan {
  readonly reads: readonly GetOp[];
  /** @param results the responses to `reads` at `revision`, or undefined to assume that all lanes have floors */
  open(results: readonly GetResult[] | undefined, revision: bigint): Intake;
}

export interface RoutedJob {
  readonly layout: QueueLayout;
  readonly routing: Routing;
}

export async function openIntake(store: Store, plan: IntakePlan, options?: CallOptions): Promise<Intake> {
  if (plan.reads.length === 0) return plan.open([], 0n);
  const { revision, results } = await readTogether(store, plan.reads, options);
  return plan.open(results, revision);
}
