import { chunks, without } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { stringifyDeep } from '../../base/json.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { get } from '../../store/model/operations.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import type { Store } from '../../store/store.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueLayout } from '../model/keys.js';
import { type FinishedState, finishedStates } from '../model/state.js';
import { type Excerpt, findText } from './find-text.js';
import { jobsPerRead, type ListableState, type ListedJob } from './jobs.js';
import type { JobValues, Listing, ListItem } from './listing.js';
import { openReader } from './open-reader.js';
import { type RecentKey, recentKeyOf, RecentScan } from './recent-scan.js';
import { type RecentJob, recentJobIn } from './recent.js';
import { layoutOf, type QueueId } from './queue-id.js';
import type { StoredJob } from './stored-job.js';

/** An unfinished job or a dead letter. */
export type SearchedJob = Extract<ListedJob, { readonly value: unknown }>;

/** The first part of a job that contains the text. */
export interface TextMatch extends Excerpt {
  readonly field: 'id' | 'value' | 'result' | 'error';
}

/** A job or the record of a recent job. It has a `match` if the filter has a text. */
export type FoundJob = (SearchedJob | (RecentJob & { readonly isRecent: true })) & {
  readonly match?: TextMatch;
  /** See `Versioned`. A search omits it. */
  readonly version?: string;
};

export interface JobFilter {
  readonly group?: string | undefined;
  /** The exact job type. */
  readonly type?: string | undefined;
  /** Text in the id, an error, or the JSON of the value or the result. See `findText`. */
  readonly search?: string | undefined;
  /** Returns how many characters of the value's JSON may be searched. @default all */
  readonly maxLength?: (job: SearchedJob) => number;
}

export interface JobSearchOptions extends JobFilter {
  readonly states: readonly Exclude<ListableState, 'completed' | 'cancelled'>[];
  /** The outcomes whose recent jobs are searched after `states`, newest first. @default none */
  readonly recent?: readonly FinishedState[] | undefined;
  /** The `cursor` of an earlier search of the same states, or the key of one of its matches. */
  readonly after?: string | undefined;
  /** The number of matches at which the search stops. */
  readonly limit: number;
}

/** What a search covers unless the user picks a state. */
export const allJobs: Pick<JobSearchOptions, 'states' | 'recent'> = {
  states: ['waiting', 'running', 'dead'],
  recent: finishedStates,
};

/** A job is `omitted` if its record lacks a part that may match, and `undecided` if that part was not searched. */
type Verdict = 'match' | 'mismatch' | 'omitted' | 'undecided' | 'other-group';

export type SearchItem = ListItem<FoundJob | StoredJob>;

/** The jobs or records at which a search continues. There is one more than the page has, unless they are the last. */
interface Page extends Pick<Listing, 'rest'> {
  readonly items: readonly SearchItem[];
}

/** A page is sized to have this many bytes, and ends with the response that reaches them. */
const pageBytes = 1_000_000;
const maxPageSize = 100;
/** A record has at most 65 kB, and takes up to two operations. */
const recordsPerRead = 50;
const maxRestMs = 1_000;

/**
 * Scans the jobs of a queue for those that match a filter, and keeps nothing but its position. Each page is read
 * at its own revision, so a job that moves during the scan can be missed or found twice.
 */
export class JobSearch {
  /** The number of jobs that were checked. Jobs of other groups do not count. */
  searched = 0;
  /** The same for the records of recent jobs. */
  searchedRecent = 0;
  /** The size of the records that were read, including those of other groups. */
  recordBytes = 0;
  /** The number of records that may match after all, because they lack their job's value or result. */
  omitted = 0;
  /** The number of jobs and records that may match after all, because they exceed `maxLength` or are unreadable. */
  undecided = 0;
  found = 0;
  cursor: string | undefined;
  isAtEnd = false;
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #options: JobSearchOptions;
  readonly #pacer: ReadPacer;
  readonly #records: RecentScan;
  /** The records that were listed, but not checked yet. */
  readonly #unchecked: RecentKey[] = [];
  #isAtRecords: boolean;
  #pageSize = 4;

  constructor(store: Store, queue: QueueId, options: JobSearchOptions) {
    const layout = layoutOf(queue);
    this.#store = store;
    this.#layout = layout;
    this.#options = options;
    this.#pacer = new ReadPacer(store);
    const { after, recent = [] } = options;
    const isRecord = recent.some((state) => after?.startsWith(layout.recentOf(state)));
    const name = isRecord && after ? recentKeyOf(layout, after).name : undefined;
    this.#records = new RecentScan(store, layout, { states: recent, after: name });
    this.#isAtRecords = isRecord || (options.states.length === 0 && after === undefined);
    this.cursor = after;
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
  async nextPage(signal: AbortSignal): Promise<ReadonlyMap<string, FoundJob>> {
    signal.throwIfAborted();
    const { runtime } = this.#store;
    const startedAt = runtime.now();
    const { items, rest, values } = await raceSignal(this.#read(signal), signal);
    await sleep(runtime, Math.min(runtime.now() - startedAt, maxRestMs), { signal });
    const matches = new Map<string, FoundJob>();
    for (const [index, item] of items.entries()) {
      const stored = values[index];
      if (!stored || this.isDone) return matches;
      const job = this.#isAtRecords ? this.#checkRecord(item, stored) : this.#checkJob(item, stored);
      if (job) matches.set(item.key, without(job, 'version') as FoundJob);
      this.cursor = item.cursor();
    }
    this.cursor = rest ?? this.cursor;
    if (rest !== undefined) return matches;
    this.isAtEnd = this.#isAtRecords || !this.#options.recent?.length;
    this.#isAtRecords = true;
    return matches;
  }

  #checkJob(item: SearchItem, stored: JobValues): FoundJob | undefined {
    const { job, verdict } = checkJob(item, stored, this.#options);
    if (verdict !== 'other-group') this.searched++;
    this.#count(verdict);
    return job;
  }

  #checkRecord(item: SearchItem, [record, letter]: JobValues): FoundJob | undefined {
    this.#unchecked.shift();
    if (!record) return undefined; // it was trimmed or cleared after it was listed
    this.recordBytes += record.key.length + record.value.length;
    const { job, verdict } = checkJob(item, [record], this.#options);
    if (verdict !== 'other-group') this.searchedRecent++;
    // One transaction writes a dead letter and its record. The search has checked the letter, which has more.
    if (letter?.createRevision === record.createRevision) return undefined;
    this.#count(verdict);
    return job;
  }

  #count(verdict: Verdict): void {
    if (verdict === 'match') this.found++;
    if (verdict === 'omitted') this.omitted++;
    if (verdict === 'undecided') this.undecided++;
  }

  /** Reads more keys than values, unless it reaches the last job or the last record. */
  async #read(signal: AbortSignal): Promise<Page & { readonly values: readonly JobValues[] }> {
    const size = this.#pageSize;
    try {
      const listing = await (this.#isAtRecords
        ? this.#listRecords(size + 1, signal)
        : this.#listJobs(size + 1));
      const reads = listing.items.slice(0, size).map((item) => item.reads);
      const values: JobValues[] = [];
      let bytes = 1;
      for (const some of chunks(reads, this.#isAtRecords ? recordsPerRead : jobsPerRead)) {
        const read = (await this.#pacer.readAll(some, { signal })).map(({ kvs }) => kvs);
        values.push(...read);
        for (const kv of read.flat()) bytes += kv?.value.length ?? 0;
        if (bytes >= pageBytes) break;
      }
      if (values.length > 0)
        this.#pageSize = Math.min(Math.ceil((values.length * pageBytes) / bytes), 4 * size, maxPageSize);
      return { ...listing, values };
    } catch (error) {
      if (!isConclaveError(error, 'COMPACTED')) throw error;
      return this.#read(signal);
    }
  }

  #listJobs(limit: number): Promise<Page> {
    const { states, group } = this.#options;
    const scope = {
      states,
      group,
      isSearch: true,
      after: this.cursor,
      what: `${this.#layout.title}: search`,
    };
    return openReader(this.#store, this.#layout).list(scope, limit);
  }

  async #listRecords(limit: number, signal: AbortSignal): Promise<Page> {
    const layout = this.#layout;
    while (this.#unchecked.length < limit) {
      const keys = await this.#records.nextPage(signal);
      if (keys.length === 0) break;
      this.#unchecked.push(...keys);
    }
    const withLetter = ({ key }: RecentKey): ListItem<FoundJob> => {
      const item = recordAt(key);
      if (!this.#options.states.includes('dead') || !key.startsWith(layout.recentOf('dead'))) return item;
      const letter = get(layout.dead + key.slice(key.lastIndexOf('/') + 1), { keysOnly: true });
      return { ...item, reads: [...item.reads, letter] };
    };
    return { items: this.#unchecked.slice(0, limit).map(withLetter) };
  }
}

/** Returns the record of a recent job as an item of a listing. */
export function recordAt(key: string): ListItem<FoundJob> {
  const decode = ([kv]: JobValues): FoundJob | undefined => {
    const record = kv && recentJobIn(kv);
    return record && { ...record, isRecent: true };
  };
  return { key, cursor: () => key, reads: [get(key)], decode };
}

/** Applies a filter to the responses to the reads of a job or a record. Only a match has a `job`. */
export function checkJob(
  item: SearchItem,
  stored: JobValues,
  { group, type, search, maxLength }: JobFilter,
): { readonly verdict: Verdict; readonly job?: FoundJob } {
  const job = ifReadable(() => item.decode(stored));
  if (!job || !isSearchable(job)) return { verdict: 'undecided' };
  if (group !== undefined && job.group !== group) return { verdict: 'other-group' };
  const record = 'isRecent' in job ? job : undefined;
  if (type !== undefined && typeIn(job.value) !== type)
    return { verdict: record?.isValueOmitted ? 'omitted' : 'mismatch' };
  if (search === undefined) return { verdict: 'match', job };
  const json = jsonOf(job.value);
  const value = 'isRecent' in job ? json : json.slice(0, maxLength?.(job));
  const fields: readonly (readonly [TextMatch['field'], string])[] = [
    ['value', value],
    ['id', job.id],
    ['result', jsonOf(record?.result)],
    ...errorsOf(job).map((error) => ['error', error] as const),
  ];
  for (const [field, text] of fields) {
    const excerpt = text !== '' && findText(text, search);
    if (excerpt) return { verdict: 'match', job: { ...job, match: { field, ...excerpt } } };
  }
  if (record?.isValueOmitted ?? record?.isResultOmitted ?? record?.isResultIncomplete)
    return { verdict: 'omitted' };
  return { verdict: value.length < json.length ? 'undecided' : 'mismatch' };
}

function isSearchable(job: FoundJob | StoredJob): job is FoundJob {
  return 'value' in job || 'isRecent' in job;
}

function jsonOf(value: unknown): string {
  return value === undefined ? '' : stringifyDeep(value);
}

/** Returns the messages, codes and causes, newest first. The line numbers of a stack would match most numbers. */
function errorsOf(job: FoundJob): readonly string[] {
  const attempts = 'errors' in job ? job.errors.toReversed() : [];
  const errors = attempts.flatMap((attempt) => [attempt, ...(attempt.causes ?? [])]);
  const texts = [
    job.error ?? ('reason' in job ? job.reason : undefined),
    ...errors.flatMap(({ error, code }) => [error, code]),
  ];
  return [...new Set(texts)].filter((text) => typeof text === 'string');
}

/** Returns a job's type. Declarations are not stored, so any `type` field that is a short string counts. */
export function typeIn(value: unknown): string | undefined {
  const type = typeof value === 'object' && value !== null && 'type' in value && value.type;
  return typeof type === 'string' && type !== '' && type.length <= 200 ? type : undefined;
}
