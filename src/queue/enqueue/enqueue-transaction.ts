import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import type { ExactlyOnceParts, ExactlyOnceResult } from '../../core/commit/exactly-once.js';
import type { Witness } from '../../core/session/receipts.js';
import type { GetOp } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { type Move, noMove } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import type { KnownJobState } from '../model/locate.js';
import { type JobBatch, jobsOf, withoutDuplicates } from '../model/prepare-job.js';
import type { PreparedJob } from '../model/prepared-job.js';
import type { EnqueueStrategy } from './strategy.js';

/** What happened to one job. */
export interface JobOutcome {
  /** The state of the existing job with this id, or undefined if the job was created. */
  readonly existing: KnownJobState | undefined;
  /** The groups that may now have a free slot and a waiting job. */
  readonly groups: readonly string[];
  /** The job was stored as a pending next run. */
  readonly isNextRun?: true;
  /** Set if the job's replacement failed, which it does independently of the other jobs. */
  readonly failure?: { readonly error: unknown };
}

export type ExistingJobs = readonly (KnownJobState | undefined)[];

/** The part of an enqueue that depends on how jobs are stored. */
export type EnqueueFormat = <Batch extends JobBatch>(
  context: QueueContext,
  strategy: EnqueueStrategy,
  batches: readonly Batch[],
) => EnqueueTransaction<Batch>;

/** Builds the transaction that creates the jobs of some batches, and interprets its responses. */
export abstract class EnqueueTransaction<Batch extends JobBatch> {
  /** The batches of the current draft. */
  batches: readonly Batch[];
  /** The number of drafts so far. */
  drafts = 0;
  protected readonly context: QueueContext;
  protected readonly strategy: EnqueueStrategy;
  /** The jobs of the current draft, whose ids are distinct. */
  protected jobs: readonly PreparedJob[] = [];
  protected sizeGuard: Move = noMove;
  /** The reads that `read` runs before those of the size limit. */
  protected firstReads: readonly GetOp[] = [];
  /** The latest results of the reads of the size limit. */
  #size: readonly GetResult[] = [];

  constructor(context: QueueContext, strategy: EnqueueStrategy, batches: readonly Batch[]) {
    this.batches = batches;
    this.context = context;
    this.strategy = strategy;
  }

  get readsFirst(): boolean {
    return this.isLimited;
  }

  /** Whether each draft needs a `read`. A conflict does not count the jobs, because it would block etcd's writes. */
  get isLimited(): boolean {
    return this.strategy.limit !== undefined;
  }

  /** Runs `firstReads`, and reads the size of the queue if that is limited. */
  async read(signal: AbortSignal): Promise<void> {
    const reads = [...this.firstReads, ...(this.strategy.limit?.readsFor(jobsOf(this.batches)) ?? [])];
    const { revision, results } = await readTogether(this.context.client.store, reads, { signal });
    this.see?.(revision, results);
    this.#size = results.slice(this.firstReads.length);
  }

  /** Chooses the jobs to send, and rejects the batches for which the queue has no room. */
  draft(batches: readonly Batch[]): void {
    const { limit } = this.strategy;
    this.drafts++;
    this.batches = batches;
    if (limit) [this.batches, this.sizeGuard] = limit.admit(batches, this.#size);
    this.jobs = withoutDuplicates(jobsOf(this.batches));
  }

  /** See `ExactlyOnceRequest`. @returns undefined if the transaction needs a `read` */
  abstract build(reached: bigint, latest: Witness | undefined): ExactlyOnceParts | undefined;

  /** Called with the response if a comparison has failed. */
  recordConflict?(result: ExactlyOnceResult): void;

  /** Gives each job its outcome. A duplicate, which was not sent, finds what the first job with its id left. */
  async outcomes(applied: ExactlyOnceResult): Promise<readonly [Batch, readonly JobOutcome[]][]> {
    const sent = this.jobs;
    const found = this.existing(applied);
    const existing = found instanceof Promise ? await found : found;
    this.recordCommit?.();
    let next = 0;
    const outcomeOf = (job: PreparedJob): JobOutcome => {
      if (job !== sent[next])
        return { existing: existing[sent.findIndex(({ id }) => id === job.id)] ?? 'waiting', groups: [] };
      const i = next;
      next++;
      return { existing: existing[i], groups: this.groupsToPromote?.(job, i, applied) ?? [] };
    };
    return this.batches.map((batch) => [batch, batch.jobs.map(outcomeOf)]);
  }

  /** Returns, for each job that was sent, the state of the job that already had its id. */
  protected abstract existing(applied: ExactlyOnceResult): ExistingJobs | Promise<ExistingJobs>;

  /** @param results starts with the responses to `firstReads` */
  protected see?(revision: bigint, results: readonly GetResult[]): void;

  protected recordCommit?(): void;

  protected groupsToPromote?(job: PreparedJob, index: number, applied: ExactlyOnceResult): readonly string[];

  /** Awaits a read that follows the commit. Any other error would imply that nothing was enqueued. */
  protected readOutcome<T>(reading: Promise<T>): Promise<T> {
    return reading.catch((error: unknown) => {
      const why = isConclaveError(error, 'COMPACTED') ? 'the revision was compacted' : String(error);
      throw new OutcomeUnknownError(
        `${this.context.layout.title}: enqueue: the jobs were enqueued, ` +
          `but it is unknown whether this call or an earlier one created them: ${why}`,
        { cause: error },
      );
    });
  }
}
