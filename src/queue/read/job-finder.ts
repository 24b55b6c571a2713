import { ConflictError } from '../../base/errors.js';
import { namedCall } from '../../base/name-call.js';
import { readInBatches } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { type FinishedJob, type FinishedJobDetails, jobAt, type JobInfo } from './job-info.js';
import { type JobLink, linkReads, linkStatesIn } from './job-links.js';
import { openReader } from './open-reader.js';
import { layoutOf, type QueueId } from './queue-id.js';
import type { RecentJob } from './recent.js';
import { currentRecord, RecordLookup, type RecordSearch } from './record-lookup.js';

/** A job in one queue. Its records are searched only if its `state` is `unknown`. */
export interface JobInQueue<Queue extends QueueId> extends JobLink {
  readonly queue: Queue;
  readonly search: RecordSearch;
}

/** Looks up one id in many queues, repeatedly. */
export class JobFinder<Queue extends QueueId> {
  readonly #store: Store;
  /** By the key prefix of the queue. */
  #lookups = new Map<string, RecordLookup>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** Reads the state of the job in each queue, without values. Every call must pass the same `id`. */
  async read(queues: readonly Queue[], id: string): Promise<readonly JobInQueue<Queue>[]> {
    const parts = queues.map((queue) => {
      const layout = layoutOf(queue);
      const search = this.#lookups.get(layout.prefix) ?? new RecordLookup(this.#store, layout, id);
      return { queue, layout, search, own: linkReads(layout, id), poll: search.poll() };
    });
    this.#lookups = new Map(parts.map(({ layout, search }) => [layout.prefix, search]));
    const reads = parts.flatMap(({ own, poll }) => [...own, ...poll.reads]);
    const results = await readInBatches(this.#store, reads);
    const found: JobInQueue<Queue>[] = [];
    for (const { queue, layout, search, own, poll } of parts) {
      const [state = 'unknown'] = await linkStatesIn(this.#store, layout, [results.splice(0, own.length)]);
      const polled = results.splice(0, poll.reads.length);
      if (state === 'unknown') poll.apply(polled);
      else search.reset();
      found.push({ queue, id, state, search });
    }
    return found;
  }
}

/** A job that has only a record. A `dead` one is no longer in the dead-letter queue. */
type RecordedJob = RecentJob & { readonly isRecordOnly: true };

/** An outcome or a dead letter, with what its record adds. */
type RecordedFinish = FinishedJob & FinishedJobDetails & Pick<RecentJob, 'startedAt' | 'isValueOmitted'>;

/**
 * Reads a job like `Queue.get`, and adds the record of a finished job. A job with a record always has its details.
 *
 * @returns undefined only after all records were searched
 * @throws the same errors as `Queue.get`
 */
export async function findJob(
  store: Store,
  { id, ...queue }: QueueId & { readonly id: string },
  { details, signal }: { readonly details?: boolean | undefined; readonly signal: AbortSignal },
): Promise<JobInfo | RecordedFinish | RecordedJob | undefined> {
  const layout = layoutOf(queue);
  const what = `${layout.title}: get`;
  const { location } = await namedCall(what, openReader(store, layout).locate(id, signal), signal);
  const job = jobAt(location, { details: true });
  if (job && 'failures' in job) return job;
  const lookup = new RecordLookup(store, layout, id);
  lookup.start();
  while (!lookup.isDone) await namedCall(what, lookup.advance(signal), signal);
  if (!job && lookup.record === 'unreadable')
    throw new ConflictError(
      `${what}: a newer version of Conclave wrote the record of job ${JSON.stringify(id)}. Upgrade to read it.`,
    );
  const current = currentRecord(lookup.record, job && { state: job.state, at: job.finishedAt?.getTime() });
  if (!current) return jobAt(location, { details });
  const { record, isAlone } = current;
  if (isAlone || !job) return { ...record, isRecordOnly: true };
  const { isValueOmitted, value, startedAt } = record;
  const recordedValue = isValueOmitted ? { isValueOmitted } : { value };
  return { ...job, ...(job.state !== 'dead' && recordedValue), ...(startedAt && { startedAt }) };
}
