import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { perClient } from '../../core/context/per-client.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { readTogether } from '../../store/read/read-together.js';
import { type ScanPage, scanPage, type ScanPosition } from '../../store/read/scan.js';
import type { QueueContext } from '../model/context.js';
import { scheduleIn } from './schedule.js';

/** The number of schedules per read. */
export const pageSize = 500;
/** How long a snapshot outlives a call, for an application that awaits one call per tenant. */
const keepMs = 1_000;
/** A client that is paused or idle for longer can miss a restore without any failed request. */
const maxReadGapMs = 2 * keepMs;

const snapshots = perClient<ScheduleSnapshot>();

/**
 * The schedules of a queue, shared by the `scheduleAll` calls of one client, which use it sequentially. No key lists
 * the members of a set, so each call needs all schedules, and a set per tenant would download them once per tenant.
 */
export class ScheduleSnapshot {
  readonly #context: QueueContext;
  /** By key. The values are not decoded, because callers may mutate the values that they get. */
  readonly #stored = new Map<string, { readonly kv: KeyValue; readonly set: string | undefined }>();
  #members: Map<string | undefined, string[]> | undefined;
  /** `#stored` has every key that was last written at or before this revision, and still exists. */
  #base: { readonly revision: bigint; readonly history: string; readonly sentAt: number } | undefined;
  #startedReads = 0;
  /** The number of the read that `#stored` is the result of, or 0 if it may be outdated by a write of this client. */
  #currentRead = 0;

  private constructor(context: QueueContext) {
    this.#context = context;
  }

  /** Calls `work` synchronously with the snapshot of a queue. */
  static use<T>(context: QueueContext, work: (snapshot: ScheduleSnapshot) => Promise<T>): Promise<T> {
    const { client, layout } = context;
    const use = <R>(user: (snapshot: ScheduleSnapshot) => Promise<R>): Promise<R> =>
      snapshots(client).use(layout.schedules, () => new ScheduleSnapshot(context), user);
    const keep = (): void =>
      void use(() => sleep(client.runtime, keepMs, { signal: client.closing, background: true })).catch(
        () => {},
      );
    return use((snapshot) => work(snapshot).finally(keep));
  }

  /** The number that the next read will have. A call may only rely on reads that start after it. */
  get nextRead(): number {
    return this.#startedReads + 1;
  }

  get(key: string): KeyValue | undefined {
    return this.#stored.get(key)?.kv;
  }

  keysIn(set: string): readonly string[] {
    this.#members ??= Map.groupBy(this.#stored.keys(), (key) => this.#stored.get(key)?.set);
    return this.#members.get(set) ?? [];
  }

  /** Makes the next `refresh` read. */
  invalidate(): void {
    this.#currentRead = 0;
  }

  /** Ensures that the snapshot shows one revision, from the read numbered `oldestRead` or a later one. */
  async refresh(oldestRead: number, signal: AbortSignal, onPage: () => void): Promise<void> {
    if (this.#currentRead >= oldestRead) return;
    this.invalidate();
    const read = this.nextRead;
    this.#startedReads = read;
    let isComplete = await this.#readChanges(signal, onPage);
    while (!isComplete) isComplete = await this.#readAll(signal, onPage);
    this.#currentRead = read;
  }

  /** Updates only these schedules, which must fit in one request. */
  async reread(keys: readonly string[], signal: AbortSignal): Promise<void> {
    this.invalidate();
    const reads = keys.map((key) => get(key));
    const { results } = await readTogether(this.#context.client.store, reads, { signal });
    this.#add(results.flatMap(({ kvs }) => kvs));
    for (const [i, key] of keys.entries()) if (results[i]?.count === 0) this.#stored.delete(key);
    this.#members = undefined;
  }

  /** @returns false unless one read proves that the snapshot is complete. Only the count reveals a deletion. */
  async #readChanges(signal: AbortSignal, onPage: () => void): Promise<boolean> {
    if (!this.#base) return false;
    const { client, layout } = this.#context;
    const { revision, history, sentAt: previousSentAt } = this.#base;
    const sentAt = client.runtime.now();
    const changes = { minModRevision: revision + 1n, limit: pageSize, signal };
    const { header, kvs, count, more } = await new ReadPacer(client.store).readPage(
      prefix(layout.schedules),
      changes,
    );
    onPage();
    this.#add(kvs);
    const mayBeRestored = history !== this.#history || client.runtime.now() - previousSentAt > maxReadGapMs;
    if (more || count !== this.#stored.size || mayBeRestored) return false;
    this.#base = { revision: header.revision, history, sentAt };
    return true;
  }

  /** @returns false if a compaction or a restore removed the revision of the first page */
  async #readAll(signal: AbortSignal, onPage: () => void): Promise<boolean> {
    const { client, layout } = this.#context;
    const keys = prefix(layout.schedules);
    const paging = { pageSize, pacer: new ReadPacer(client.store), signal };
    const history = this.#history;
    this.#base = undefined;
    this.#members = undefined;
    this.#stored.clear();
    let revision = 0n;
    let sentAt = 0;
    try {
      for (let position: ScanPosition | undefined = { from: keys.key }; position;) {
        sentAt = client.runtime.now();
        const page: ScanPage = await scanPage(client.store, keys, position, { ...paging, revision });
        ({ revision, next: position } = page);
        onPage();
        this.#add(page.kvs);
      }
    } catch (error) {
      if (isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) return false;
      throw error;
    }
    this.#base = { revision, history, sentAt };
    return true;
  }

  /** Changes with every sign that etcd may have been restored, after which earlier revisions mean nothing. */
  get #history(): string {
    const { store } = this.#context.client;
    return `${store.generation} ${store.context.endpoints.totalFailures}`;
  }

  #add(kvs: readonly KeyValue[]): void {
    if (kvs.length > 0) this.#members = undefined;
    for (const kv of kvs) this.#stored.set(toText(kv.key), { kv, set: scheduleIn(kv)?.set });
  }
}
