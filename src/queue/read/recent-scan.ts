import { toText } from '../../base/bytes.js';
import { raceSignal } from '../../base/wait.js';
import { sharedLength } from '../../store/model/key-text.js';
import { get, type KeyRange } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { positionIn, type ScanPage, scanPage, type ScanPosition } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { idIn } from '../model/lane.js';
import { RecentList } from '../model/recent-list.js';
import type { FinishedState } from '../model/state.js';

/** Before 3.7, etcd loads the values of a page even if it returns only the keys, and a record can have 65 kB. */
const keysPerRead = 500;

/** What the key of a record shows. */
export interface RecentKey {
  readonly key: string;
  /** Orders the records of all outcomes, and is the cursor that follows this record. */
  readonly name: string;
  readonly id: string;
}

export interface RecentScanOptions {
  /** @default all outcomes */
  readonly states?: readonly FinishedState[] | undefined;
  /** The `name` of the record after which the scan starts. */
  readonly after?: string | undefined;
}

/** The scan of one outcome. */
interface Part {
  readonly range: KeyRange;
  /** The keys that were read, but not returned yet. */
  keys: RecentKey[];
  next: ScanPosition | undefined;
}

/**
 * Lists the keys of a queue's recent jobs, newest first. etcd visits each about seven times in the longest lists. Each
 * read has its own revision, so the scan can miss a job that finishes after its start.
 */
export class RecentScan {
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #options: RecentScanOptions;
  #parts: readonly Part[] | undefined;

  constructor(store: Store, layout: QueueLayout, options: RecentScanOptions = {}) {
    this.#store = store;
    this.#layout = layout;
    this.#options = options;
  }

  /**
   * Returns up to 500 keys per outcome, or none at the end. A call that fails or is aborted can be repeated.
   *
   * @throws the same errors as `Store.get`
   */
  async nextPage(signal?: AbortSignal): Promise<readonly RecentKey[]> {
    signal?.throwIfAborted();
    this.#parts ??= await raceSignal(this.#start(signal), signal);
    const parts = this.#parts;
    const paging = { pageSize: keysPerRead, keysOnly: true, signal };
    for (const part of parts)
      while (part.keys.length === 0 && part.next) {
        const page = await raceSignal(scanPage(this.#store, part.range, part.next, paging), signal);
        Object.assign(part, progressOf(this.#layout, page));
      }
    // Beyond the last key that was read of one outcome, its next page may have newer records than the others.
    const [last] = parts.flatMap(({ keys, next }) => (next && keys.at(-1)?.name) ?? []).sort();
    return parts
      .flatMap(({ keys }) => keys.splice(0, keys.findLastIndex(({ name }) => !last || name <= last) + 1))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  async #start(signal: AbortSignal | undefined): Promise<readonly Part[]> {
    const { states, after } = this.#options;
    const lists = await RecentList.read(this.#store, this.#layout, { states, signal });
    const ranges = lists.map((list) => list.from(after && `${after}\0`));
    const reads = ranges.map((range) => get(range, { limit: keysPerRead, keysOnly: true }));
    const { results } = await readTogether(this.#store, reads, { signal });
    return ranges.map((range, i) => {
      const result = results[i];
      const page = { kvs: result?.kvs ?? [], next: result && positionIn(range, result) };
      return { range, ...progressOf(this.#layout, page) };
    });
  }
}

export function recentKeyOf(layout: QueueLayout, key: string): RecentKey {
  return { key, name: key.slice(key.indexOf('/', layout.recent.length) + 1), id: idIn(key) };
}

function progressOf(
  layout: QueueLayout,
  { kvs, next }: Omit<ScanPage, 'revision'>,
): Pick<Part, 'keys' | 'next'> {
  const keys = kvs.map((kv) => recentKeyOf(layout, toText(kv.key)));
  const first = kvs[0];
  const last = kvs.at(-1);
  if (!next || !first || !last || kvs.length < keysPerRead) return { keys, next };
  // All names start alike. `scanPage` would spend a read of the whole rest on each character that they share.
  return { keys, next: { ...next, depth: sharedLength(first.key, last.key) + 1 } };
}
