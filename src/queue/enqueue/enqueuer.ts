import type { ClientContext } from '../../hold/client-context.js';
import { Budget, splitForTransactions } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import type { PreparedJob } from '../model/prepare-job.js';
import type { EnqueueAbort } from './enqueue-abort.js';
import { type CreateRequest, JobCreator, type JobOutcome } from './job-creator.js';
import { replaceJob } from './replace.js';

/** A call that is waiting for a transaction. */
interface Call {
  jobs: readonly PreparedJob[];
  /** Applies the size limit of the caller's `Queue` object. */
  readonly creator: JobCreator;
  readonly abort: EnqueueAbort | undefined;
  readonly result: Promise<readonly JobOutcome[]>;
  readonly resolve: CreateRequest['resolve'];
  readonly reject: CreateRequest['reject'];
}

/** The enqueuers that have pending calls, by the prefix of the queue. */
const active = new WeakMap<ClientContext, Map<string, Enqueuer>>();

/**
 * Orders and batches the enqueues of one process. Consecutive calls with the same size limit share a
 * transaction, and transactions are sent one at a time, so jobs keep their order.
 *
 * Replacing an existing job takes further requests. They delay only later calls for the same id, and those
 * that also replace the job are coalesced into the latest one.
 */
export class Enqueuer {
  readonly #context: QueueContext;
  readonly #creator: JobCreator;
  readonly #calls: Call[] = [];
  /** The last call in `#calls` for each caller-supplied id. */
  readonly #lastCallFor = new Map<string, Call>();
  /** The ids of the jobs that are being replaced. */
  readonly #replacing = new Set<string>();
  #isSending = false;

  constructor(context: QueueContext, maxSize: number) {
    this.#context = context;
    this.#creator = new JobCreator(context, maxSize);
  }

  /**
   * Splits the jobs of one call into transactions. Batches of `jobsPerTransaction` jobs are merged where more
   * jobs fit, and never divided, because `enqueueAll` promises that each of them is atomic.
   */
  split(jobs: readonly PreparedJob[]): readonly (readonly PreparedJob[])[] {
    if (jobs.length === 1) return [jobs];
    const merged: PreparedJob[][] = [];
    let budget = new Budget();
    for (const batch of splitForTransactions(jobs)) {
      const capacity = this.#creator.capacityFor(batch);
      const last = merged.at(-1);
      if (last && budget.add(batch, capacity)) {
        last.push(...batch);
        continue;
      }
      budget = new Budget();
      budget.add(batch, capacity);
      merged.push([...batch]);
    }
    return merged;
  }

  /**
   * Enqueues jobs that fit in one transaction and have distinct ids. All `Queue` objects of one queue share an
   * enqueuer while it has pending calls, because their transactions would otherwise conflict.
   */
  enqueue(jobs: readonly PreparedJob[], abort?: EnqueueAbort): Promise<readonly JobOutcome[]> {
    const { connection, layout } = this.#context;
    const enqueuers = active.get(connection) ?? new Map<string, Enqueuer>();
    active.set(connection, enqueuers);
    const shared = enqueuers.get(layout.prefix) ?? this;
    enqueuers.set(layout.prefix, shared);
    const coalesced = abort ? undefined : shared.#coalesce(jobs, this.#creator);
    return coalesced ?? shared.#add(jobs, this.#creator, abort);
  }

  /**
   * Merges a replacement into the pending replacement of the same job, if there is one. Calls with a signal are
   * never merged, because either of them could not be withdrawn without the other.
   */
  #coalesce(
    jobs: readonly PreparedJob[],
    { maxSize }: JobCreator,
  ): Promise<readonly JobOutcome[]> | undefined {
    const job = soleReplacement(jobs);
    const call = job && this.#lastCallFor.get(job.id);
    const earlier = call && soleReplacement(call.jobs);
    if (!job || !earlier || call.abort || call.creator.maxSize !== maxSize) return undefined;
    // A replacement without a due time keeps the previous one.
    call.jobs = [job.runAt === undefined ? { ...job, runAt: earlier.runAt, delayMs: earlier.delayMs } : job];
    return call.result.then(([outcome]) => [{ existing: outcome?.existing ?? 'waiting', groups: [] }]);
  }

  #add(
    jobs: readonly PreparedJob[],
    creator: JobCreator,
    abort?: EnqueueAbort,
  ): Promise<readonly JobOutcome[]> {
    let settlers: Pick<Call, 'resolve' | 'reject'> = { resolve: () => {}, reject: () => {} };
    const result = new Promise<readonly JobOutcome[]>((resolve, reject) => (settlers = { resolve, reject }));
    const call = { jobs, creator, abort, result, ...settlers };
    this.#calls.push(call);
    for (const { id, body } of jobs) if (body.isNamed) this.#lastCallFor.set(id, call);
    if (!this.#isSending) void this.#send();
    return result;
  }

  /** Never rejects. */
  async #send(): Promise<void> {
    this.#isSending = true;
    while (this.#calls.length > 0) {
      await this.#context.connection.store.untilNextBatch(); // lets the calls until then join the transaction
      const calls = this.#nextBatch();
      if (!calls[0]) break;
      await calls[0].creator.create(
        calls.map((call) => ({
          jobs: call.jobs,
          abort: call.abort,
          resolve: (all) => this.#onCreated(call, all),
          reject: call.reject,
        })),
      );
    }
    this.#isSending = false;
    if (this.#replacing.size === 0) active.get(this.#context.connection)?.delete(this.#context.layout.prefix);
  }

  /** Removes the first calls that fit in one transaction, except those that must wait for a replacement. */
  #nextBatch(): readonly Call[] {
    const budget = new Budget();
    const blocked = new Set(this.#replacing);
    const batch: Call[] = [];
    const skipped: Call[] = [];
    for (const call of this.#calls) {
      const { jobs } = call;
      if (jobs.some(({ id }) => blocked.has(id))) {
        skipped.push(call);
        for (const { id } of jobs) blocked.add(id);
        continue;
      }
      if (
        (batch[0] ?? call).creator.maxSize !== call.creator.maxSize ||
        !budget.add(jobs, call.creator.capacityFor(jobs))
      )
        break;
      batch.push(call);
      for (const { id } of jobs) if (this.#lastCallFor.get(id) === call) this.#lastCallFor.delete(id);
    }
    this.#calls.splice(0, batch.length + skipped.length);
    if (skipped.length > 0) this.#calls.unshift(...skipped);
    return batch;
  }

  #onCreated({ jobs, creator, resolve, reject }: Call, outcomes: readonly JobOutcome[]): void {
    if (!jobs.some(({ replaces }) => replaces)) return resolve(outcomes);
    const replacing = outcomes.map(async (outcome, i) => {
      const job = jobs[i];
      return job?.replaces && outcome.existing ? this.#replace(job, creator) : outcome;
    });
    Promise.all(replacing).then(resolve, reject);
  }

  async #replace(job: PreparedJob, creator: JobCreator): Promise<JobOutcome> {
    const create = (): Promise<readonly JobOutcome[]> =>
      new Promise((resolve, reject) => void creator.create([{ jobs: [job], resolve, reject }]));
    this.#replacing.add(job.id);
    try {
      return await replaceJob(this.#context, job, create);
    } finally {
      this.#replacing.delete(job.id);
      if (!this.#isSending) void this.#send();
    }
  }
}

function soleReplacement(jobs: readonly PreparedJob[]): PreparedJob | undefined {
  return jobs.length === 1 && jobs[0]?.replaces ? jobs[0] : undefined;
}
