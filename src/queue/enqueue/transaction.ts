import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import type { ExactlyOnceParts, ExactlyOnceResult } from '../../core/commit/exactly-once.js';
import type { Witness } from '../../core/session/receipts.js';
import { compare, get, type GetOp, prefix, txn } from '../../store/model/operations.js';
import type { GetResult, OpResult } from '../../store/model/results.js';
import type { Reading } from '../../store/read/read-batcher.js';
import { readTogether } from '../../store/read/read-together.js';
import { combineMoves, jobsPerTransaction, type Move, noMove, packed, packedLength } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import {
  assumedFloors,
  floorReads,
  type Floors,
  floorsIn,
  type LanePosition,
  lanesOf,
  pinFloors,
} from '../model/floors.js';
import type { Lane } from '../model/lane.js';
import { type KnownJobState, knownStateIn, knownStateReads } from '../model/locate.js';
import { type JobBatch, jobsOf, type PreparedJob, withoutDuplicates } from '../model/prepare-job.js';
import { type JobTarget, whenDue } from '../model/target.js';
import { transition } from '../model/transition.js';
import { SizeLimit } from './size-limit.js';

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

/** The number of drafts in the flat form. A further failure may be due to a generated id that is taken. */
const flatDrafts = 2;
/** The number of plain jobs that fit in one transaction, in either form and with all ten priorities. */
const plainJobsPerTransaction = 100;
/** The depth that a flat transaction stays within if it can, so that a few others can share its request. */
const preferredDepth = 116;
/** Fits even below the comparisons of the largest transaction. */
const minPackedLength = 4;

/** Builds the transaction that creates the jobs of some batches, and interprets its responses. */
export class EnqueueTransaction<Batch extends JobBatch> {
  /** The batches of the current draft. */
  batches: readonly Batch[];
  /** The number of drafts so far. */
  drafts = 0;
  readonly #context: QueueContext;
  readonly #strategy: EnqueueStrategy;
  readonly #source: RevisionSource;
  readonly #lanes: readonly Lane[];
  /** The reads of the floors, and then of the size. They also run if a comparison fails. */
  readonly #reads: readonly GetOp[];
  /** The latest results of `#reads`. */
  #seen: Reading | undefined;
  /** The jobs of the current draft, whose ids are distinct. */
  #jobs: readonly PreparedJob[] = [];
  #sizeGuard = noMove;
  #targets: readonly JobTarget[] = [];
  /** If false, the first operations are the nested transactions of the jobs. */
  #isFlat = false;

  constructor(context: QueueContext, strategy: EnqueueStrategy, batches: readonly Batch[]) {
    const jobs = jobsOf(batches);
    const bodies = jobs.map(({ body }) => body);
    this.batches = batches;
    this.#context = context;
    this.#strategy = strategy;
    this.#source = strategy.nextSource();
    this.#lanes = lanesOf(context.layout, bodies);
    this.#reads = [...floorReads(this.#lanes), ...(strategy.limit?.readsFor(jobs) ?? [])];
  }

  get readsFirst(): boolean {
    return this.#source === 'read';
  }

  /** Reads the current revision, floors and size for the next draft. */
  async read(signal: AbortSignal): Promise<void> {
    this.#seen = await readTogether(this.#context.client.store, this.#reads, { signal });
  }

  /** Chooses the jobs to send, and rejects the batches for which the queue has no room. */
  draft(batches: readonly Batch[]): void {
    const { limit } = this.#strategy;
    this.drafts++;
    this.batches = batches;
    if (limit && this.#seen)
      [this.batches, this.#sizeGuard] = limit.admit(batches, this.#seen.results.slice(this.#lanes.length));
    this.#jobs = withoutDuplicates(jobsOf(this.batches));
  }

  /** See `ExactlyOnceRequest` for `reached` and `latest`. A witness is read last if a comparison fails. */
  build(reached: bigint, latest: Witness | undefined): ExactlyOnceParts {
    const { client, layout } = this.#context;
    const jobs = this.#jobs;
    const read = this.#seen && floorsIn(this.#lanes, this.#seen.results, this.#seen.revision);
    const mayUseWitness = !read && this.#source === 'witness';
    const witness = mayUseWitness && latest && latest.revision > reached ? latest : undefined;
    const revision = witness?.revision ?? reached;
    const targets = this.#targetsAt(read?.at ?? ((index) => ({ revision, index, isFloorChecked: true })));
    const bodies = jobs.map(({ body }) => body);
    const mayBeReady = bodies.filter((_, i) => targets[i]?.kind === 'lane' && targets[i].slot === 'if idle');
    const floors = read ?? assumedFloors(layout, { jobs: bodies, mayBeReady }, revision);
    const maxFlat = client.store.txnLimit.scale(plainJobsPerTransaction); // one comparison per job
    const isFlat = this.drafts <= flatDrafts && jobs.length <= maxFlat && jobs.every(isPlain);
    const enqueues = jobs.map((job, i) => {
      const to = targets[i];
      if (!to) return noMove;
      const enqueue = enqueueMove(this.#context, job.replaces ? withArrival(job, reached) : job, to);
      return isFlat ? enqueue : ifIdIsFree(this.#context, job.id, enqueue);
    });
    const guards = [floors, this.#sizeGuard, proofBy(witness)];
    const move = isFlat ? allOrNothing(enqueues, guards) : combineMoves([...enqueues, ...guards]);
    this.#targets = targets;
    this.#isFlat = isFlat;
    return {
      if: move.if,
      then: move.then,
      else: witness ? [...this.#reads, get(witness.key, { keysOnly: true })] : this.#reads,
      waitsForBatch: true,
      unordered: prefix(layout.ready.prefix),
    };
  }

  /** Lets the first job of each group that may be idle take a slot immediately. */
  #targetsAt(positionAt: Floors['at']): readonly JobTarget[] {
    const busy = this.#strategy.busyGroups();
    const seen = new Set<string>();
    return this.#jobs.map((job, index) => {
      const to = firstTarget(this.#context, job, positionAt(index));
      const { group } = job.body;
      if (group === undefined || to.kind !== 'lane' || seen.has(group)) return to;
      seen.add(group);
      return busy.has(group) ? to : { ...to, slot: 'if idle' };
    });
  }

  /** Records that another producer enqueued jobs, a floor moved, or a lane has no floor yet. */
  recordConflict({ revision, responses }: ExactlyOnceResult): void {
    const results = responses as readonly GetResult[];
    if (this.#seen)
      pinFloors(this.#context.client, floorsIn(this.#lanes, this.#seen.results, this.#seen.revision).if);
    // A missing floor is not contention.
    if (!this.#seen && results.slice(0, this.#lanes.length).every(({ kvs }) => kvs.length > 0))
      this.#strategy.onConflict(this.#jobs.length, results[this.#reads.length]?.count === 0);
    this.#seen = { revision, results };
  }

  /** Gives each job its outcome. A duplicate, which was not sent, finds what the first job with its id left. */
  async outcomes(applied: ExactlyOnceResult): Promise<readonly [Batch, readonly JobOutcome[]][]> {
    const { revision, responses } = applied;
    const sent = this.#jobs;
    const existing = this.#isFlat
      ? []
      : (responses?.slice(0, sent.length).map(existingIn) ?? (await this.#readExisting(revision)));
    if (!this.#seen) this.#strategy.onCommit();
    let next = 0;
    const outcomeOf = (job: PreparedJob): JobOutcome => {
      if (job !== sent[next])
        return { existing: existing[sent.findIndex(({ id }) => id === job.id)] ?? 'waiting', groups: [] };
      const i = next;
      next++;
      return { existing: existing[i], groups: this.#groupsToPromote(job, this.#targets[i], responses?.[i]) };
    };
    return this.batches.map((batch) => [batch, batch.jobs.map(outcomeOf)]);
  }

  /**
   * Returns, for each job, the state of the job that already had its id, after the response was lost. The jobs
   * that this transaction created are identified by their create revision.
   */
  async #readExisting(revision: bigint): Promise<readonly (KnownJobState | undefined)[]> {
    const { client, layout } = this.#context;
    const jobs = this.#jobs;
    if (!jobs.some(({ body }) => body.isNamed)) return [];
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

  /** Returns the group of a job that got no slot. @param response undefined if it was lost */
  #groupsToPromote(
    { body: { group } }: PreparedJob,
    to: JobTarget | undefined,
    response: OpResult | undefined,
  ): readonly string[] {
    if (group === undefined || to?.kind !== 'lane') return [];
    const choice =
      response?.kind === 'txn' ? response.responses.find((each) => each.kind === 'txn') : undefined;
    if (choice?.succeeded) return [];
    if (choice) this.#strategy.onBusy(group);
    return [group];
  }
}

/**
 * Where a transaction gets the revision for the keys of its jobs.
 *
 * - `receipt`: the session's previous exactly-once transaction. This is enough for the only producer of a queue.
 * - `witness`: the session's latest claim, which is usually for the job whose handler is enqueueing.
 *   It is more recent, but proves nothing once its key has been deleted.
 * - `read`: a read before the transaction, which costs a request but cannot be stale.
 */
type RevisionSource = 'receipt' | 'witness' | 'read';

/** The number of transactions that use a witness after a conflict. */
const witnessesAfterConflict = 32;
/** The number of jobs that may be sent in vain, in consecutive transactions, before reading first is cheaper. */
const maxWastedJobs = 3;
const readsAfterWaste = 8;
/** How long a group that had other jobs is assumed to be busy. */
const busyGroupMs = 10_000;

/** Shapes the transactions of one `Queue` object, from its size limit and the results of earlier transactions. */
export class EnqueueStrategy {
  readonly maxSize: number;
  readonly limit: SizeLimit | undefined;
  readonly #context: QueueContext;
  /** Ordered by time. */
  readonly #busyUntil = new Map<string, number>();
  #witnessesLeft = 0;
  #readsLeft = 0;
  #wastedJobs = 0;

  constructor(context: QueueContext, maxSize: number) {
    this.maxSize = maxSize;
    this.limit = maxSize === Infinity ? undefined : new SizeLimit(context.layout, maxSize);
    this.#context = context;
  }

  /** Returns how many jobs a transaction may have if it includes these. */
  capacityFor(jobs: readonly PreparedJob[]): number {
    // The size limit of every release assumes that a transaction adds at most `jobsPerTransaction` jobs.
    const capacity = !this.limit && jobs.every(isPlain) ? plainJobsPerTransaction : jobsPerTransaction;
    return this.#context.client.store.txnLimit.scale(capacity);
  }

  /**
   * Chooses the source of revisions from recent conflicts with other producers. A conflict costs one more request,
   * as reading first does, but it also sends the jobs twice and goes through the Raft log.
   */
  nextSource(): RevisionSource {
    if (this.limit) return 'read';
    this.#readsLeft--;
    if (this.#readsLeft >= 0) return 'read';
    this.#witnessesLeft--;
    return this.#witnessesLeft >= 0 ? 'witness' : 'receipt';
  }

  /** Records that a transaction committed without a read. */
  onCommit(): void {
    this.#wastedJobs = 0;
  }

  /** Records that a transaction without a read failed. */
  onConflict(jobs: number, isWitnessGone: boolean): void {
    this.#witnessesLeft = isWitnessGone ? 0 : witnessesAfterConflict;
    this.#wastedJobs += jobs;
    if (this.#wastedJobs > maxWastedJobs) this.#readsLeft = readsAfterWaste;
  }

  /** Returns the groups that skip the check for an idle group, which makes etcd load their jobs. */
  busyGroups(): ReadonlyMap<string, unknown> {
    const now = this.#context.client.runtime.now();
    for (const [group, until] of this.#busyUntil) {
      if (until > now) break;
      this.#busyUntil.delete(group);
    }
    return this.#busyUntil;
  }

  onBusy(group: string): void {
    this.#busyUntil.delete(group);
    this.#busyUntil.set(group, this.#context.client.runtime.now() + busyGroupMs);
  }
}

/** Returns where a new job starts. */
export function firstTarget({ client }: QueueContext, job: PreparedJob, position: LanePosition): JobTarget {
  const { after, runAt } = job;
  if (after) return { kind: 'held', after, runAt, index: position.index ?? 0 };
  return whenDue(job, client.runtime.wallNow(), position);
}

/** Returns the move that creates the job unless its id is taken. */
export function enqueueMove(
  { layout }: QueueContext,
  { id, body, reusesId }: PreparedJob,
  to: JobTarget,
): Move {
  const cause = reusesId ? 'reuseId' : 'enqueue';
  return transition(layout, { cause, from: { id, state: 'absent' }, to, body });
}

/** Marks the job of a `replace` call for `isSuperseded`. @param arrival a revision that precedes the job's write */
export function withArrival(job: PreparedJob, arrival: bigint): PreparedJob {
  const replacement = { arrival: String(arrival), hasDueTime: job.runAt !== undefined };
  return { ...job, body: { ...job.body, replacement } };
}

/** A plain job has a generated id and no group, so creating it takes one comparison and two puts. */
function isPlain({ body }: PreparedJob): boolean {
  return !body.isNamed && body.group === undefined;
}

/** Creates all the jobs, or none if an id is taken. The jobs must be plain. */
function allOrNothing(enqueues: readonly Move[], guards: readonly Move[]): Move {
  const { if: compares, then } = combineMoves([...guards, ...enqueues]);
  const length = Math.max(minPackedLength, Math.min(packedLength, preferredDepth - compares.length));
  return { if: compares, then: packed(then, length) };
}

/** Creates a job in a nested transaction, which runs `knownStateReads` instead if the id is taken. */
function ifIdIsFree({ layout }: QueueContext, id: string, enqueue: Move): Move {
  return { if: [], then: [txn({ if: enqueue.if, then: enqueue.then, else: knownStateReads(layout, id) })] };
}

/** @param response the response to `ifIdIsFree` */
function existingIn(response: OpResult): KnownJobState | undefined {
  if (response.kind !== 'txn' || response.succeeded) return undefined;
  return knownStateIn(response.responses as readonly GetResult[]);
}

/** Compares that etcd has reached the revision of a witness, which a restored snapshot may not have. */
function proofBy(witness: Witness | undefined): Move {
  return witness ? { if: [compare.modRevision(witness.key, '>', witness.revision - 1n)], then: [] } : noMove;
}
