import { toText } from '../../base/bytes.js';
import { chunks, weakMemo } from '../../base/collections.js';
import { raceSignal } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { compare, get, prefix, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadBatcher } from '../../store/read/read-batcher.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import {
  type GroupLimitState,
  groupLimitStateIn,
  hasRateKeys,
  type Starts,
  updateRateKeys,
} from '../limits/group-state.js';
import { type GroupDefaults, type GroupLimits, groupLimitsOf } from '../limits/limits.js';
import {
  type AdmittedJob,
  freeTokens,
  type GroupSnapshot,
  needsReadyJobs,
  planGroup,
  reservedTokensOf,
  returnsTokens,
  slotsIn,
} from '../limits/plan-group.js';
import { type KeeperView, QueueLimits } from '../limits/queue-limits.js';
import { combineMoves, type Move, noMove, packed } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { readFloors } from '../model/floors.js';
import { ifReadable } from '../model/if-readable.js';
import { delayIn, runningAt, type WaitingLocation } from '../model/location.js';
import { maxGroupFloorLag, type Read, Search, type WaitingJob } from '../model/search.js';
import { transition } from '../model/transition.js';

/** The maximum number of jobs that one transaction moves. */
const maxMoved = 16;
/** The number of consecutive conflicts after which the rest is left to the next fill. */
const maxConflicts = 5;

/** The reads of concurrent fills share requests, because one enqueue or settlement can start a fill for each job. */
export const sharedRead: (client: ClientContext) => Read = weakMemo(
  ({ store, runtime }: ClientContext): Read => {
    const batcher = new ReadBatcher(store, runtime);
    return (ops, signal) => raceSignal(batcher.read(ops), signal);
  },
);

export interface FillRequest {
  readonly group: string;
  readonly defaults: GroupDefaults;
  /** If false, the defaults that the group's workers have recorded take precedence. */
  readonly isWorker: boolean;
  /** Checks the group's ready jobs too. They are found through its slots, and at these keys. */
  readonly recheck?: readonly string[] | undefined;
  readonly search: Search;
  readonly signal: AbortSignal;
  readonly onReady: () => void;
}

/** Brings a group's ready jobs in line with its limits. */
export class GroupFill {
  readonly #context: QueueContext;
  readonly #request: FillRequest;
  /** The default concurrency. A process that is not a worker raises it if the workers use more slots. */
  #groupConcurrency: number;
  /** The number of waiting jobs to read. */
  #wanted: number;

  constructor(context: QueueContext, request: FillRequest) {
    this.#context = context;
    this.#request = request;
    this.#wanted = request.defaults.groupConcurrency;
    this.#groupConcurrency = this.#wanted;
  }

  async run(): Promise<void> {
    for (let conflicts = 0; conflicts < maxConflicts;) {
      const result = await this.#context.client.store.txnLimit.adapt(() => this.#step());
      if (result === 'done') return;
      conflicts = result === 'conflict' ? conflicts + 1 : 0;
    }
  }

  async #step(): Promise<'done' | 'again' | 'conflict'> {
    const batchSize = this.#context.client.store.txnLimit.scale(maxMoved);
    const count = Math.min(this.#wanted, batchSize);
    const group = await this.#read(count);
    const { demoted, admitted, isLimited } = planGroup(group);
    this.#wanted = group.limits.concurrency;
    // The last ones first, because each transaction inserts at the front.
    if (demoted.length > 0)
      return (await this.#commit(await this.#demote(group, demoted.slice(-batchSize))))
        ? 'again'
        : 'conflict';

    const batch = admitted.slice(0, batchSize);
    const floors = batch.length > 0 ? this.#request.search.floorMoves(maxGroupFloorLag) : [];
    const move = combineMoves([
      this.#admit(group, batch),
      this.#updateRate(group, batch),
      { if: [], then: floors.map(txn) },
    ]);
    if (move.then.length > 0 && !(await this.#commit(move))) return 'conflict';
    if (batch.length > 0) this.#request.onReady();
    // Since the read, another process may have freed a slot or added a job, and found no token yet.
    if (returnsTokens(group) && freeTokens(group) > batch.length) return 'again';
    if (batch.length === 0) return (await this.#adoptWorkersConcurrency(group)) ? 'again' : 'done';
    return admitted.length > batchSize || (!isLimited && group.waiting.length === count) ? 'again' : 'done';
  }

  async #read(count: number): Promise<GroupSnapshot> {
    const { client, layout } = this.#context;
    const { group, isWorker, recheck, search, signal } = this.#request;
    const also = [get(prefix(layout.slotsOf(group))), get(prefix(layout.limitsOf(group)))];
    const { reads, finish } = search.prepare(count, also);
    const reading = await sharedRead(client)(reads, signal);
    const [floors = [], slotKeys = [], limitKeys = []] = reading.results.map(({ kvs }) => kvs);
    search.forgetOutdatedLanes(floors);
    const slots = slotsIn(slotKeys);
    const state = groupLimitStateIn(layout, limitKeys);
    const { keeper } = QueueLimits.of(this.#context);
    const limits = this.#limitsOf(state, keeper);
    // A waiting job can change nothing in a full group, unless it has a higher priority than a ready job.
    const isFull = !recheck && floors.length === 1 && slots.size >= limits.concurrency;
    const { revision, jobs: waiting } = await finish(reading, { signal, enough: isFull ? 0 : count });
    const starts = keeper ? this.#unexpiredStarts(state, keeper) : state.starts;
    const snapshot = { name: group, revision, waiting, ready: [], slots, state, limits, starts, keeper };
    if (!recheck && !needsReadyJobs(snapshot, search.lowestPriority)) return snapshot;

    if (!isWorker)
      for (const index of slots.keys()) this.#groupConcurrency = Math.max(this.#groupConcurrency, index + 1);
    return { ...snapshot, limits: this.#limitsOf(state, keeper), ready: await this.#readReady(snapshot) };
  }

  #limitsOf({ overrides, workerRate }: GroupLimitState, keeper: KeeperView | undefined): GroupLimits {
    const { defaults, isWorker } = this.#request;
    const ofWorkers = keeper ? keeper.groupRate : workerRate;
    const groupRate = isWorker ? (defaults.groupRate ?? ofWorkers) : (ofWorkers ?? defaults.groupRate);
    // Strict workers return surplus jobs, but other workers would not notice a slot that a producer left free.
    const strictGroupOrder = isWorker && defaults.strictGroupOrder;
    return groupLimitsOf(
      { groupConcurrency: this.#groupConcurrency, groupRate, strictGroupOrder },
      overrides,
    );
  }

  /** Only the limit keeper can tell that a start has left the window without trusting another clock. */
  #unexpiredStarts(
    { starts, overrides, keepMs }: GroupLimitState,
    { clock, groupRate }: KeeperView,
  ): readonly Starts[] {
    const windowMs = (overrides.rate ?? groupRate)?.perMs ?? keepMs;
    const now = this.#context.client.runtime.now();
    return starts.flatMap((start) => {
      const startedAt = Math.min(now, clock.timeOf(start.revision, start.at));
      if (!start.isRetained && startedAt + windowMs > now) return start;
      return startedAt + start.perMs > now ? { ...start, isRetained: true } : [];
    });
  }

  async #readReady({ slots, revision }: GroupSnapshot): Promise<readonly WaitingJob[]> {
    const { client, layout } = this.#context;
    const { recheck = [], signal } = this.#request;
    const places = [...slots.values()].flatMap(({ id }) => ifReadable(() => layout.placeOf(id)) ?? []);
    const pointers = await readKeys(client, places, { revision, signal });
    const keys = new Set([...pointers.map(({ value }) => toText(value)), ...recheck]);
    const ready = [...keys].filter((key) => key.startsWith(layout.ready.prefix)).sort();
    const kvs = await readKeys(client, ready, { revision, signal });
    const lanes = new Search(client.store, layout.ready);
    return kvs.map((kv) => lanes.decode(kv)).filter(({ record }) => record.slot !== undefined);
  }

  async #demote(snapshot: GroupSnapshot, jobs: readonly WaitingJob[]): Promise<Move> {
    const { client, layout } = this.#context;
    const { group, signal } = this.#request;
    const lanes = jobs.map(({ lane }) => layout.group(group).lane(lane.priority));
    const floors = await readFloors(client.store, lanes, { signal });
    const moves = jobs.map((job, index) =>
      transition(layout, {
        cause: 'yieldSlot',
        from: this.#locationOf(job),
        to: { kind: 'group front', position: floors.at(index) },
      }),
    );
    // A job that has become ready since the read would overtake these, and so would one that has moved to their lane.
    const priority = Math.min(...lanes.map((lane) => lane.priority));
    const haveNotMoved = snapshot.ready
      .filter((job) => job.lane.priority > priority && !jobs.includes(job))
      .slice(0, client.store.txnLimit.scale(maxMoved))
      .map(({ id }) => compare.modRevision(layout.placeOf(id), '<', snapshot.revision + 1n));
    return combineMoves([floors, ...moves, this.#noNewSlot(snapshot), { if: haveNotMoved, then: [] }]);
  }

  #admit(snapshot: GroupSnapshot, jobs: readonly AdmittedJob[]): Move {
    const { revision } = snapshot;
    const { layout } = this.#context;
    const moves = jobs.map(({ job, slot, admission }, index): Move => {
      const from = this.#locationOf(job);
      const to = { kind: 'lane', position: { revision, index }, slot, admission } as const;
      const move = transition(layout, { cause: from.state === 'ready' ? 'readmit' : 'takeSlot', from, to });
      if (from.state === 'ready' || jobs[index - 1]?.job.lane === job.lane) return move;
      // A job that has yielded its slot since the read comes first.
      return { if: [...move.if, this.#request.search.isFirstInLane(job)], then: move.then };
    });
    // A job that has regained a slot since the read would be behind these in the ready lane.
    // After a change of the limit, a free index does not prove that the group has room.
    return combineMoves([...moves, this.#noNewSlot(snapshot)]);
  }

  #noNewSlot({ name, revision }: GroupSnapshot): Move {
    return {
      if: [compare.createRevision(prefix(this.#context.layout.slotsOf(name)), '<', revision + 1n)],
      then: [],
    };
  }

  /** Reserves the jobs' tokens. Without jobs, it writes only to unblock the group or to delete unused keys. */
  #updateRate(group: GroupSnapshot, jobs: readonly AdmittedJob[]): Move {
    const { layout } = this.#context;
    const { name, revision, state, starts, limits, keeper } = group;
    const added = limits.rate ? jobs.map(({ slot, job }) => [slot, job.id] as const) : [];
    if (added.length === 0 && !hasRateKeys(state)) return noMove;
    const reserved = new Map([...reservedTokensOf(group), ...added]);
    // No claim would spend the earlier token of a job that is now admitted without a rate.
    const released = limits.rate ? [] : jobs.filter(({ slot, job }) => state.tokens.get(slot) === job.id);
    for (const { slot } of released) reserved.delete(slot);
    const isUnused = starts.length === 0 && (state.starts.length > 0 || reserved.size === 0);
    if (added.length + released.length === 0 && !isUnused && !returnsTokens(group)) return noMove;
    const groupRate = keeper ? keeper.groupRate : state.workerRate;
    return updateRateKeys(layout, { group: name, revision, state, starts, reserved, groupRate });
  }

  /** @returns whether the group is full only by this process's default, and its workers have a higher one */
  async #adoptWorkersConcurrency({ slots, state, limits }: GroupSnapshot): Promise<boolean> {
    const { isWorker, signal } = this.#request;
    if (isWorker || slots.size < limits.concurrency) return false;
    if (state.pause || state.overrides.concurrency !== undefined) return false;
    const holders = [...slots.values()].slice(0, maxBatchOps / 2).map(({ id }) => id); // one request
    const ofWorkers = (await optionsOfWorkers(this.#context, holders, signal))?.groupConcurrency ?? 0;
    if (ofWorkers <= this.#groupConcurrency) return false;
    this.#groupConcurrency = ofWorkers;
    this.#wanted = ofWorkers;
    return true;
  }

  #locationOf({ lane, ...job }: WaitingJob): WaitingLocation {
    const state = job.key.startsWith(this.#context.layout.grouped) ? 'grouped' : 'ready';
    return { ...job, state, routing: { priority: lane.priority, group: this.#request.group } };
  }

  /** Commits atomically, or a job could overtake an earlier job whose slot was filled concurrently. */
  async #commit(move: Move): Promise<boolean> {
    const { store, openSession } = this.#context.client;
    const timeoutMs = openSession?.requestTimeoutMs ?? store.timeoutMs;
    const then = packed(move.then, store.txnLimit.scale(4 * maxMoved));
    return (await store.commit(txn({ if: move.if, then }), { timeoutMs })).succeeded;
  }
}

/**
 * Returns the most permissive options that the workers of these slot holders recorded, or undefined if there
 * are none. A ready holder needs none, because the worker that claims it fills the other slots.
 */
export async function optionsOfWorkers(
  { client, layout }: QueueContext,
  holders: readonly string[],
  signal: AbortSignal,
): Promise<Omit<GroupDefaults, 'groupRate'> | undefined> {
  const keys = holders.flatMap((id) => ifReadable(() => [layout.activeOf(id), layout.placeOf(id)]) ?? []);
  const kvs = await readKeys(client, keys, { signal });
  const runs = kvs
    .filter(({ key }) => toText(key).startsWith(layout.active))
    .map((kv) => ifReadable(() => runningAt(kv, undefined))?.record);
  const groupConcurrency = Math.max(0, ...runs.map((run) => run?.groupConcurrency ?? 0));
  if (groupConcurrency > 0)
    return { groupConcurrency, strictGroupOrder: runs.every((run) => run?.strictGroupOrder) };

  // A job keeps its slot while it is delayed after a crash.
  const delayedKeys = kvs.map(({ value }) => toText(value)).filter((key) => key.startsWith(layout.delayed));
  const delayed = await readKeys(client, delayedKeys, { signal });
  const ofDelayed = delayed.flatMap((kv) => delayIn(layout, kv)?.groupConcurrency ?? []);
  if (ofDelayed.length === 0) return undefined;
  return { groupConcurrency: Math.max(...ofDelayed), strictGroupOrder: false };
}

/** Returns the keys that exist. */
async function readKeys(
  client: ClientContext,
  keys: readonly string[],
  { signal, ...options }: { readonly signal: AbortSignal; readonly revision?: bigint },
): Promise<readonly KeyValue[]> {
  const reads = keys.map((key) => get(key, options));
  const found: KeyValue[] = [];
  for (const batch of chunks(reads, maxBatchOps))
    for (const { kvs } of (await sharedRead(client)(batch, signal)).results) found.push(...kvs);
  return found;
}
