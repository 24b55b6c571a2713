import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/chunks.js';
import { isConclaveError } from '../../base/errors.js';
import { weakMemo } from '../../base/weak-memo.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { get, prefix, txn } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import { transition } from '../model/transition.js';
import { runningAt } from '../model/location.js';
import { combineMoves, type Move } from '../model/batch.js';
import { Search, type WaitingJob } from '../model/search.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from './if-readable.js';

/** The maximum number of jobs that one transaction makes ready. */
const maxPromoted = 16;
/** The number of consecutive conflicts after which the rest is left to the next call. */
const maxConflicts = 5;

/** The groups of one queue that a client is filling. `Queue` objects that count the same slots share a key. */
interface PendingFills {
  /** The last check that was requested for each key. It starts when the previous one has finished. */
  readonly latest: Map<string, Promise<Search | undefined>>;
  /** The keys whose last check has not started. */
  readonly due: Set<string>;
  /** The retries of one group. Others that fail wait for them, so an outage does not cost retries per group. */
  retrying?: Promise<void> | undefined;
}

/** The pending fills of each client, by the prefix of the queue. */
const fillsOf = weakMemo<ClientContext, Map<string, PendingFills>>(() => new Map());

/**
 * Makes the waiting jobs of a group ready while the group has free slots. A process does this after it has
 * enqueued a job of a group or freed a slot, and maintenance does it in case that process is lost first.
 *
 * The workers determine the number of slots. A process that is not a worker fills its own number, and more if
 * the workers of the group's running jobs recorded a higher one.
 */
export class GroupPromotion {
  /** This process runs jobs of the queue, so only its own number of slots applies. */
  isWorker = false;
  readonly #context: QueueContext;
  readonly #concurrency: number;
  readonly #queues: Map<string, PendingFills>;

  /** @param concurrency the number of slots per group */
  constructor(context: QueueContext, concurrency: number) {
    this.#context = context;
    this.#concurrency = concurrency;
    this.#queues = fillsOf(context.client);
  }

  /** Whether this client is filling any group of the queue. */
  get isFilling(): boolean {
    return this.#queues.has(this.#context.layout.prefix);
  }

  /** Waits for the checks that this client has requested so far, but not for later ones. */
  async untilFilled(): Promise<void> {
    const fills = this.#queues.get(this.#context.layout.prefix);
    if (fills) await Promise.all([...fills.latest.values()]);
  }

  /**
   * Fills a group's slots in the background, with retries. `close` waits for that. All calls during a check share
   * one further check.
   */
  promote(group: string | undefined): void {
    const { client, layout } = this.#context;
    if (group === undefined || client.closed.aborted) return;
    const fills: PendingFills = this.#queues.get(layout.prefix) ?? { latest: new Map(), due: new Set() };
    this.#queues.set(layout.prefix, fills);
    const key = JSON.stringify([group, this.#concurrency, this.isWorker]);
    if (fills.due.has(key)) return;
    fills.due.add(key);
    fills.latest.set(key, client.track(this.#promote(group, key, fills)));
  }

  /** Calls `promote` for the groups that have a free slot, without a request for each of the others. */
  async promoteUnlessFull(groups: readonly string[], signal: AbortSignal): Promise<void> {
    const { client, layout } = this.#context;
    for (const chunk of chunks(groups, maxBatchOps)) {
      const reads = chunk.map((group) => get(prefix(layout.slotsOf(group)), { limit: 1 }));
      const { results } = await readTogether(client.store, reads, { signal });
      const holders = results.flatMap(({ kvs }) => kvs.map(({ value }) => toText(value)));
      const ofWorkers = this.isWorker ? 0 : await slotsOfWorkers(this.#context, holders, signal);
      for (const [i, { count }] of results.entries())
        if (count < Math.max(this.#concurrency, ofWorkers)) this.promote(chunk[i]);
    }
  }

  /**
   * Never rejects: maintenance takes over after a permanent failure.
   *
   * @returns the search, which saves the next check from reading the floors first
   */
  async #promote(group: string, key: string, fills: PendingFills): Promise<Search | undefined> {
    const { client, layout } = this.#context;
    const { runtime, store, closed: signal } = client;
    const previous = fills.latest.get(key);
    let search = previous && (await previous);
    fills.due.delete(key);
    const fill = async (): Promise<void> =>
      this.#fill(group, (search ??= new Search(store, layout.group(group))), signal);
    const shouldRetry = (error: unknown): boolean => isWorthRetrying(client, error);
    while (await fill().then(() => false, shouldRetry))
      await (fills.retrying ??= retry(runtime, fill, { signal, shouldRetry, isBackground: true })
        .catch(() => {})
        .then(() => (fills.retrying = undefined)));
    if (!fills.due.has(key)) fills.latest.delete(key);
    if (fills.latest.size === 0) this.#queues.delete(layout.prefix);
    return search;
  }

  async #fill(group: string, search: Search, signal: AbortSignal): Promise<void> {
    let concurrency = this.#concurrency;
    let conflicts = 0;
    const { txnLimit } = this.#context.client.store;
    while (conflicts < maxConflicts) {
      const { promoted, holders } = await txnLimit.adapt(() =>
        tryToPromote(this.#context, search, { group, concurrency }, signal),
      );
      if (promoted === 0) conflicts++;
      else if (promoted !== undefined && promoted >= txnLimit.scale(maxPromoted)) conflicts = 0;
      else if (promoted !== undefined || holders.length === 0 || this.isWorker) return;
      else {
        const slots = await slotsOfWorkers(this.#context, holders, signal);
        if (slots <= concurrency) return;
        concurrency = slots;
      }
    }
  }
}

function isWorthRetrying({ closing, closed }: ClientContext, error: unknown): boolean {
  // etcd stays over quota until an operator intervenes, which `close` should not wait for.
  if (isSpaceExceeded(error)) return !closing.aborted;
  return (
    !closed.aborted &&
    (isUnavailableOrUnknown(error) || isConclaveError(error, 'COMPACTED', 'RESOURCE_EXHAUSTED'))
  );
}

interface Promotion {
  /** The number of jobs that became ready: 0 after a conflict, or undefined if there was nothing to do. */
  readonly promoted: number | undefined;
  /** The ids of the jobs in the slots, if all slots are occupied and other jobs are waiting. */
  readonly holders: readonly string[];
}

async function tryToPromote(
  { client, layout }: QueueContext,
  search: Search,
  { group, concurrency }: { readonly group: string; readonly concurrency: number },
  signal: AbortSignal,
): Promise<Promotion> {
  const slots = get(prefix(layout.slotsOf(group)));
  const count = Math.min(concurrency, client.store.txnLimit.scale(maxPromoted));
  const { revision, jobs, others } = await search.first(count, signal, [slots]);
  const taken = others[0]?.kvs ?? [];
  const occupied = new Set(taken.map(({ key }) => toText(key)));
  const free: number[] = [];
  for (let i = 0; i < concurrency && free.length < jobs.length; i++) {
    if (!occupied.has(layout.slot(group, i))) free.push(i);
  }
  // A process with a larger `groupConcurrency` may have filled slots beyond this limit.
  const promoted = jobs.slice(0, Math.max(0, Math.min(free.length, concurrency - occupied.size)));
  if (promoted.length === 0) {
    return { promoted: undefined, holders: jobs.length === 0 ? [] : taken.map(({ value }) => toText(value)) };
  }
  const promote = ({ lane, ...job }: WaitingJob, index: number): Move =>
    transition(layout, {
      cause: 'takeSlot',
      from: { ...job, state: 'grouped', routing: { priority: lane.priority, group } },
      to: { kind: 'lane', position: { revision, index }, slot: free[index] ?? 0 },
    });
  const moves = promoted.map(promote);
  // Atomically, or a job could overtake an earlier job whose slot was filled concurrently.
  const { succeeded } = await client.store.commit(txn(combineMoves(moves)), {
    timeoutMs: client.openSession?.requestTimeoutMs ?? client.store.timeoutMs,
  });
  void search.moveFloors();
  return { promoted: succeeded ? promoted.length : 0, holders: [] };
}

/** Returns the largest `groupConcurrency` that the workers of these jobs recorded, or 0 for none. */
async function slotsOfWorkers(
  { client, layout }: QueueContext,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<number> {
  const reads = ids.slice(0, maxBatchOps).flatMap((id) => ifReadable(() => get(layout.activeOf(id))) ?? []);
  const { results } = await readTogether(client.store, reads, { signal });
  return Math.max(
    0,
    ...results.flatMap(({ kvs }) =>
      kvs.map((kv) => ifReadable(() => runningAt(kv, undefined))?.record.groupConcurrency ?? 0),
    ),
  );
}
