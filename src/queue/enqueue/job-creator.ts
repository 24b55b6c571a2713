import { isConclaveError, OutcomeUnknownError, ResourceExhaustedError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import {
  commitExactlyOnceAcrossSessions,
  type ExactlyOnceParts,
  type ExactlyOnceResult,
} from '../../hold/exactly-once.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import type { Witness } from '../../session/receipts.js';
import { compare, get, prefix } from '../../store/model/operations.js';
import type { GetResult, OpResult } from '../../store/model/results.js';
import type { Reading } from '../../store/read/read-batcher.js';
import { readTogether } from '../../store/read/read-together.js';
import { backoffMs, conflictBackoff } from '../../store/request/retry.js';
import { combineMoves, jobsPerTransaction, type Move, noMove } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { assumedFloors, floorReads, type Floors, floorsIn, lanesOf } from '../model/floors.js';
import { type KnownJobState, knownStateIn, knownStateReads } from '../model/locate.js';
import type { PreparedJob } from '../model/prepare-job.js';
import type { Target } from '../model/target.js';
import { Contention } from './contention.js';
import type { EnqueueAbort } from './enqueue-abort.js';
import {
  allOrNothing,
  enqueueMove,
  firstTarget,
  isPlain,
  plainJobsPerTransaction,
  unlessTaken,
} from './enqueue-op.js';
import { newAmong, type QueueSize, SizeLimit } from './size-limit.js';

/** What happened to one job. */
export interface JobOutcome {
  /** The state of the existing job with this id, or undefined if the job was created. */
  readonly existing: KnownJobState | undefined;
  /** The groups that may now have a free slot and a waiting job. */
  readonly groups: readonly string[];
  /** The job was stored as a pending next run. */
  readonly isNextRun?: true;
}

/** The jobs of one call, which are enqueued atomically. */
export interface CreateRequest {
  readonly jobs: readonly PreparedJob[];
  readonly abort?: EnqueueAbort | undefined;
  readonly resolve: (outcomes: readonly JobOutcome[]) => void;
  readonly reject: (error: unknown) => void;
}

/** How long a group that had other jobs is assumed to be busy. */
const busyGroupMs = 10_000;
/** The number of attempts in the flat form. A further failure may be due to a generated id that is taken. */
const flatAttempts = 2;
/** Thrown instead of building a transaction that would contain the jobs of an aborted call. */
const rebuild = new Error('a call of this batch was aborted');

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
  /** Ordered by time. These groups skip the check for an idle group, which makes etcd load their jobs. */
  readonly #busyUntil = new Map<string, number>();
  readonly #contention = new Contention();

  constructor(context: QueueContext, maxSize: number) {
    this.maxSize = maxSize;
    this.#context = context;
    this.#limit = maxSize === Infinity ? undefined : new SizeLimit(context.layout, maxSize);
  }

  /** Returns how many jobs a transaction may have if it includes these. */
  capacityFor(jobs: readonly PreparedJob[]): number {
    // The size limit of every release assumes that a transaction adds at most `jobsPerTransaction` jobs.
    const capacity = !this.#limit && jobs.every(isPlain) ? plainJobsPerTransaction : jobsPerTransaction;
    return this.#context.connection.store.txnLimit.scale(capacity);
  }

  /** Settles every request, and never rejects. The jobs must fit in one transaction. */
  async create(requests: readonly CreateRequest[]): Promise<void> {
    try {
      for (const request of (await this.#create(requests)) ?? []) await this.create([request]);
    } catch (error) {
      for (const { reject } of requests) reject(error);
    }
  }

  /**
   * @returns the requests to resend one by one, if etcd rejected a transaction of several. One of them may be
   *   the cause, for example a job that exceeds etcd's `--max-request-bytes`.
   */
  #create(requests: readonly CreateRequest[]): Promise<readonly CreateRequest[] | undefined> {
    const { connection, layout } = this.#context;
    const { runtime, store } = connection;
    const bodies = jobsOf(requests).map(({ body }) => body);
    const lanes = lanesOf(layout, bodies);
    const reads = [...floorReads(lanes), ...(this.#limit?.readsFor(jobsOf(requests)) ?? [])];
    return withStoreTimeout(connection, `${layout.title}: enqueue`, async (wait) => {
      const { signal } = wait;
      const read = (): Promise<Reading> => readTogether(store, reads, { signal });
      const source = this.#limit ? 'read' : this.#contention.next();
      let seen = source === 'read' ? await read() : undefined;
      let admitted = requests;
      for (let conflicts = 1; ; conflicts++) {
        if (admitted.some(isAborted)) admitted = rejectAborted(admitted);
        const size = seen && this.#limit?.sizeIn(seen.results.slice(lanes.length));
        if (size) admitted = this.#rejectOverLimit(admitted, size);
        if (admitted.length === 0) return undefined;
        const jobs = jobsOf(admitted);
        const room = (size && this.#limit?.guard(size, jobs)) ?? noMove;
        const readFloors = seen && floorsIn(lanes, seen.results, seen.revision);
        let isFlat = conflicts <= flatAttempts && jobs.every(isPlain);
        let targets: readonly Target[] = [];
        let witness: Witness | undefined;
        const request = (reached: bigint, latest: Witness | undefined): ExactlyOnceParts => {
          if (admitted.some(isAborted)) throw rebuild;
          for (const { abort } of admitted) abort?.onSend();
          witness = !seen && source === 'witness' && latest && latest.revision > reached ? latest : undefined;
          const floors = readFloors ?? assumedFloors(layout, bodies, witness?.revision ?? reached);
          targets = this.#targets(jobs, floors);
          isFlat &&= jobs.length <= store.txnLimit.scale(plainJobsPerTransaction); // one comparison per job
          const move = this.#move(jobs, targets, [floors, room, proofBy(witness)], isFlat);
          const otherwise = witness ? [...reads, get(witness.key, { keysOnly: true })] : reads;
          return {
            if: move.if,
            then: move.then,
            else: otherwise,
            withTurn: true,
            unordered: prefix(layout.ready.prefix),
          };
        };
        const result = await store.txnLimit
          .adapt(() => commitExactlyOnceAcrossSessions(connection, request, signal))
          .catch((error: unknown) => {
            if (error === rebuild) return 'rebuild' as const;
            if (admitted.length > 1 && isConclaveError(error, 'INVALID_REQUEST', 'AUTH')) return undefined;
            throw error;
          });
        if (!result) return admitted;
        if (result === 'rebuild') continue;
        for (const { abort } of admitted) abort?.onResponse(result.isDone);
        if (result.isDone) {
          if (!seen) this.#contention.onCommit();
          const existing = isFlat ? [] : await this.#existing(jobs, result);
          const outcomes = jobs.map((job, i) => ({
            existing: existing[i],
            groups: this.#groupsToPromote(job, targets[i], result.responses?.[i]),
          }));
          for (const each of admitted) each.resolve(outcomes.splice(0, each.jobs.length));
          return undefined;
        }
        // Another producer enqueued jobs, a floor moved, or a lane has no floor yet.
        const results = result.responses as readonly GetResult[];
        const hadFloors = results.slice(0, lanes.length).every(({ kvs }) => kvs.length > 0);
        if (!seen && hadFloors) this.#contention.onConflict(jobs.length, results[reads.length]?.count === 0);
        seen = { revision: result.revision, results };
        if (conflicts === 1) continue;
        wait.waitReason =
          ': concurrent enqueues from other processes kept conflicting with this one. Nothing was enqueued. Retry the call.';
        await sleep(runtime, backoffMs(runtime, conflicts, conflictBackoff), { signal });
        seen = await read();
      }
    });
  }

  /** Unless the move is flat, its first operations are the nested transactions of the jobs. */
  #move(
    jobs: readonly PreparedJob[],
    targets: readonly Target[],
    guards: readonly Move[],
    isFlat: boolean,
  ): Move {
    const enqueues = jobs.map((job, i) => {
      const to = targets[i];
      if (!to) return noMove;
      const enqueue = enqueueMove(this.#context, job, to);
      return isFlat ? enqueue : unlessTaken(this.#context, job.id, enqueue);
    });
    return isFlat ? allOrNothing(enqueues, guards) : combineMoves([...enqueues, ...guards]);
  }

  /** Rejects the requests for which the queue has no room, and returns the others. */
  #rejectOverLimit(requests: readonly CreateRequest[], size: QueueSize): readonly CreateRequest[] {
    let free = size.free;
    return requests.filter(({ jobs, reject }) => {
      const more = newAmong(jobs, size);
      if (more <= free) {
        free -= more;
        return true;
      }
      reject(
        new ResourceExhaustedError(
          `${this.#context.layout.title} is full: ${size.jobs} jobs are waiting or running, and ${more} more would exceed its maxSize of ${this.maxSize}. ` +
            'Nothing was enqueued. Retry after some jobs have finished.',
        ),
      );
      return false;
    });
  }

  /** Lets the first job of each group that may be idle take a slot immediately. */
  #targets(jobs: readonly PreparedJob[], floors: Floors): readonly Target[] {
    const now = this.#context.connection.runtime.now();
    for (const [group, until] of this.#busyUntil) {
      if (until > now) break;
      this.#busyUntil.delete(group);
    }
    const seen = new Set<string>();
    return jobs.map((job, index) => {
      const to = firstTarget(this.#context, job, floors.at(index));
      const { group } = job.body;
      if (group === undefined || to.kind !== 'lane' || seen.has(group)) return to;
      seen.add(group);
      return this.#busyUntil.has(group) ? to : { ...to, slot: 'if idle' };
    });
  }

  /** @param response undefined if it was lost */
  #groupsToPromote(
    { body: { group } }: PreparedJob,
    to: Target | undefined,
    response: OpResult | undefined,
  ): readonly string[] {
    if (group === undefined || to?.kind !== 'lane') return [];
    const choice =
      response?.kind === 'txn' ? response.responses.find((each) => each.kind === 'txn') : undefined;
    if (choice?.succeeded) return [];
    if (choice) {
      this.#busyUntil.delete(group);
      this.#busyUntil.set(group, this.#context.connection.runtime.now() + busyGroupMs);
    }
    return [group];
  }

  /**
   * Returns, for each job, the state of the job that already had its id. If the response was lost, the jobs
   * that this transaction created are identified by their create revision.
   */
  async #existing(
    jobs: readonly PreparedJob[],
    { revision, responses }: ExactlyOnceResult,
  ): Promise<readonly (KnownJobState | undefined)[]> {
    const { connection, layout } = this.#context;
    if (responses) return jobs.map((_, i) => existingIn(responses[i]));
    if (!jobs.some(({ body }) => body.isNamed)) return jobs.map(() => undefined);
    const reads = jobs.map(({ id }) => readTogether(connection.store, knownStateReads(layout, id, revision)));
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

/** Compares that etcd has reached the revision of a witness, which a restored snapshot may not have. */
function proofBy(witness: Witness | undefined): Move {
  return witness ? { if: [compare.modRevision(witness.key, '>', witness.revision - 1n)], then: [] } : noMove;
}

/** @param response the response to `unlessTaken` */
function existingIn(response: OpResult | undefined): KnownJobState | undefined {
  if (response?.kind !== 'txn' || response.succeeded) return undefined;
  return knownStateIn(response.responses as readonly GetResult[]);
}

function isAborted({ abort }: CreateRequest): boolean {
  return abort?.signal.aborted ?? false;
}

/** Rejects the requests that were aborted, and returns the others. */
function rejectAborted(requests: readonly CreateRequest[]): readonly CreateRequest[] {
  for (const { abort, reject } of requests.filter(isAborted)) reject(abort?.signal.reason);
  return requests.filter((request) => !isAborted(request));
}

function jobsOf(requests: readonly CreateRequest[]): readonly PreparedJob[] {
  const all: PreparedJob[] = [];
  for (const { jobs } of requests) all.push(...jobs);
  return all;
}
