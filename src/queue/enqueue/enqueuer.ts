import { weakMemo } from '../../base/weak-memo.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { Budget, mergeBatches, splitForTransactions } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import type { PreparedJob } from '../model/prepare-job.js';
import type { CreateRequest, JobOutcome } from './create-request.js';
import { areDuplicates } from './duplicates.js';
import type { EnqueueAbort } from './enqueue-abort.js';
import { enqueueBacklog, EnqueueTimeout } from './enqueue-timeout.js';
import { JobCreator } from './job-creator.js';
import { replaceJob } from './replace.js';

/** What can end a call early. */
export interface CallLimits {
  readonly abort?: EnqueueAbort | undefined;
  /** The timeout of the call's first transaction, if it is already running. */
  readonly timeout?: EnqueueTimeout | undefined;
}

/** The outcome of a job, or the error of its replacement, which fails independently of the other jobs. */
export type JobResult = JobOutcome | { readonly error: unknown };

/** A call that is waiting for a transaction. */
interface Call extends CreateRequest {
  jobs: readonly PreparedJob[];
  /** Applies the size limit of the caller's `Queue` object. */
  readonly creator: JobCreator;
  readonly result: Promise<readonly JobResult[]>;
}

/** The enqueuers that have pending calls, by the prefix of the queue. */
const enqueuersOf = weakMemo<ClientContext, Map<string, Enqueuer>>(() => new Map());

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
   * jobs fit, and never divided, so that each of them is atomic.
   */
  split(jobs: readonly PreparedJob[]): Iterable<readonly PreparedJob[]> {
    const batches = splitForTransactions(jobs, areDuplicates);
    return mergeBatches(batches, areDuplicates, (batch) => this.#creator.capacityFor(batch));
  }

  /**
   * Enqueues one of the batches that `split` returned. All `Queue` objects of one queue share an
   * enqueuer while it has pending calls, because their transactions would otherwise conflict.
   */
  enqueue(jobs: readonly PreparedJob[], limits: CallLimits): Promise<readonly JobResult[]> {
    const { client, layout } = this.#context;
    const enqueuers = enqueuersOf(client);
    const shared = enqueuers.get(layout.prefix) ?? this;
    enqueuers.set(layout.prefix, shared);
    const coalesced = limits.abort ? undefined : shared.#coalesce(jobs, this.#creator);
    return coalesced ?? shared.#add(jobs, this.#creator, limits);
  }

  /**
   * Merges a replacement into the pending replacement of the same job, if there is one. Calls with a signal are
   * never merged, because either of them could not be withdrawn without the other.
   */
  #coalesce(
    jobs: readonly PreparedJob[],
    { maxSize }: JobCreator,
  ): Promise<readonly JobResult[]> | undefined {
    const job = soleReplacement(jobs);
    const call = job && this.#lastCallFor.get(job.id);
    const earlier = call && soleReplacement(call.jobs);
    if (!job || !earlier || call.abort || call.timeout || call.creator.maxSize !== maxSize) return undefined;
    // A replacement without a due time keeps the previous one.
    call.jobs = [job.runAt === undefined ? { ...job, runAt: earlier.runAt, delayMs: earlier.delayMs } : job];
    return call.result.then((results) =>
      results.map((result) =>
        'error' in result ? result : { existing: result.existing ?? 'waiting', groups: [] },
      ),
    );
  }

  #add(
    jobs: readonly PreparedJob[],
    creator: JobCreator,
    { abort, timeout: running }: CallLimits,
  ): Promise<readonly JobResult[]> {
    const timeout =
      running && !running.request && !running.error ? running : new EnqueueTimeout(this.#context);
    let settle: (results: readonly JobResult[] | Promise<readonly JobResult[]>) => void;
    let fail: Call['reject'];
    const result = new Promise<readonly JobResult[]>((resolve, reject) => {
      settle = resolve;
      fail = reject;
    });
    const call: Call = {
      jobs,
      creator,
      abort,
      result,
      mayBeApplied: false,
      resolve: (outcomes, revision) => {
        timeout.cancel();
        const mayReplace = call.jobs.some(({ replaces }) => replaces);
        settle(mayReplace ? this.#replaceExisting(call, outcomes, revision) : outcomes);
      },
      reject: (error) => {
        timeout.cancel();
        fail(error);
      },
    };
    timeout.request = call;
    abort?.requests.push(call);
    this.#calls.push(call);
    for (const { id, body } of jobs) if (body.isNamed) this.#lastCallFor.set(id, call);
    if (!this.#isSending) void this.#send();
    return result;
  }

  /** Never rejects. */
  async #send(): Promise<void> {
    this.#isSending = true;
    while (this.#calls.length > 0) {
      await this.#context.client.store.untilNextBatch(); // lets the calls until then join the transaction
      const calls = this.#nextBatch();
      if (!calls[0]) break;
      await calls[0].creator.create(calls);
    }
    this.#isSending = false;
    if (this.#replacing.size === 0) enqueuersOf(this.#context.client).delete(this.#context.layout.prefix);
  }

  /** Removes the first calls that fit in one transaction, except those that must wait for a replacement. */
  #nextBatch(): readonly Call[] {
    const budget = new Budget(areDuplicates);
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

  #replaceExisting(
    { jobs, creator }: Call,
    outcomes: readonly JobOutcome[],
    arrival: bigint,
  ): Promise<readonly JobResult[]> {
    const replacing = outcomes.map(async (outcome, i) => {
      const job = jobs[i];
      return job?.replaces && outcome.existing ? this.#replace(job, arrival, creator) : outcome;
    });
    return Promise.all(replacing);
  }

  async #replace(job: PreparedJob, arrival: bigint, creator: JobCreator): Promise<JobResult> {
    const create = (job: PreparedJob): Promise<readonly JobOutcome[]> =>
      new Promise((resolve, reject) => void creator.create([{ jobs: [job], resolve, reject }]));
    this.#replacing.add(job.id);
    try {
      const outcome = await replaceJob(this.#context, job, arrival, create);
      enqueueBacklog(this.#context.client).advance();
      return outcome;
    } catch (error) {
      return { error };
    } finally {
      this.#replacing.delete(job.id);
      if (!this.#isSending) void this.#send();
    }
  }
}

function soleReplacement(jobs: readonly PreparedJob[]): PreparedJob | undefined {
  return jobs.length === 1 && jobs[0]?.replaces ? jobs[0] : undefined;
}
