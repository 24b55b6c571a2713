import { abortableWrites, type AbortOptions } from '../../base/abort-options.js';
import { toText } from '../../base/bytes.js';
import { Cancellation } from '../../base/cancellation.js';
import { checkDuration } from '../../base/numbers.js';
import { isTime } from '../../base/runtime.js';
import { checkOptions, checkSignal, type Wait } from '../../base/wait.js';
import { removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { compare, get, type KeyRange, prefix, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { jobsPerTransaction, splitForTransactions } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { readNeeds } from '../model/flow-needs.js';
import { slicesById } from '../model/id-slices.js';
import { ifReadable } from '../model/if-readable.js';
import { idIn } from '../model/lane.js';
import { RecentList } from '../model/recent-list.js';
import { deadIn, decode, type JobRecord, recordIn } from '../model/records.js';
import { BulkScan, reportCount } from './bulk-scan.js';

export interface ClearFinishedOptions extends AbortOptions {
  /**
   * Deletes only what finished at least this many milliseconds ago, by the clock of the process that finished it.
   *
   * @default 0 (everything)
   */
  readonly olderThanMs?: number | undefined;
}

/** A floor stays behind records this young, because a process that knows only an earlier revision may still add one. */
const floorLagMs = 60_000;

/** Implements `Queue.clearFinished`. */
export async function clearFinished(context: QueueContext, options: ClearFinishedOptions): Promise<number> {
  const what = `${context.layout.title}: clearFinished`;
  checkOptions(options, ['olderThanMs', 'signal'], what);
  const { olderThanMs = 0 } = options;
  checkDuration(olderThanMs, `${what}: olderThanMs`);
  const call = { what, olderThanMs, signal: checkSignal(options, what) };
  context.client.closing.throwIfAborted();
  const clearing = new FinishedClearing(context, call);
  const run = (): Promise<number> => clearing.run((count) => reportCount(options, count));
  return abortableWrites(call, () => clearing.hasWritten, run);
}

interface ClearCall extends AbortOptions {
  readonly what: string;
  readonly olderThanMs: number;
}

class FinishedClearing {
  hasWritten = false;
  readonly #context: QueueContext;
  readonly #call: ClearCall;
  readonly #bulk: BulkScan;
  readonly #startedAt: number;
  /** The ids on which held and dead jobs depend. Their outcomes may be the only proof that they completed. */
  readonly #dependencies = new Set<string>();

  constructor(context: QueueContext, call: ClearCall) {
    this.#context = context;
    this.#call = call;
    this.#bulk = new BulkScan(context.client.store, call.what);
    this.#startedAt = context.client.runtime.wallNow();
  }

  async run(onCount: (count: number) => void): Promise<number> {
    const { client, layout } = this.#context;
    const { signal } = this.#call;
    const flows = await this.#bulk.read(async () => {
      const { header, count } = await client.store.get(prefix(layout.flows), { countOnly: true, signal });
      return { ...header, count };
    });
    const done = new Cancellation();
    const watching = this.#watchHeld(done.signal).catch(() => {});
    let count = 0;
    try {
      for await (const page of this.#pages(slicesById(layout.held)))
        for (const kv of page) this.#spare(recordIn(kv));
      for await (const page of this.#pages(slicesById(layout.dead)))
        for (const kv of page) this.#spare(deadIn(kv)?.record);
      const outcomes = [layout.results, layout.cancelled].flatMap((start) => slicesById(start));
      for await (const page of this.#pages(outcomes)) {
        const unneeded = page.filter(({ key }) => !this.#dependencies.has(idIn(toText(key))));
        count += await this.#remove(unneeded.filter((kv) => this.#isCleared(kv)));
        onCount(count);
      }
      if (flows.count > 0) await this.#clearKept();
    } finally {
      done.abort(undefined);
      await watching;
    }
    for (const list of await RecentList.read(client.store, layout, { signal }))
      await this.#clearRecords(list);
    return count;
  }

  /**
   * Also spares the dependencies of jobs that become held during the call, as when a flow is repeated.
   *
   * The watch can miss a dependent that is enqueued at the moment of a deletion, which is then dead-lettered, as when
   * an outcome expires. A comparison in each deletion would prevent that, but would make etcd load all held jobs.
   */
  async #watchHeld(signal: AbortSignal): Promise<void> {
    const { client, layout } = this.#context;
    const options = { startRevision: this.#bulk.start + 1n, exclude: ['delete'] as const, signal };
    for await (const notice of client.store.watch(prefix(layout.held), options))
      if (notice.kind === 'events') for (const { kv } of notice.events) this.#spare(recordIn(kv));
  }

  #spare(record: JobRecord | undefined): void {
    for (const id of ifReadable(() => record?.after?.map((each) => each.id)) ?? [])
      this.#dependencies.add(id);
  }

  /** Deletes the copies of results that no unfinished or dead job needs. */
  async #clearKept(): Promise<void> {
    const dependencies = this.#dependencies;
    const needs = await readNeeds(this.#context, { dependencies }, this.#call.signal);
    const isNeeded = (id: string): boolean => needs.ids.has(id) || dependencies.has(id);
    for await (const page of this.#pages([prefix(this.#context.layout.kept)]))
      await this.#remove(page.filter((kv) => !isNeeded(idIn(toText(kv.key))) && this.#isCleared(kv)));
    await this.#remove(needs.obsolete.filter(({ modRevision }) => modRevision <= this.#bulk.start));
  }

  /** Also moves the floor past the deleted records, which no trim would do if clearing keeps the list short. */
  async #clearRecords(list: RecentList): Promise<void> {
    let floor: string | undefined;
    for await (const page of this.#pages([list.from()])) {
      await this.#remove(page.filter((kv) => this.#isCleared(kv)));
      for (const kv of page)
        floor = this.#isCleared(kv) && this.#ageOf(kv) >= floorLagMs ? (floor ?? list.nameOf(kv)) : undefined;
    }
    if (floor !== undefined) await list.skipDeleted(floor, this.#call.signal).catch(() => {}); // fails over quota
  }

  #isCleared(kv: KeyValue): boolean {
    const { olderThanMs } = this.#call;
    return kv.modRevision <= this.#bulk.start && (olderThanMs === 0 || this.#ageOf(kv) >= olderThanMs);
  }

  /** A key that another application wrote has no age. */
  #ageOf(kv: KeyValue): number {
    const { at }: { readonly at?: unknown } = decode(kv) ?? {};
    return isTime(at) ? this.#startedAt - at : -Infinity;
  }

  async *#pages(slices: readonly KeyRange[]): AsyncGenerator<readonly KeyValue[]> {
    const options = { pageSize: jobsPerTransaction, signal: this.#call.signal };
    for (const keys of slices)
      for await (const page of this.#bulk.pages(keys, options)) {
        this.#context.client.closing.throwIfAborted();
        yield page;
      }
  }

  /** Deletes the keys that are unchanged. @returns their number */
  async #remove(kvs: readonly KeyValue[]): Promise<number> {
    const { store } = this.#context.client;
    const { signal } = this.#call;
    let count = 0;
    for (let left = kvs; left.length > 0;) {
      const batch = left;
      const removed = await store.txnLimit.adapt(() => this.#removeLeading(batch));
      this.hasWritten ||= removed > 0;
      count += removed;
      left = batch.slice(removed);
      if (removed > 0) continue;
      const reads = batch.map(({ key }) => get(key, { keysOnly: true }));
      const current = await readInBatches(store, reads, signal);
      left = batch.filter(({ modRevision }, i) => current[i]?.kvs[0]?.modRevision === modRevision);
    }
    return count;
  }

  /** Deletes as many keys as one commit can, or none if one has changed. etcd loads each value that it compares. */
  async #removeLeading(kvs: readonly KeyValue[]): Promise<number> {
    const { client } = this.#context;
    const { what, signal } = this.#call;
    const sized = kvs.map((kv) => ({ ...kv, id: toText(kv.key), bytes: kv.value.length }));
    const [some = []] = splitForTransactions(sized.slice(0, client.store.txnLimit.scale(jobsPerTransaction)));
    const removal = {
      if: some.map(({ key, modRevision }) => compare.modRevision(key, '=', modRevision)),
      then: some.map(({ key }) => remove(key)),
    };
    const commit = (wait: Wait): Promise<boolean> => removeAllExactlyOnce(client, removal, wait.signal);
    return (await withStoreTimeout(client, what, commit, signal)) ? some.length : 0;
  }
}
