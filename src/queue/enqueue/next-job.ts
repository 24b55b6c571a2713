import { TracedActivity } from '../../base/activity.js';
import { chunks } from '../../base/collections.js';
import { stringifyDeep } from '../../base/json.js';
import { txn } from '../../store/model/operations.js';
import { unthrottled } from '../../store/request/caller.js';
import { Footprint } from '../../store/request/footprint.js';
import { jobsPerTransaction, maxRequestBytes, type Move, noMove } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { type Intake, type IntakePlan, openIntake } from '../model/intake.js';
import { maxTraceBytes, overheadBytes } from '../model/prepare-job.js';
import type { PreparedJob } from '../model/prepared-job.js';
import { beginSending, withTrace } from './tracing.js';

/**
 * A follow-up job that is enqueued in the same transaction that acknowledges another job. See
 * `Queue.nextJob`.
 */
export class NextJob {
  readonly #prepare: () => Promise<PreparedNextJob>;

  /** @internal */
  constructor(prepare: () => Promise<PreparedNextJob>) {
    this.#prepare = prepare;
  }

  /** Validates the value and the options. @internal */
  prepare(): Promise<PreparedNextJob> {
    return this.#prepare();
  }
}

/** A job that is enqueued as part of another transaction. */
export interface PreparedNextJob {
  /** The context of the job's queue. */
  readonly context: QueueContext;
  readonly job: PreparedJob;
  /** Must be called once the job was or may have been enqueued. */
  readonly onEnqueued: () => void;
}

/** The maximum total size of the values, which leaves room in the request for the largest result. */
const maxValuesBytes = 500_000;
/** An upper bound on what protobuf adds to the keys and values of one job. */
const encodingBytes = 200;

/** Validates the follow-up jobs of an acknowledgment. Performs no I/O. */
export async function prepareNext(
  next: readonly NextJob[],
  { client, layout }: QueueContext,
  acked: { readonly id: string; readonly result: unknown },
): Promise<readonly PreparedNextJob[]> {
  if (!Array.isArray(next) || !next.every((each) => each instanceof NextJob))
    throw new TypeError('next must be the result of queue.nextJob(value), or an array of such results');
  if (next.length > jobsPerTransaction)
    throw new RangeError(
      `${next.length} next jobs do not fit in one transaction (maximum ${jobsPerTransaction})`,
    );
  const jobs = await Promise.all(next.map((each) => each.prepare()));
  if (jobs.some(({ job }) => job.replaces))
    throw new TypeError('a next job cannot use replace. Use reuseId, or enqueue the job after the ack.');
  if (jobs.some(({ context }) => context.client.store !== client.store))
    throw new TypeError(
      'a next job must belong to a queue of the same Conclave, because it is enqueued in the same transaction',
    );
  const keys = new Set(jobs.map(({ context, job }) => context.layout.job(job.id)));
  if (keys.has(layout.job(acked.id)))
    throw new TypeError(
      `a next job has the same id as the job being acknowledged, ${JSON.stringify(acked.id)}. Use a different id.`,
    );
  if (keys.size < jobs.length) throw new TypeError('two of the next jobs have the same id');
  const valuesBytes = jobs.reduce((sum, { job }) => sum + job.valueBytes, 0);
  if (valuesBytes > maxValuesBytes)
    throw new RangeError(
      `the next jobs total ${valuesBytes} bytes and do not fit in one transaction (maximum ${maxValuesBytes})`,
    );
  const bytes =
    requestBytes(jobs) +
    overheadBytes(layout, acked.id, undefined) +
    Buffer.byteLength(stringifyDeep([acked.result]));
  if (bytes > maxRequestBytes)
    throw new RangeError(
      `the result and the next jobs need up to ${bytes} bytes with their keys, and do not fit in one transaction ` +
        `(maximum ${maxRequestBytes}). Use fewer jobs, smaller values or shorter ids.`,
    );
  return jobs;
}

/** Traces the enqueue of jobs that `commit` includes in its own transaction. Calls `commit` synchronously. */
export async function enqueueWith(
  jobs: readonly PreparedNextJob[],
  commit: (traced: readonly PreparedNextJob[]) => Promise<void>,
): Promise<void> {
  const sendings = jobs.map(({ context, job }) => beginSending(context, [job]));
  try {
    await commit(jobs.map((each, i) => ({ ...each, job: withTrace(each.job, sendings[i]) })));
  } catch (error) {
    for (const sending of sendings) sending?.fail(error);
    throw error;
  } finally {
    for (const sending of sendings) sending?.end();
    for (const { onEnqueued } of jobs) onEnqueued();
  }
}

/** Builds the move that enqueues the jobs. Costs one read in format 1. */
export async function nextJobsMove(jobs: readonly PreparedNextJob[]): Promise<Move> {
  const [first] = jobs;
  if (!first) return noMove;
  const { store } = first.context.client;
  return enqueueAll(jobs, await openIntake(store, planFor(first.context, jobs), unthrottled));
}

/** Measures the largest move that `nextJobsMove` can build, which is the move that creates every floor. */
export function requestBytes(jobs: readonly PreparedNextJob[]): number {
  const [first] = jobs;
  if (!first) return 0;
  const move = enqueueAll(jobs, planFor(first.context, jobs).open([], 1n));
  const traceBytes = TracedActivity.hasSubscribers('enqueue') ? maxTraceBytes : 0;
  return Footprint.of(txn(move)).bytes + jobs.length * (encodingBytes + traceBytes);
}

function enqueueAll(jobs: readonly PreparedNextJob[], intake: Intake): Move {
  const enqueues = jobs.map(({ context, job }) => intake.enqueue(context.layout, job));
  const rest = intake.close();
  // 40 jobs can need 80 further writes. With these at the top level, the request would exceed 128 operations.
  return {
    if: rest.if,
    then: [...chunks(rest.then, jobsPerTransaction).map((then) => txn({ then })), ...enqueues],
  };
}

function planFor({ client, form }: QueueContext, jobs: readonly PreparedNextJob[]): IntakePlan {
  return form.planIntake(
    client,
    jobs.map(({ context: { layout }, job }) => ({ layout, routing: job.body })),
  );
}
