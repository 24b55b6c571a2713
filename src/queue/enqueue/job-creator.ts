import type { Signal } from '../../base/cancellation.js';
import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import {
  commitExactlyOnceAcrossSessions,
  type ExactlyOnceRequest,
  type ExactlyOnceResult,
} from '../../core/commit/exactly-once.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import type { GetResult, OpResult } from '../../store/model/results.js';
import type { Reading } from '../../store/read/read-batcher.js';
import { readTogether } from '../../store/read/read-together.js';
import { backoffMs, conflictBackoff, isUnavailableOrUnknown } from '../../store/request/retry.js';
import { jobsPerTransaction, noMove } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { floorReads, floorsIn, lanesOf } from '../model/floors.js';
import { type KnownJobState, knownStateIn, knownStateReads } from '../model/locate.js';
import type { PreparedJob } from '../model/prepare-job.js';
import { EnqueueContention } from './contention.js';
import {
  type CreateRequest,
  isWithdrawn,
  type JobOutcome,
  jobsOf,
  rejectWithdrawn,
} from './create-request.js';
import { withoutDuplicates } from './duplicates.js';
import { isPlain, plainJobsPerTransaction } from './enqueue-op.js';
import { type Draft, type EnqueuePlan, EnqueuePlanner } from './enqueue-planner.js';
import { enqueueBacklog } from './enqueue-timeout.js';
import { SizeLimit } from './size-limit.js';

/** The number of attempts in the flat form. A further failure may be due to a generated id that is taken. */
const flatAttempts = 2;
/** Thrown instead of building a transaction that would contain the jobs of a withdrawn call. */
const rebuild = new Error('a call of this batch was withdrawn');
const keptConflicting =
  ': concurrent enqueues from other processes kept conflicting with this one. Nothing was enqueued. Retry later.';

/**
 * Creates a batch of jobs exactly once, in one transaction.
 *
 * The keys of the jobs contain a revision. A revision that this process already knows is usually recent
 * enough, so the batch takes one round trip. If a later job is already waiting, the comparison fails and the
 * response supplies the current revision.
 */
export class JobCreator {
  readonly maxSize: number;
  readonly #context: QueueContext;
  readonly #limit: SizeLimit | undefined;
  readonly #planner: EnqueuePlanner;
  readonly #contention = new EnqueueContention();

  constructor(context: QueueContext, maxSize: number) {
    this.maxSize = maxSize;
    this.#context = context;
    this.#planner = new EnqueuePlanner(context);
    this.#limit = maxSize === Infinity ? undefined : new SizeLimit(context.layout, maxSize);
  }

  /** Returns how many jobs a transaction may have if it includes these. */
  capacityFor(jobs: readonly PreparedJob[]): number {
    // The size limit of every release assumes that a transaction adds at most `jobsPerTransaction` jobs.
    const capacity = !this.#limit && jobs.every(isPlain) ? plainJobsPerTransaction : jobsPerTransaction;
    return this.#context.client.store.txnLimit.scale(capacity);
  }

  /** Settles every request, and never rejects. The jobs must fit in one transaction. */
  async create(all: readonly CreateRequest[]): Promise<void> {
    const { client, layout } = this.#context;
    const requests = rejectWithdrawn(all);
    if (requests.length === 0) return;
    try {
      const what = `${layout.title}: enqueue`;
      const toResend = await withStoreTimeout(client, what, (wait) => this.#create(requests, wait));
      enqueueBacklog(client).advance();
      for (const request of toResend) await this.create([request]);
    } catch (error) {
      for (const { reject } of requests) reject(error);
      if (!isUnavailableOrUnknown(error)) enqueueBacklog(client).advance();
    }
  }

  /** Repeats the transaction until it has no conflict. @returns the requests to resend one by one */
  async #create(requests: readonly CreateRequest[], wait: Wait): Promise<readonly CreateRequest[]> {
    const { client, layout } = this.#context;
    const { runtime, store } = client;
    const bodies = jobsOf(requests).map(({ body }) => body);
    const lanes = lanesOf(layout, bodies);
    const reads = [...floorReads(lanes), ...(this.#limit?.readsFor(jobsOf(requests)) ?? [])];
    const source = this.#limit ? 'read' : this.#contention.next();
    let seen: Reading | undefined =
      source === 'read' ? await readTogether(store, reads, { signal: wait.signal }) : undefined;
    let admitted = requests;
    for (let attempt = 1; ; attempt++) {
      admitted = rejectWithdrawn(admitted);
      let sizeGuard = noMove;
      if (seen && this.#limit)
        [admitted, sizeGuard] = this.#limit.admit(admitted, seen.results.slice(lanes.length));
      if (admitted.length === 0) return [];
      const draft = {
        jobs: withoutDuplicates(jobsOf(admitted)),
        reads,
        floors: seen && floorsIn(lanes, seen.results, seen.revision),
        sizeGuard,
        mayUseWitness: !seen && source === 'witness',
        mayBeFlat: attempt <= flatAttempts,
      };
      const result = await this.#commit(admitted, draft, wait.ended);
      if (result === 'rejected') return admitted;
      if (result === 'withdrawn') continue;
      if (!seen) this.#recordContention(draft, lanes.length, result);
      if (result.isDone) return [];
      // Another producer enqueued jobs, a floor moved, or a lane has no floor yet.
      seen = { revision: result.revision, results: result.responses as readonly GetResult[] };
      if (attempt === 1) continue;
      enqueueBacklog(client).advance(); // contention fails only this transaction
      wait.waitReason = keptConflicting;
      await sleep(runtime, backoffMs(runtime, attempt, conflictBackoff), { signal: wait.ended });
      seen = await readTogether(store, reads, { signal: wait.signal });
    }
  }

  /**
   * Commits one transaction, and resolves the requests if it was applied.
   *
   * @returns `withdrawn` if one of the requests was, or `rejected` if etcd rejected a transaction of several. One
   *   of them may be the cause, for example a job that exceeds etcd's `--max-request-bytes`.
   */
  async #commit(
    requests: readonly CreateRequest[],
    draft: Draft,
    signal: Signal,
  ): Promise<ExactlyOnceResult | 'withdrawn' | 'rejected'> {
    const { client } = this.#context;
    let plan: EnqueuePlan | undefined;
    const build: ExactlyOnceRequest = (reached, latest) => {
      if (requests.some(isWithdrawn)) throw rebuild;
      for (const request of requests) request.mayBeApplied = true;
      return (plan = this.#planner.plan(draft, reached, latest));
    };
    const result = await client.store.txnLimit
      .adapt(() => commitExactlyOnceAcrossSessions(client, build, signal))
      .catch((error: unknown) => {
        if (error === rebuild) return 'withdrawn' as const;
        if (requests.length > 1 && isConclaveError(error, 'INVALID_REQUEST', 'AUTH'))
          return 'rejected' as const;
        throw error;
      });
    if (typeof result === 'string' || !result.isDone) {
      for (const request of requests) request.mayBeApplied = false;
      return result;
    }
    const existing = plan?.isFlat ? [] : await this.#existing(draft.jobs, result);
    const outcomes = draft.jobs.map((job, i) => ({
      existing: existing[i],
      groups: this.#planner.groupsToPromote(job, plan?.targets[i], result.responses?.[i]),
    }));
    resolveAll(requests, draft.jobs, outcomes, result.revision);
    return result;
  }

  /** Records the result of a transaction that was sent without a read. A missing floor is not contention. */
  #recordContention({ jobs, reads }: Draft, laneCount: number, result: ExactlyOnceResult): void {
    if (result.isDone) return this.#contention.onCommit();
    const results = result.responses as readonly GetResult[];
    const hadFloors = results.slice(0, laneCount).every(({ kvs }) => kvs.length > 0);
    if (hadFloors) this.#contention.onConflict(jobs.length, results[reads.length]?.count === 0);
  }

  /**
   * Returns, for each job, the state of the job that already had its id. If the response was lost, the jobs
   * that this transaction created are identified by their create revision.
   */
  async #existing(
    jobs: readonly PreparedJob[],
    { revision, responses }: ExactlyOnceResult,
  ): Promise<readonly (KnownJobState | undefined)[]> {
    const { client, layout } = this.#context;
    if (responses) return jobs.map((_, i) => existingIn(responses[i]));
    if (!jobs.some(({ body }) => body.isNamed)) return jobs.map(() => undefined);
    const reads = jobs.map(({ id }) => readTogether(client.store, knownStateReads(layout, id, revision)));
    const past = await Promise.all(reads).catch((error: unknown) => {
      // Any other error would imply that nothing was enqueued.
      const why = isConclaveError(error, 'COMPACTED') ? 'the revision was compacted' : String(error);
      throw new OutcomeUnknownError(
        `${layout.title}: enqueue: the jobs were enqueued, ` +
          `but it is unknown whether this call or an earlier one created them: ${why}`,
        { cause: error },
      );
    });
    return past.map(({ results }) =>
      results[0]?.kvs[0]?.createRevision === revision ? undefined : knownStateIn(results),
    );
  }
}

/** @param response the response to `ifIdIsFree` */
function existingIn(response: OpResult | undefined): KnownJobState | undefined {
  if (response?.kind !== 'txn' || response.succeeded) return undefined;
  return knownStateIn(response.responses as readonly GetResult[]);
}

/** Gives each job its outcome. A duplicate, which was not sent, finds what the first job with its id left. */
function resolveAll(
  requests: readonly CreateRequest[],
  sent: readonly PreparedJob[],
  outcomes: readonly JobOutcome[],
  revision: bigint,
): void {
  let next = 0;
  const outcomeOf = (job: PreparedJob): JobOutcome => {
    const own = job === sent[next] ? outcomes[next++] : undefined;
    if (own) return own;
    const first = outcomes[sent.findIndex(({ id }) => id === job.id)];
    return { existing: first?.existing ?? 'waiting', groups: [] };
  };
  for (const { jobs, resolve } of requests) resolve(jobs.map(outcomeOf), revision);
}
