import { toText } from '../../base/bytes.js';
import { perConnection } from '../../hold/per-connection.js';
import { get, prefix, txn } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { transition } from '../model/transition.js';
import { runningAt } from '../model/location.js';
import { combineMoves, type Move } from '../model/batch.js';
import { Search, type WaitingJob } from '../model/search.js';
import type { QueueContext } from '../model/context.js';

/** The maximum number of jobs that one transaction makes ready. */
const maxPromoted = 16;
/** The number of consecutive conflicts after which the rest is left to the next call. */
const maxConflicts = 5;

/** The filling of one group, which the `Queue` objects that count the same slots share. */
interface Filling {
  isRunning: boolean;
  /** True if the group must be checked again. */
  isDue: boolean;
}

const fillings = perConnection<Filling>();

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

  /** @param concurrency the number of slots per group */
  constructor(context: QueueContext, concurrency: number) {
    this.#context = context;
    this.#concurrency = concurrency;
  }

  /** Fills a group's slots in the background. All calls during a check share one further check. */
  promote(group: string | undefined): void {
    const { connection, layout } = this.#context;
    if (group === undefined || connection.closing.aborted) return;
    void fillings(connection).use(
      JSON.stringify([layout.prefix, group, this.#concurrency, this.isWorker]),
      () => ({ isRunning: false, isDue: false }),
      async (filling) => {
        filling.isDue = true;
        if (!filling.isRunning) await connection.track(this.#promote(group, filling));
      },
    );
  }

  /** Never rejects: maintenance retries after a failure. */
  async #promote(group: string, filling: Filling): Promise<void> {
    const search = new Search(this.#context.connection.store, this.#context.layout.group(group));
    filling.isRunning = true;
    while (filling.isDue) {
      filling.isDue = false;
      await this.#fill(group, search, this.#context.connection.closing).catch(() => {});
    }
    filling.isRunning = false;
  }

  async #fill(group: string, search: Search, signal: AbortSignal): Promise<void> {
    let concurrency = this.#concurrency;
    let conflicts = 0;
    const { txnLimit } = this.#context.connection.store;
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

interface Promotion {
  /** The number of jobs that became ready: 0 after a conflict, or undefined if there was nothing to do. */
  readonly promoted: number | undefined;
  /** The ids of the jobs in the slots, if all slots are occupied and other jobs are waiting. */
  readonly holders: readonly string[];
}

async function tryToPromote(
  { connection, layout }: QueueContext,
  search: Search,
  { group, concurrency }: { readonly group: string; readonly concurrency: number },
  signal: AbortSignal,
): Promise<Promotion> {
  const slots = get(prefix(layout.slotsOf(group)));
  const count = Math.min(concurrency, connection.store.txnLimit.scale(maxPromoted));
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
  const session = await connection.session();
  const promote = ({ lane, ...job }: WaitingJob, index: number): Move =>
    transition(layout, {
      cause: 'takeSlot',
      from: { ...job, state: 'grouped', routing: { priority: lane.priority, group } },
      to: { kind: 'lane', position: { revision, index }, slot: free[index] ?? 0 },
    });
  const moves = promoted.map(promote);
  // Atomically, or a job could overtake an earlier job whose slot was filled concurrently.
  const { succeeded } = await session.store.commit(txn(combineMoves(moves)), {
    timeoutMs: session.requestTimeoutMs,
  });
  void search.moveFloors();
  return { promoted: succeeded ? promoted.length : 0, holders: [] };
}

/** Returns the largest `groupConcurrency` that the workers of these jobs recorded, or 0 for none. */
async function slotsOfWorkers(
  { connection, layout }: QueueContext,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<number> {
  const reads = ids.slice(0, maxPromoted).map((id) => get(layout.activeOf(id)));
  const { results } = await readTogether(connection.store, reads, { signal });
  return Math.max(
    0,
    ...results.flatMap(({ kvs }) => kvs.map((kv) => runningAt(kv, undefined).record.groupConcurrency ?? 0)),
  );
}
