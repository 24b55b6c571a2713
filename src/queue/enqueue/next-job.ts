import { atomically, jobsPerTransaction, maxRequestBytes, type Move, noMove } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { lanesOf, readFloors } from '../model/floors.js';
import type { PreparedJob } from '../model/prepare-job.js';
import { enqueueOp, firstTarget } from './enqueue-op.js';
import { beginSending, withTrace } from './tracing.js';

/**
 * A follow-up job that is enqueued in the same transaction that acknowledges another job. See
 * `Queue.nextJob`.
 */
export class NextJob {
  readonly #prepare: () => Promise<JobToPut>;

  /** @internal */
  constructor(prepare: () => Promise<JobToPut>) {
    this.#prepare = prepare;
  }

  /** Validates the value and the options. @internal */
  prepare(): Promise<JobToPut> {
    return this.#prepare();
  }
}

/** A job that is enqueued as part of another transaction. */
export interface JobToPut {
  /** The context of the job's queue. */
  readonly context: QueueContext;
  readonly job: PreparedJob;
  /** Must be called once the job was or may have been enqueued. */
  readonly onPut: () => void;
}

/** The maximum total size of the values, which leaves room in the request for the largest result. */
const maxValuesBytes = 500_000;

/** Validates the follow-up jobs of an acknowledgment. Performs no I/O. */
export async function prepareNext(
  next: readonly NextJob[],
  { connection, layout }: QueueContext,
  acked: { readonly id: string; readonly result: unknown },
): Promise<readonly JobToPut[]> {
  if (!Array.isArray(next) || !next.every((each) => each instanceof NextJob))
    throw new TypeError('next must be the result of queue.nextJob(value), or an array of such results');
  if (next.length > jobsPerTransaction)
    throw new RangeError(
      `${next.length} next jobs do not fit in one transaction (maximum ${jobsPerTransaction})`,
    );
  const jobs = await Promise.all(next.map((each) => each.prepare()));
  if (jobs.some(({ job }) => job.replaces))
    throw new TypeError('a next job cannot use replace. Use reuseId, or enqueue the job after the ack.');
  if (jobs.some(({ context }) => context.connection.store !== connection.store))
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
  const bytes = jobs.reduce(
    (sum, { job }) => sum + job.bytes,
    Buffer.byteLength(JSON.stringify([acked.result])),
  );
  if (bytes > maxRequestBytes)
    throw new RangeError(
      `the result and the next jobs need up to ${bytes} bytes with their keys, and do not fit in one transaction ` +
        `(maximum ${maxRequestBytes}). Use fewer jobs, smaller values or shorter ids.`,
    );
  return jobs;
}

/** Traces the enqueue of jobs that `commit` includes in its own transaction. Calls `commit` synchronously. */
export async function enqueueWith(
  jobs: readonly JobToPut[],
  commit: (traced: readonly JobToPut[]) => Promise<void>,
): Promise<void> {
  const sendings = jobs.map(({ context, job }) => beginSending(context, [job]));
  try {
    await commit(jobs.map((each, i) => ({ ...each, job: withTrace(each.job, sendings[i]) })));
  } catch (error) {
    for (const sending of sendings) sending?.fail(error);
    throw error;
  } finally {
    for (const sending of sendings) sending?.end();
    for (const { onPut } of jobs) onPut();
  }
}

/** Builds the move that enqueues the jobs. Costs one read. */
export async function toQueues(jobs: readonly JobToPut[]): Promise<Move> {
  const [first] = jobs;
  if (!first) return noMove;
  const lanes = jobs.flatMap(({ context, job }) => lanesOf(context.layout, [job.body]));
  const floors = await readFloors(first.context.connection.store, lanes);
  const then = jobs.map(({ context, job }, i) =>
    enqueueOp(context, job, firstTarget(context, job, floors.at(i))),
  );
  return atomically([floors, { if: [], then }]);
}
