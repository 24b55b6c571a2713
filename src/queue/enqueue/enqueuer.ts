import { isConclaveError, OutcomeUnknownError, ResourceExhaustedError } from '../../base/errors.js';
import { type Runtime, sleep } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import type { ClientContext } from '../../hold/client-context.js';
import {
  commitExactlyOnceAcrossSessions,
  type ExactlyOnceParts,
  type ExactlyOnceResult,
} from '../../hold/exactly-once.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import type { TxnOp } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Reading } from '../../store/read/read-batcher.js';
import type { GetResult, OpResult } from '../../store/model/results.js';
import { backoffMs, conflictBackoff } from '../../store/request/retry.js';
import type { Lane } from '../model/lane.js';
import {
  aboveFloors,
  comesLast,
  floorReads,
  type KnownJobState,
  lanesOfAll,
  putAlone,
  putPrepared,
  readsOfKnown,
  stateOfKnown,
} from '../model/put-job.js';
import { jobsPerTransaction, type PreparedJob } from '../model/prepare-job.js';
import type { QueueContext } from '../model/context.js';
import { newAmong, type QueueSize, SizeLimit } from './size-limit.js';

export interface Enqueued {
  readonly id: string;
  /**
   * Whether a new job was created. If false, a job with this id already exists, and `reason` gives its state.
   */
  readonly created: boolean;
  /**
   * The state of the existing job with this id: `waiting`, `running`, `dead` (in the dead-letter queue), or
   * `ended` (finished less than `keepMs` ago).
   */
  readonly reason?: KnownJobState;
}

/** What became of the jobs of one call. */
export interface PutJobs {
  readonly enqueued: readonly Enqueued[];
  /** The groups in which some of them may wait for a slot. */
  readonly groups: ReadonlySet<string>;
}

/** The jobs of one call: put by one transaction, all or none. */
interface EnqueueCall {
  readonly jobs: readonly PreparedJob[];
  readonly resolve: (result: PutJobs) => void;
  readonly reject: (error: unknown) => void;
}

const bytesPerTransaction = 1_000_000;

/** Those that have something to put, by queue and limit. */
const busy = new WeakMap<ClientContext, Map<string, Enqueuer>>();

const crowdedMs = 10_000;
/** So many transactions follow a read when one was refused: others put jobs as well. */
const readsAfterRefusal = 8;

/**
 * Puts jobs. Calls that are made at the same time share a transaction, and one transaction follows the other, so the jobs of
 * one process keep their order.
 *
 * A revision of the store becomes part of the keys. Mostly one will do that this process knows, and there is one round trip: the
 * transaction compares that no later job waits. If one does, the refusal tells the present revision.
 *
 * Each job is put once, even if an answer is lost: a receipt tells what was done, under the next session if need be.
 */
export class Enqueuer {
  readonly #context: QueueContext;
  readonly #limit: SizeLimit | undefined;
  #calls: EnqueueCall[] = [];
  /**
   * Groups that were found to have other jobs, and until when nothing else is expected of them: to find out whether others wait, the
   * server loads all of them.
   */
  readonly #crowdedUntil = new Map<string, number>();
  /** How many of the next transactions follow a read. */
  #readsFirst = 0;

  constructor(context: QueueContext, maxSize: number) {
    this.#context = context;
    this.#limit = maxSize === Infinity ? undefined : new SizeLimit(context.layout, maxSize);
  }

  /**
   * All or none. What other `Queue` objects of this queue put at the time goes with it: otherwise they would stand in each other's way.
   *
   * @param jobs no more than fit into one transaction, each with another id
   */
  put(jobs: readonly PreparedJob[]): Promise<PutJobs> {
    const { connection, layout } = this.#context;
    const enqueuers = busy.get(connection) ?? new Map<string, Enqueuer>();
    busy.set(connection, enqueuers);
    const queue = `${this.#limit?.maxSize} ${layout.prefix}`;
    const enqueuer = enqueuers.get(queue);
    return new Promise((resolve, reject) => {
      (enqueuer ?? this).#calls.push({ jobs, resolve, reject });
      if (enqueuer) return;
      enqueuers.set(queue, this);
      void this.#drain(() => enqueuers.delete(queue));
    });
  }

  /** Never rejects. */
  async #drain(onEnd: () => void): Promise<void> {
    await Promise.resolve(); // calls that are made right after this one join the first transaction
    while (this.#calls.length > 0) {
      const calls = this.#nextCalls();
      try {
        await this.#putAll(calls);
      } catch (error) {
        for (const call of calls) call.reject(error);
      }
    }
    onEnd();
  }

  /** As many calls as fit into one transaction, at least one; no two jobs of one id. */
  #nextCalls(): readonly EnqueueCall[] {
    const ids = new Set<string>();
    let bytes = 0;
    let end = 0;
    for (const { jobs } of this.#calls) {
      bytes += jobs.reduce((sum, job) => sum + job.bytes, 0);
      const isTooMuch = ids.size + jobs.length > jobsPerTransaction || bytes > bytesPerTransaction;
      if (end > 0 && (isTooMuch || jobs.some(({ id }) => ids.has(id)))) break;
      for (const { id } of jobs) ids.add(id);
      end++;
    }
    return this.#calls.splice(0, end);
  }

  async #putAll(calls: readonly EnqueueCall[]): Promise<void> {
    const { connection, layout } = this.#context;
    await withStoreTimeout(connection, `${layout.title}: enqueue`, async (wait) => {
      const { signal } = wait;
      const lanes = lanesOfAll(layout, jobsOf(calls).map(bodyOf));
      const reads = [...floorReads(lanes), ...(this.#limit?.readsFor(jobsOf(calls)) ?? [])];
      const read = (): Promise<Reading> => readTogether(connection.store, reads, { signal });
      let seen = this.#limit || this.#readsFirst > 0 ? await read() : undefined;
      if (this.#readsFirst > 0) this.#readsFirst--;
      let open = calls;
      for (let refusals = 1; ; refusals++) {
        const plan = this.#plan(open, lanes, seen);
        open = plan.calls;
        if (open.length === 0) return;
        const partsAt = (reached: bigint): ExactlyOnceParts => ({ ...plan.partsAt(reached), else: reads });
        const result = await commitExactlyOnceAcrossSessions(connection, partsAt, signal);
        if (result.isDone) {
          const crowds = this.#crowdsAmong(jobsOf(open), result);
          this.#resolve(open, await this.#whatWasKnown(jobsOf(open), result), crowds);
          return;
        }
        // Others have put jobs, a floor has moved, or there was none yet. The refusal shows what there is.
        seen = { revision: result.revision, results: result.responses as readonly GetResult[] };
        const hadFloors = seen.results.slice(0, lanes.length).every(({ kvs }) => kvs.length > 0);
        if (hadFloors) this.#readsFirst = readsAfterRefusal;
        if (refusals === 1) continue;
        await this.#standAside(refusals, wait);
        seen = await read();
      }
    });
  }

  /**
   * The transaction, given what was read. Rejects calls for which there is no room.
   *
   * @param seen undefined: nothing was read
   */
  #plan(
    calls: readonly EnqueueCall[],
    lanes: readonly Lane[],
    seen: Reading | undefined,
  ): { readonly calls: readonly EnqueueCall[]; readonly partsAt: (reached: bigint) => ExactlyOnceParts } {
    const { layout } = this.#context;
    const size = seen && this.#limit?.sizeIn(seen.results.slice(lanes.length));
    const admitted = size ? this.#rejectBeyondMaxSize(calls, size) : calls;
    const jobs = jobsOf(admitted);
    const partsAt = (reached: bigint): ExactlyOnceParts => {
      const revision = seen?.revision ?? reached;
      const order = seen
        ? aboveFloors(lanes, seen.results, revision)
        : comesLast(layout, jobs.map(bodyOf), revision);
      const room = size && this.#limit?.guard(size, jobs);
      return {
        if: [...order.if, ...(room?.if ?? [])],
        then: [...this.#opsFor(jobs, revision), ...order.then, ...(room?.then ?? [])],
      };
    };
    return { calls: admitted, partsAt };
  }

  #rejectBeyondMaxSize(calls: readonly EnqueueCall[], size: QueueSize): readonly EnqueueCall[] {
    const { maxSize = Infinity } = this.#limit ?? {};
    let free = maxSize - size.jobs;
    return calls.filter(({ jobs, reject }) => {
      const more = newAmong(jobs, size);
      if (more <= free) {
        free -= more;
        return true;
      }
      const { title } = this.#context.layout;
      reject(
        new ResourceExhaustedError(
          `${title} is full: ${size.jobs} jobs are waiting or running, and ${more} more would exceed its maxSize of ${maxSize}. ` +
            'Nothing was enqueued. Retry after some jobs have finished.',
        ),
      );
      return false;
    });
  }

  /** Pauses, so that of many processes that put jobs at a time each comes through. */
  async #standAside(refusals: number, wait: Wait): Promise<void> {
    const { runtime } = this.#context.connection;
    wait.waitReason =
      ': concurrent enqueues from other processes kept conflicting with this one. Nothing was enqueued. Retry the call.';
    await sleep(runtime, backoffMs(runtime, refusals, conflictBackoff), { signal: wait.signal });
  }

  #opsFor(jobs: readonly PreparedJob[], revision: bigint): readonly TxnOp[] {
    const { layout, connection } = this.#context;
    const { runtime } = connection;
    const now = runtime.now();
    for (const [group, until] of this.#crowdedUntil) {
      if (until > now) break; // the later ones were noted later
      this.#crowdedUntil.delete(group);
    }
    /** Only one job of a group can be the only one. */
    const tried = new Set<string>();
    return jobs.map((job, index) => {
      const op = putPrepared(this.#context, job, revision, index);
      const { group } = job.body;
      if (group === undefined || tried.has(group) || isLater(job, runtime)) return op;
      tried.add(group);
      if (this.#crowdedUntil.has(group)) return op;
      return putAlone(layout, job, group, { revision, index }, op);
    });
  }

  /** @returns the groups in which some of the jobs may wait for a slot */
  #crowdsAmong(jobs: readonly PreparedJob[], { responses }: ExactlyOnceResult): ReadonlySet<string> {
    const { runtime } = this.#context.connection;
    const groups = new Set<string>();
    const crowds = new Set<string>();
    jobs.forEach((job, i) => {
      const { group } = job.body;
      if (group === undefined || isLater(job, runtime)) return;
      if (!responses || groups.has(group) || this.#crowdedUntil.has(group)) crowds.add(group);
      groups.add(group);
      const response = responses?.[i];
      if (response?.kind !== 'txn' || response.succeeded) return;
      crowds.add(group);
      this.#crowdedUntil.delete(group);
      this.#crowdedUntil.set(group, runtime.now() + crowdedMs);
    });
    return crowds;
  }

  /**
   * Of each job why it was not put; undefined of those that are new. If the answer is lost, new are those that were created at the
   * revision of the put.
   */
  async #whatWasKnown(
    jobs: readonly PreparedJob[],
    { revision, responses }: ExactlyOnceResult,
  ): Promise<readonly (KnownJobState | undefined)[]> {
    const { connection, layout } = this.#context;
    if (responses) return jobs.map((_, i) => knownIn(responses[i]));
    if (!jobs.some(({ body }) => body.isNamed)) return jobs.map(() => undefined);
    const reads = jobs.map(({ id }) => readsOfKnown(layout, id, revision));
    const { results } = await readTogether(connection.store, reads.flat()).catch((error: unknown) => {
      // Any other error would say that nothing was put.
      const why = isConclaveError(error, 'COMPACTED') ? 'the revision was compacted' : String(error);
      throw new OutcomeUnknownError(
        `${layout.title}: enqueue: the jobs were enqueued, ` +
          `but it is unknown whether this call or an earlier one created them: ${why}`,
        { cause: error },
      );
    });
    let next = 0;
    return reads.map(({ length }) => {
      const found = results.slice(next, (next += length));
      return found[0]?.kvs[0]?.createRevision === revision ? undefined : stateOfKnown(found);
    });
  }

  #resolve(
    calls: readonly EnqueueCall[],
    known: readonly (KnownJobState | undefined)[],
    crowds: ReadonlySet<string>,
  ): void {
    let next = 0;
    for (const { jobs, resolve } of calls) {
      const groups = jobs.flatMap(({ body: { group } }) => group ?? []);
      resolve({
        enqueued: jobs.map(({ id }) => {
          const reason = known[next++];
          return reason === undefined ? { id, created: true } : { id, created: false, reason };
        }),
        groups: new Set(groups.filter((group) => crowds.has(group))),
      });
    }
  }
}

/**
 * Why a job was not put; undefined if it was.
 *
 * @param response to `putJobUnlessKnown`, or to `putAlone`, which may have gone on to the former
 */
function knownIn(response: OpResult | undefined): KnownJobState | undefined {
  if (response?.kind !== 'txn' || response.succeeded) return undefined;
  const [first] = response.responses;
  return first?.kind === 'txn' ? knownIn(first) : stateOfKnown(response.responses as readonly GetResult[]);
}

/** It waits for others, or its time has not come. */
function isLater({ after, runAt }: PreparedJob, runtime: Runtime): boolean {
  return after !== undefined || (runAt !== undefined && runAt > runtime.wallNow());
}

function jobsOf(calls: readonly EnqueueCall[]): readonly PreparedJob[] {
  return calls.flatMap(({ jobs }) => jobs);
}

function bodyOf({ body }: PreparedJob): PreparedJob['body'] {
  return body;
}
