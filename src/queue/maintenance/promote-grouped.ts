import { toText } from '../../base/bytes.js';
import { get, prefix, txn } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { transition } from '../model/transition.js';
import { runningAt } from '../model/location.js';
import { atomically, type Move } from '../model/batch.js';
import { Search, type WaitingJob } from '../model/search.js';
import type { QueueContext } from '../model/context.js';

/** The most jobs that one transaction makes ready. */
const maxPromoted = 16;
/** How often in a row others may be faster before this gives up. The next call finds what they have left. */
const maxConflicts = 5;

/**
 * Makes waiting jobs of groups ready, as long as their group has free slots. A slot is a key that a job occupies until it has
 * ended, or waits for another attempt: so at most as many jobs of a group are ready or run as it has slots.
 *
 * Each process does this when it has put a job of a group or freed a slot; the maintenance of the queue does it as well, in
 * case that process is lost before. Late copies of the request do nothing: each job is compared where it was found.
 *
 * How many slots there are is up to the workers. A process that is none fills as many as it was told to, and goes on if the
 * workers on the running jobs were told of more.
 */
export class GroupPromotion {
  /** This process works on jobs of the queue: its own number of slots counts. */
  isWorker = false;
  readonly #context: QueueContext;
  readonly #concurrency: number;
  /** The groups that are being looked at; true if a group has to be looked at once more. */
  readonly #underWay = new Map<string, boolean>();

  /** @param concurrency how many slots a group has */
  constructor(context: QueueContext, concurrency: number) {
    this.#context = context;
    this.#concurrency = concurrency;
  }

  /**
   * In the background. All calls that are made while a group is being looked at share one more look.
   *
   * @param group undefined: nothing to do
   */
  promote(group: string | undefined): void {
    const { connection } = this.#context;
    if (group === undefined || connection.closing.aborted) return;
    const isUnderWay = this.#underWay.has(group);
    this.#underWay.set(group, true);
    if (!isUnderWay) void connection.track(this.#promote(group));
  }

  /** Never rejects: what is left undone is done by the maintenance. */
  async #promote(group: string): Promise<void> {
    const search = new Search(this.#context.connection.store, this.#context.layout.group(group));
    while (this.#underWay.get(group)) {
      this.#underWay.set(group, false);
      await this.#fill(group, search, this.#context.connection.closing).catch(() => {});
    }
    this.#underWay.delete(group);
  }

  async #fill(group: string, search: Search, signal: AbortSignal): Promise<void> {
    let concurrency = this.#concurrency;
    let conflicts = 0;
    while (conflicts < maxConflicts) {
      const { promoted, holders } = await tryToPromote(this.#context, search, { group, concurrency }, signal);
      if (promoted === 0) conflicts++;
      else if (promoted === maxPromoted) conflicts = 0;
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
  /** How many jobs were made ready, 0 if others were faster; undefined if there was nothing to do. */
  readonly promoted: number | undefined;
  /** The jobs that keep others waiting: they occupy all slots. */
  readonly holders: readonly string[];
}

async function tryToPromote(
  { connection, layout }: QueueContext,
  search: Search,
  { group, concurrency }: { readonly group: string; readonly concurrency: number },
  signal: AbortSignal,
): Promise<Promotion> {
  const slots = get(prefix(layout.slotsOf(group)));
  const { revision, jobs, others } = await search.first(Math.min(concurrency, maxPromoted), signal, [slots]);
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
  // All or none: otherwise a job could overtake an earlier one whose slot is taken meanwhile.
  const { succeeded } = await session.store.commit(txn(atomically(moves)), {
    timeoutMs: session.requestTimeoutMs,
  });
  void search.moveFloors();
  return { promoted: succeeded ? promoted.length : 0, holders: [] };
}

/** How many slots a group has by the workers that run these jobs of it: the largest of their numbers; 0 if none says so. */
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
