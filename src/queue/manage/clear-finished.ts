import type { AbortableCall, AbortOptions } from '../../base/abort-options.js';
import { toText } from '../../base/bytes.js';
import { Cancellation } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { checkDuration } from '../../base/numbers.js';
import { isTime } from '../../base/runtime.js';
import { checkOptions, checkSignal } from '../../base/wait.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { QueueContext } from '../model/context.js';
import { readNeeds } from '../model/flow-needs.js';
import { slicesById } from '../model/id-slices.js';
import { ifReadable } from '../model/if-readable.js';
import { idIn } from '../model/lane.js';
import { RecentList } from '../model/recent-list.js';
import { deadIn, decode, type JobRecord, recordIn } from '../model/records.js';
import { BulkScan } from './bulk-scan.js';
import { BulkWriter } from './bulk-writer.js';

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
  const writer = new BulkWriter(context.client, call, options);
  return writer.run(() => new FinishedClearing(context, call, writer).run());
}

interface ClearCall extends AbortableCall {
  readonly olderThanMs: number;
}

class FinishedClearing {
  readonly #context: QueueContext;
  readonly #call: ClearCall;
  readonly #scan: BulkScan;
  readonly #writer: BulkWriter;
  readonly #startedAt: number;
  /** The ids on which held and dead jobs depend. Their outcomes may be the only proof that they completed. */
  readonly #dependencies = new Set<string>();
  readonly #done = new Cancellation();
  /** The watch that keeps `#dependencies` current. Undefined before it starts, and after a compaction has ended it. */
  #watching: Promise<void> | undefined;

  constructor(context: QueueContext, call: ClearCall, writer: BulkWriter) {
    this.#context = context;
    this.#call = call;
    this.#scan = new BulkScan(context.client, call, writer.control);
    this.#writer = writer;
    this.#startedAt = context.client.runtime.wallNow();
  }

  async run(): Promise<void> {
    const { client, layout } = this.#context;
    const { signal } = this.#call;
    const flows = await this.#scan.read(async () => {
      const { header, count } = await client.store.get(prefix(layout.flows), { countOnly: true, signal });
      return { ...header, count };
    });
    try {
      await this.#findDependencies();
      const outcomes = [layout.results, layout.cancelled].flatMap((start) => slicesById(start));
      for await (const page of this.#scan.values(outcomes))
        await this.#writer.remove(await this.#unneeded(page), { countAs: 'jobs' });
      if (flows.count > 0) await this.#clearKept();
    } finally {
      this.#done.abort(undefined);
      await this.#watching;
    }
    for (const list of await RecentList.read(client.store, layout, { signal }))
      await this.#clearRecords(list);
  }

  async #findDependencies(): Promise<void> {
    const { layout } = this.#context;
    this.#watching = this.#watchHeld().catch((error: unknown) => {
      if (isConclaveError(error, 'COMPACTED')) this.#watching = undefined;
    });
    for await (const page of this.#scan.values(slicesById(layout.held)))
      for (const kv of page) this.#spare(recordIn(kv));
    for await (const page of this.#scan.values(slicesById(layout.dead)))
      for (const kv of page) this.#spare(deadIn(kv)?.record);
  }

  /**
   * Also spares the dependencies of jobs that become held during the call, as when a flow is repeated.
   *
   * The watch can miss a dependent that is enqueued at the moment of a deletion, which is then dead-lettered, as when
   * an outcome expires. A comparison in each deletion would prevent that, but would make etcd load all held jobs.
   */
  async #watchHeld(): Promise<void> {
    const { client, layout } = this.#context;
    const { signal } = this.#done;
    const options = { startRevision: this.#scan.revision + 1n, exclude: ['delete'] as const, signal };
    for await (const notice of client.store.watch(prefix(layout.held), options))
      if (notice.kind === 'events') for (const { kv } of notice.events) this.#spare(recordIn(kv));
  }

  #spare(record: JobRecord | undefined): void {
    for (const id of ifReadable(() => record?.after?.map((each) => each.id)) ?? [])
      this.#dependencies.add(id);
  }

  async #unneeded(page: readonly KeyValue[]): Promise<readonly KeyValue[]> {
    while (!this.#watching) await this.#findDependencies();
    return page.filter((kv) => !this.#dependencies.has(idIn(toText(kv.key))) && this.#isCleared(kv));
  }

  /** Deletes the copies of results that no unfinished or dead job needs. */
  async #clearKept(): Promise<void> {
    const needs = await readNeeds(this.#context, { dependencies: this.#dependencies }, this.#call.signal);
    for await (const page of this.#scan.values([prefix(this.#context.layout.kept)]))
      await this.#writer.remove(
        await this.#unneeded(page.filter(({ key }) => !needs.ids.has(idIn(toText(key))))),
      );
    await this.#writer.remove(needs.obsolete.filter(({ modRevision }) => modRevision <= this.#scan.start));
  }

  /** Also moves the floor past the deleted records, which no trim would do if clearing keeps the list short. */
  async #clearRecords(list: RecentList): Promise<void> {
    let floor: string | undefined;
    for await (const page of this.#scan.values([list.from()])) {
      await this.#writer.remove(
        page.filter((kv) => this.#isCleared(kv)),
        { countAs: 'records' },
      );
      for (const kv of page)
        floor = this.#isCleared(kv) && this.#ageOf(kv) >= floorLagMs ? (floor ?? list.nameOf(kv)) : undefined;
    }
    if (floor !== undefined) await list.skipDeleted(floor, this.#call.signal).catch(() => {}); // fails over quota
  }

  #isCleared(kv: KeyValue): boolean {
    const { olderThanMs } = this.#call;
    return kv.modRevision <= this.#scan.start && (olderThanMs === 0 || this.#ageOf(kv) >= olderThanMs);
  }

  /** A key that another application wrote has no age. */
  #ageOf(kv: KeyValue): number {
    const { at }: { readonly at?: unknown } = decode(kv) ?? {};
    return isTime(at) ? this.#startedAt - at : -Infinity;
  }
}
