import { toText } from '../../base/bytes.js';
import { flatMap, weakMemo } from '../../base/collections.js';
import type { ExactlyOnceParts, ExactlyOnceResult } from '../../core/commit/exactly-once.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Witness } from '../../core/session/receipts.js';
import { compare, get, prefix, txn } from '../../store/model/operations.js';
import type { GetResult, KeyValue, OpResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { defaultMaxOps } from '../../store/request/txn-limit.js';
import { combineMoves, type Move, noMove, packed, packedLength } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import {
  distinctLanes,
  firstLaneOf,
  floorReads,
  type Floors,
  floorsIn,
  type LanePosition,
  lanesOf,
  pinFloors,
} from '../model/floors.js';
import type { Lane } from '../model/lane.js';
import { type KnownJobState, knownStateIn, knownStateReads } from '../model/locate.js';
import { type JobBatch, jobsOf, withArrival } from '../model/prepare-job.js';
import type { PreparedJob } from '../model/prepared-job.js';
import { type JobTarget, whenDue } from '../model/target.js';
import { transition } from '../model/transition.js';
import { type EnqueueFormat, EnqueueTransaction, type ExistingJobs } from './enqueue-transaction.js';
import { floorsOfGroup, idleFloorsOf, type LaneFloor, noneWaiting } from './idle-groups.js';
import { type EnqueueStrategy, isPlain, type RevisionSource } from './strategy.js';

/** The number of drafts in the flat form. A further failure may be due to a generated id that is taken. */
const flatDrafts = 2;
/** The depth that a flat transaction stays within if it can, so that a few others can share its request. */
const preferredDepth = 116;
/** Fits even below the comparisons of the largest transaction. */
const minPackedLength = 4;
/** The most comparisons in a flat transaction, apart from those of the receipt and the epoch. */
const maxFlatCompares = 120;
/** The most lanes that a group may have for its new job to take a slot immediately. Each needs comparisons. */
const maxLanesOfIdleGroup = 3;

/**
 * A transaction without a read makes etcd load the jobs that others have enqueued since its revision. They are few if
 * the client's previous enqueue is this recent, and the client knows of no more than this many later revisions.
 */
const fresh = { ms: 50, revisions: 16n };
/** A client that knows of more later revisions reads first, because steps do not stop at deleted keys. */
const maxKnownLag = 64n;
/** The steps in which an older revision is compared. The last ones cover revisions that the client does not know of. */
const staleSteps = [4n, 16n, 64n, 256n];
/** The number of lanes that one job can enter. The steps of more lanes would cost more than a read. */
const maxSteppedLanes = 2;
const latestEnqueue = weakMemo<ClientContext, { at: number }>(() => ({ at: -Infinity }));

export const laneEnqueue: EnqueueFormat = (context, strategy, batches) =>
  new LaneEnqueue(context, strategy, batches);

/** Gives each job a key of its own, above the floor of its lane. */
class LaneEnqueue<Batch extends JobBatch> extends EnqueueTransaction<Batch> {
  readonly #source: RevisionSource;
  readonly #lanes: readonly Lane[];
  /** The latest results of `#floorReads`. */
  #seen:
    | { readonly floors: Floors; readonly kvs: readonly KeyValue[]; readonly revision: bigint }
    | undefined;
  #targets: readonly JobTarget[] = [];
  /** If false, the first operations are the nested transactions of the jobs. */
  #isFlat = false;

  constructor(context: QueueContext, strategy: EnqueueStrategy, batches: readonly Batch[]) {
    super(context, strategy, batches);
    const { layout } = context;
    const bodies = jobsOf(batches).map(({ body }) => body);
    const groups = new Set(flatMap(bodies, ({ group }) => (group === undefined ? [] : [group])));
    this.#source = strategy.nextSource();
    this.#lanes = lanesOf(layout, bodies);
    // The floors of the ready lanes, and all floors of the groups. These reads also run after a conflict.
    this.firstReads = [
      ...floorReads(this.#lanes.filter((lane) => lane.prefix.startsWith(layout.ready.prefix))),
      ...[...groups].map((group) => get(prefix(layout.group(group).floors))),
    ];
  }

  override get readsFirst(): boolean {
    return this.#source === 'read';
  }

  protected override see(revision: bigint, results: readonly GetResult[]): void {
    const kvs = results.slice(0, this.firstReads.length).flatMap((result) => result.kvs);
    const byKey = new Map(kvs.map((kv) => [toText(kv.key), [kv]]));
    const ofLanes = this.#lanes.map(({ floorKey }) => ({ kvs: byKey.get(floorKey) ?? [] }));
    this.#seen = { floors: floorsIn(this.#lanes, ofLanes, revision), kvs, revision };
  }

  /**
   * See `ExactlyOnceRequest` for `reached` and `latest`. A witness is read last if a comparison fails.
   *
   * @returns undefined if the transaction needs a `read`, because etcd might otherwise have to visit a backlog
   */
  build(reached: bigint, latest: Witness | undefined): ExactlyOnceParts | undefined {
    const { client, layout } = this.context;
    const jobs = this.jobs;
    const read = this.#seen?.floors;
    const mayUseWitness = !read && this.#source === 'witness';
    const witness = mayUseWitness && latest && latest.revision > reached ? latest : undefined;
    const revision = witness?.revision ?? reached;
    const targets = this.#targetsAt(read?.at ?? ((index) => ({ revision, index, isFloorChecked: true })));
    const floors = targets && (read ?? this.#assumeFloors(targets, revision));
    if (!targets || !floors) return undefined;
    const guards = combineMoves([floors, this.sizeGuard, proofBy(witness)]);
    const fitsFlat = guards.if.length + jobs.length <= client.store.txnLimit.scale(maxFlatCompares);
    const isFlat = this.drafts <= flatDrafts && fitsFlat && jobs.every(isPlain);
    const enqueues = jobs.map((job, i) => {
      const to = targets[i];
      if (!to) return noMove;
      const enqueue = enqueueMove(this.context, job.replaces ? withArrival(job, reached) : job, to);
      return isFlat ? enqueue : ifIdIsFree(this.context, job.id, enqueue);
    });
    const move = isFlat ? allOrNothing(enqueues, guards) : combineMoves([...enqueues, guards]);
    this.#targets = targets;
    this.#isFlat = isFlat;
    return {
      if: move.if,
      then: move.then,
      else: witness ? [...this.firstReads, get(witness.key, { keysOnly: true })] : this.firstReads,
      waitsForBatch: true,
      unordered: prefix(layout.ready.prefix),
    };
  }

  /**
   * Lets the first job of each group that may be idle take a slot immediately.
   *
   * @returns undefined if the floors of such a group are unknown
   */
  #targetsAt(positionAt: Floors['at']): readonly JobTarget[] | undefined {
    const { client, layout } = this.context;
    const busy = this.strategy.busyGroups();
    const groups = new Set<string>();
    const targets: JobTarget[] = [];
    for (const job of this.jobs) {
      const to = firstTarget(this.context, job, positionAt(targets.length));
      const { group } = job.body;
      if (group === undefined || to.kind !== 'lane' || groups.has(group) || busy.has(group)) {
        targets.push(to);
        continue;
      }
      groups.add(group);
      const floors = this.#floorsOf(job, group);
      if (!floors) return undefined;
      if (floors.length > client.store.txnLimit.scale(maxLanesOfIdleGroup)) {
        this.strategy.onBusy(group); // so that its next jobs need no read
        targets.push(to);
        continue;
      }
      const ifNoneWaiting = noneWaiting(layout.group(group), floors, { wasIdle: !this.#seen });
      const own = floors.find(({ lane }) => lane.priority === job.body.priority);
      const admission = { group, slots: 1, ...(own && { floor: String(own.floor) }) };
      targets.push({ ...to, ifNoneWaiting, admission });
    }
    return targets;
  }

  /** Returns the floors of a job's group, as read or remembered. */
  #floorsOf({ body }: PreparedJob, group: string): readonly LaneFloor[] | undefined {
    const { client, layout } = this.context;
    if (this.#seen) return floorsOfGroup(layout.group(group), this.#seen.kvs);
    const lane = firstLaneOf(layout, body);
    const floor = idleFloorsOf(client).get(lane.floorKey);
    return floor === undefined ? undefined : [{ lane, floor }];
  }

  /**
   * Checks the floors without a read, so the revision may be stale. The comparisons fail if a later job is already
   * waiting, if a lane has no floor, or if the remembered floor of a group has moved.
   *
   * @returns undefined if the revision is too old to compare cheaply
   */
  #assumeFloors(targets: readonly JobTarget[], revision: bigint): Move | undefined {
    const { client, layout } = this.context;
    const entered: Lane[] = [];
    const bounds = new Map<string, bigint>();
    this.jobs.forEach(({ body }, i) => {
      const lane = firstLaneOf(layout, body);
      entered.push(lane);
      if (targets[i]?.kind !== 'lane' || !targets[i].ifNoneWaiting) return;
      entered.push(layout.ready.lane(body.priority));
      const floor = idleFloorsOf(client).get(lane.floorKey) ?? revision;
      if (floor < revision) bounds.set(lane.prefix, floor + 1n);
    });
    const lanes = distinctLanes(entered);
    const steps = stepsFor(client, revision, lanes.length);
    if (!steps) {
      this.strategy.onConflict(0, false); // a witness may be more recent
      return undefined;
    }
    return {
      // The floors come first: if one is too high, etcd does not need to visit the range below it.
      if: [
        ...this.#lanes.map((lane) => lane.isAbove(bounds.get(lane.prefix) ?? revision)),
        ...flatMap(lanes, (lane) => lane.endsBeforeInSteps(revision, steps)),
      ],
      then: [],
    };
  }

  /** Records that another producer enqueued jobs, a floor moved, or a lane has no floor yet. */
  override recordConflict({ revision, responses }: ExactlyOnceResult): void {
    const results = responses as readonly GetResult[];
    const before = this.#seen;
    this.see(revision, results);
    if (before) pinFloors(this.context.client, before.floors.if);
    // A missing floor is not contention.
    else if (this.#seen?.floors.then.length === 0)
      this.strategy.onConflict(this.jobs.length, results[this.firstReads.length]?.count === 0);
  }

  protected existing({ revision, responses }: ExactlyOnceResult): ExistingJobs | Promise<ExistingJobs> {
    if (this.#isFlat) return [];
    return responses?.slice(0, this.jobs.length).map(existingIn) ?? this.#readExisting(revision);
  }

  protected override recordCommit(): void {
    if (!this.#seen) this.strategy.onCommit();
    latestEnqueue(this.context.client).at = this.context.client.runtime.now();
  }

  /**
   * Returns, for each job, the state of the job that already had its id, after the response was lost. The jobs
   * that this transaction created are identified by their create revision.
   */
  async #readExisting(revision: bigint): Promise<ExistingJobs> {
    const { client, layout } = this.context;
    const jobs = this.jobs;
    if (!jobs.some(({ body }) => body.isNamed)) return [];
    const reads = jobs.map(({ id }) => readTogether(client.store, knownStateReads(layout, id, revision)));
    const past = await this.readOutcome(Promise.all(reads));
    return past.map(({ results }) =>
      results[0]?.kvs[0]?.createRevision === revision ? undefined : knownStateIn(results),
    );
  }

  /** Returns the group of a job that got no slot. */
  protected override groupsToPromote(
    job: PreparedJob,
    index: number,
    { responses }: ExactlyOnceResult,
  ): readonly string[] {
    const to = this.#targets[index];
    const response = responses?.[index];
    const { group } = job.body;
    if (group === undefined || to?.kind !== 'lane') return [];
    const choice =
      response?.kind === 'txn' ? response.responses.find((each) => each.kind === 'txn') : undefined;
    if (choice?.succeeded) {
      this.#recordIdle(job, group);
      return [];
    }
    if (choice) this.#recordBusy(job, group);
    return [group];
  }

  #recordIdle({ body }: PreparedJob, group: string): void {
    const { client, layout } = this.context;
    if (!this.#seen) return;
    const lane = firstLaneOf(layout, body);
    const floors = floorsOfGroup(layout.group(group), this.#seen.kvs);
    const isOnlyLane = floors.every((each) => each.lane.priority === lane.priority);
    // The transaction has created a missing floor.
    const floor = floors[0]?.floor ?? this.#seen.revision - 1n;
    idleFloorsOf(client).set(lane.floorKey, isOnlyLane ? floor : undefined);
  }

  #recordBusy({ body }: PreparedJob, group: string): void {
    const { client, layout } = this.context;
    idleFloorsOf(client).set(firstLaneOf(layout, body).floorKey, undefined);
    this.strategy.onBusy(group);
  }
}

/** Returns the steps in which to compare this many lanes from a revision, or undefined if a read is cheaper. */
function stepsFor(client: ClientContext, revision: bigint, lanes: number): readonly bigint[] | undefined {
  const { store, runtime } = client;
  const lag = store.context.highWater.latest.revision - revision;
  const isFresh = lag <= fresh.revisions && runtime.now() - latestEnqueue(client).at <= fresh.ms;
  // A read also halves the comparisons, which cannot be nested to suit a lower limit.
  if (lanes > maxSteppedLanes) return isFresh && store.txnLimit.maxOps === defaultMaxOps ? [] : undefined;
  if (isFresh) return [];
  return lag <= maxKnownLag ? staleSteps : undefined;
}

/** Returns where a new job starts. */
export function firstTarget(
  { client }: Pick<QueueContext, 'client'>,
  job: PreparedJob,
  position: LanePosition,
): JobTarget {
  const { after, runAt } = job;
  if (after) return { kind: 'held', after, runAt, index: position.index ?? 0 };
  return whenDue(job, client.runtime.wallNow(), position);
}

/** Returns the move that creates the job unless its id is taken. */
export function enqueueMove(
  { layout }: Pick<QueueContext, 'layout'>,
  { id, body, reusesId }: PreparedJob,
  to: JobTarget,
): Move {
  const cause = reusesId ? 'reuseId' : 'enqueue';
  return transition(layout, { cause, from: { id, state: 'absent' }, to, body });
}

/** Creates all the jobs, or none if an id is taken. The jobs must be plain. */
function allOrNothing(enqueues: readonly Move[], guards: Move): Move {
  const { if: compares, then } = combineMoves([guards, ...enqueues]);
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
