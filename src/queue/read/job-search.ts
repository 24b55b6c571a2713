import { chunks } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { stringifyDeep } from '../../base/json.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import type { KeyRange } from '../../store/model/operations.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import type { Store } from '../../store/store.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueLayout } from '../model/keys.js';
import {
  jobIn,
  jobsPerRead,
  type JobValues,
  type ListableState,
  type ListedJob,
  rangesOf,
  readsOf,
} from './jobs.js';
import { type ListedKeys, listKeys, parseCursor } from './list-keys.js';
import { layoutOf, type QueueId } from './queue-id.js';

/** An unfinished job or a dead letter. Other jobs no longer have their value. */
export type SearchedJob = Extract<ListedJob, { readonly value: unknown }>;

export interface JobFilter {
  readonly group?: string | undefined;
  /** The exact job type. */
  readonly type?: string | undefined;
  /** Text in a string of the value, or in the value's JSON. Case and Unicode composition are ignored. */
  readonly search?: string | undefined;
  /** Returns how many characters of the JSON may be searched. @default all */
  readonly maxLength?: (job: SearchedJob) => number;
}

export interface JobSearchOptions extends JobFilter {
  readonly states: readonly Exclude<ListableState, 'completed' | 'cancelled'>[];
  /** The `cursor` of an earlier search of the same states, or the key of one of its matches. */
  readonly after?: string | undefined;
  /** The number of matches at which the search stops. */
  readonly limit: number;
}

/** A page is sized to have this many bytes, and ends with the response that reaches them. */
const pageBytes = 1_000_000;
const maxPageSize = 100;
const maxRestMs = 1_000;
/** Matches a string, which it captures, or whitespace. A JSON fragment can start in a key and end in a string. */
const stringOrSpace = /("(?!:\s)(?:\\.|[^"\\])*"?)|\s+/g;
// `normalize` is quadratic on a run of combining characters, so it gets short pieces. A piece keeps the marks, and
// the Hangul and Kirat Rai letters, that combine with its last character. No language needs more than 30.
const piece = /.{1,50}[\p{M}\u1160-\u11ff\u{16d67}\u{16d68}]{0,30}/gsu;

/**
 * Scans the jobs of a queue for those that match a filter, and keeps nothing but its position. Each page is read
 * at its own revision, so a job that moves during the scan can be missed or found twice.
 */
export class JobSearch {
  /** The number of jobs that were checked. Jobs of other groups do not count. */
  searched = 0;
  /** The number of jobs that may match after all, because they exceed `maxLength` or are unreadable. */
  undecided = 0;
  found = 0;
  cursor: string | undefined;
  isAtEnd = false;
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #options: JobSearchOptions;
  readonly #ranges: readonly KeyRange[];
  readonly #pacer: ReadPacer;
  #pageSize = 4;

  constructor(store: Store, queue: QueueId, options: JobSearchOptions) {
    const layout = layoutOf(queue);
    this.#store = store;
    this.#layout = layout;
    this.#options = options;
    this.#ranges = options.states.flatMap((state) => rangesOf(layout, state, options.group));
    this.#pacer = new ReadPacer(store);
    this.cursor = options.after;
  }

  get isDone(): boolean {
    return this.isAtEnd || this.found >= this.#options.limit;
  }

  /**
   * Returns the matches of the next page, by key. It rests for as long as the reads took, which leaves a busy etcd
   * to its other clients. A call that fails makes no progress, and can be repeated.
   *
   * @throws the same errors as `Queue.jobs`
   */
  async nextPage(signal: AbortSignal): Promise<ReadonlyMap<string, SearchedJob>> {
    signal.throwIfAborted();
    const { runtime } = this.#store;
    const startedAt = runtime.now();
    const { keys, cursorAfter, values } = await raceSignal(this.#read(signal), signal);
    await sleep(runtime, Math.min(runtime.now() - startedAt, maxRestMs), { signal });
    const matches = new Map<string, SearchedJob>();
    for (const [index, key] of keys.entries()) {
      const stored = values[index];
      if (!stored || this.isDone) return matches;
      const { job, verdict } = checkJob(this.#layout, stored, this.#options);
      if (job) matches.set(key, job);
      if (verdict === 'match') this.found++;
      if (verdict === 'undecided') this.undecided++;
      if (verdict !== 'other-group') this.searched++;
      this.cursor = cursorAfter(key);
    }
    this.isAtEnd = true;
    return matches;
  }

  /** Reads more keys than values, unless it reaches the last job. */
  async #read(signal: AbortSignal): Promise<ListedKeys & { readonly values: readonly JobValues[] }> {
    const layout = this.#layout;
    const size = this.#pageSize;
    const start = parseCursor(this.cursor, this.#ranges, `${layout.title}: search`);
    try {
      const listed = await listKeys(this.#store, layout, start, size + 1);
      const reads = listed.keys.slice(0, size).map((key) => readsOf(layout, key, listed.revision));
      const values: JobValues[] = [];
      let bytes = 1;
      for (const some of chunks(reads, jobsPerRead)) {
        const read = (await this.#pacer.readAll(some, { signal })).map(({ kvs }) => kvs);
        values.push(...read);
        for (const kv of read.flat()) bytes += kv?.value.length ?? 0;
        if (bytes >= pageBytes) break;
      }
      this.#pageSize = Math.min(Math.ceil((values.length * pageBytes) / bytes), 4 * size, maxPageSize);
      return { ...listed, values };
    } catch (error) {
      if (!isConclaveError(error, 'COMPACTED')) throw error;
      return this.#read(signal);
    }
  }
}

/** Applies a filter to the responses to `readsOf`. Only a match has a `job`. */
export function checkJob(
  layout: QueueLayout,
  stored: JobValues,
  { group, type, search, maxLength }: JobFilter,
): { readonly verdict: 'match' | 'mismatch' | 'undecided' | 'other-group'; readonly job?: SearchedJob } {
  const job = ifReadable(() => jobIn(layout, stored));
  if (!job || !('value' in job)) return { verdict: 'undecided' };
  if (group !== undefined && job.group !== group) return { verdict: 'other-group' };
  if (type !== undefined && typeIn(job.value) !== type) return { verdict: 'mismatch' };
  if (search === undefined) return { verdict: 'match', job };
  const json = job.value === undefined ? '' : stringifyDeep(job.value);
  const visible = json.slice(0, maxLength?.(job));
  if (hasText(visible, search)) return { verdict: 'match', job };
  return { verdict: visible.length < json.length ? 'undecided' : 'mismatch' };
}

/** Returns a job's type. Declarations are not stored, so any `type` field that is a short string counts. */
export function typeIn(value: unknown): string | undefined {
  const type = typeof value === 'object' && value !== null && 'type' in value && value.type;
  return typeof type === 'string' && type !== '' && type.length <= 200 ? type : undefined;
}

/** The text can be compact JSON, indented JSON, or part of a string, whose quotes and backslashes JSON escapes. */
function hasText(json: string, text: string): boolean {
  const compact = /":|^\s*[[{]/.test(text) ? text.replace(stringOrSpace, '$1') : text;
  const folded = foldCase(json);
  const forms = new Set([text, compact, JSON.stringify(text).slice(1, -1)]);
  // A run of more than 30 marks can fold differently in the text and in the JSON.
  return [...forms].some((form) => json.includes(form) || folded.includes(foldCase(form)));
}

/** Uses upper case, because the lower case of a Greek sigma depends on its position in the word. */
function foldCase(text: string): string {
  return text.replace(piece, (part) => part.normalize()).toUpperCase();
}
