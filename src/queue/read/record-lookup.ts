// Records are ordered by time, so finding an id takes a scan. The difficulty is to scan only once, and still to notice
// every later record, although a record can be inserted far behind the newest one.

import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { raceSignal } from '../../base/wait.js';
import { get, type GetOp, range } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { positionOf } from '../model/recent-list.js';
import { finishedStates } from '../model/state.js';
import { type RecentKey, recentKeyOf, RecentScan } from './recent-scan.js';
import { type RecentJob, recentJobIn } from './recent.js';

/** The number of new keys per outcome that a poll returns. Any more are scanned. */
const keysPerPoll = 500;
/** After a longer gap, the lookup starts over, because a poll would visit every record that was trimmed in it. */
const maxPollGapMs = 60_000;

/** The search for the newest record of one id. */
export interface RecordSearch {
  /** Until this is true, a missing `record` proves nothing. */
  readonly isDone: boolean;
  /** It is `unreadable` if a newer version wrote it. */
  readonly record: RecentJob | 'unreadable' | undefined;
  /** Reads one page of keys, or one record. @throws the same errors as `Store.get`, and can then be repeated */
  advance(signal?: AbortSignal): Promise<void>;
}

/** The reads that keep a lookup current. Send them together with the reads of the job's own keys, or after them. */
export interface RecordPoll {
  readonly reads: readonly GetOp[];
  /** Passes the results, and starts the search if necessary. Call `reset` instead if the job is unfinished. */
  apply(results: readonly GetResult[]): void;
}

/** Records that have yet to be checked: first the `keys`, and then those of the `scan` that precede `end`. */
interface Stretch {
  keys: readonly RecentKey[];
  scan?: RecentScan | undefined;
  readonly end?: string;
}

/**
 * Finds the newest record of an id, and keeps it current. If the job is not unfinished at some revision, any later run
 * starts after that revision, and so its record has a later position. A poll therefore reads only those positions.
 */
export class RecordLookup implements RecordSearch {
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #id: string;
  /** Newest first. */
  #unchecked: Stretch[] = [];
  #found: (RecentKey & { readonly record: RecentJob | 'unreadable' }) | undefined;
  /** What was known before the last poll was sent. */
  #polled: { readonly revision: bigint; readonly generation: number; readonly at: number } | undefined;

  constructor(store: Store, layout: QueueLayout, id: string) {
    this.#store = store;
    this.#layout = layout;
    this.#id = id;
  }

  get isDone(): boolean {
    return this.#unchecked.length === 0;
  }

  get record(): RecordSearch['record'] {
    return this.#found?.record;
  }

  /** Starts the search at the newest record. */
  start(): void {
    this.reset();
    this.#unchecked = [{ keys: [], scan: new RecentScan(this.#store, this.#layout) }];
  }

  /** Stops the search, and forgets its result. */
  reset(): void {
    this.#unchecked = [];
    this.#found = undefined;
    this.#polled = undefined;
  }

  async advance(signal?: AbortSignal): Promise<void> {
    const [stretch] = this.#unchecked;
    if (!stretch) return;
    const [key] = stretch.keys;
    if (key) {
      const record = await this.#read(key, signal);
      stretch.keys = stretch.keys.slice(1);
      if (record) {
        this.#found = { ...key, record };
        this.#unchecked = [];
        return;
      }
    } else if (stretch.scan) {
      const page = await stretch.scan.nextPage(signal);
      const last = page.at(-1);
      stretch.keys = this.#candidatesIn(page);
      if (!last || (stretch.end !== undefined && last.name > stretch.end)) stretch.scan = undefined;
    }
    if (stretch.keys.length === 0 && !stretch.scan) this.#unchecked.shift();
  }

  poll(): RecordPoll {
    const { context, generation, runtime } = this.#store;
    const before = this.#polled;
    const now = { revision: context.highWater.latest.revision, generation, at: runtime.now() };
    const isRecent = before?.generation === generation && now.at - before.at <= maxPollGapMs;
    const end = isRecent ? positionOf(before.revision, -1) : undefined;
    const reads = end === undefined ? [] : this.#pollReads(end);
    const apply = (results: readonly GetResult[]): void => {
      const isDeleted = results[finishedStates.length]?.kvs.length === 0;
      if (end === undefined || isDeleted) this.start();
      else this.#addNew(results, end);
      this.#polled = now;
    };
    return { reads, apply };
  }

  #pollReads(end: string): readonly GetOp[] {
    const lists = finishedStates.map((state) => this.#layout.recentOf(state));
    return [
      ...lists.map((list) => get(range(list, list + end), { limit: keysPerPoll, keysOnly: true })),
      ...(this.#found ? [get(this.#found.key, { keysOnly: true })] : []),
    ];
  }

  #addNew(results: readonly GetResult[], end: string): void {
    if (results.some(({ more }) => more)) {
      this.#unchecked.unshift({ keys: [], scan: new RecentScan(this.#store, this.#layout), end });
      return;
    }
    const added = results.flatMap(({ kvs }) => kvs).map(({ key }) => recentKeyOf(this.#layout, toText(key)));
    const keys = this.#candidatesIn(added).toSorted((a, b) => (a.name < b.name ? -1 : 1));
    if (keys.length > 0) this.#unchecked.unshift({ keys });
  }

  #candidatesIn(keys: readonly RecentKey[]): readonly RecentKey[] {
    return keys.filter(({ id, name }) => id === this.#id && (!this.#found || name < this.#found.name));
  }

  /** @returns undefined if the record was trimmed, or if another application wrote it */
  async #read({ key }: RecentKey, signal: AbortSignal | undefined): Promise<RecordSearch['record']> {
    const [kv] = (await raceSignal(this.#store.get(key, { signal }), signal)).kvs;
    try {
      return kv && recentJobIn(kv);
    } catch (error) {
      if (isConclaveError(error, 'CONFLICT')) return 'unreadable';
      throw error;
    }
  }
}

/**
 * Returns the record if it describes the same finish as what else is stored of a job, or a later one. Otherwise, a
 * process without `keepRecent` has finished the job since. A dead letter is never outdated.
 */
export function currentRecord(
  record: RecordSearch['record'],
  finished: { readonly state: string; readonly at: number | undefined } | undefined,
): { readonly record: RecentJob; readonly isAlone: boolean } | undefined {
  if (record === undefined || record === 'unreadable') return undefined;
  if (!finished) return { record, isAlone: true };
  const at = record.finishedAt.getTime();
  if (record.state === finished.state && at === finished.at) return { record, isAlone: false };
  return finished.state !== 'dead' && at > (finished.at ?? Infinity) ? { record, isAlone: true } : undefined;
}
