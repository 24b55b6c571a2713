import { readTogether } from '../../store/read/read-together.js';
import { aboveFloors, floorReads, lanesOfAll, putPrepared } from '../model/put-job.js';
import type { Move } from '../model/moves.js';
import { jobsPerTransaction, type PreparedJob } from '../model/prepare-job.js';
import type { QueueContext } from '../model/context.js';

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

  /** Checks the value and the options. @internal */
  prepare(): Promise<JobToPut> {
    return this.#prepare();
  }
}

export interface JobToPut {
  /** Of its queue. */
  readonly context: QueueContext;
  readonly job: PreparedJob;
  /** To be called when it was put, or may have been. */
  readonly onPut: () => void;
}

/** Checks all of them before any I/O. @param context of the queue of the job that is acknowledged @param id its own */
export async function prepareNext(
  next: readonly NextJob[],
  { connection, layout }: QueueContext,
  id: string,
): Promise<readonly JobToPut[]> {
  if (!next.every((each) => each instanceof NextJob))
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
  if (keys.has(layout.job(id)))
    throw new TypeError(
      `a next job has the same id as the job being acknowledged, ${JSON.stringify(id)}. Use a different id.`,
    );
  if (keys.size < jobs.length) throw new TypeError('two of the next jobs have the same id');
  const bytes = jobs.reduce((sum, { job }) => sum + job.bytes, 0);
  if (bytes > maxBytes)
    throw new RangeError(
      `the next jobs total ${bytes} bytes and do not fit in one transaction (maximum ${maxBytes})`,
    );
  return jobs;
}

/** With a result as large as may be, a request stays below the 1.5 MB that the server takes. */
const maxBytes = 500_000;

/** To the ends of their lanes, or to wait for their time. One read. */
export async function toQueues(jobs: readonly JobToPut[]): Promise<Move> {
  const [first] = jobs;
  if (!first) return { if: [], then: [] };
  const { store } = first.context.connection;
  const lanes = new Map(
    jobs.flatMap(({ context, job }) =>
      lanesOfAll(context.layout, [job.body]).map((lane) => [lane.prefix, lane]),
    ),
  );
  const all = [...lanes.values()];
  const { revision, results } = await readTogether(store, floorReads(all));
  const floors = aboveFloors(all, results, revision);
  const puts = jobs.map(({ context, job }, i) => putPrepared(context, job, revision, i));
  return { if: floors.if, then: [...floors.then, ...puts] };
}
