import { toText } from '../../base/bytes.js';
import { get, type GetOp } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { versionId } from '../../store/read/version-cache.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { slicesById } from '../model/id-slices.js';
import type { JobState } from '../model/state.js';
import { type DatedKey, maxScannedKeys, newestFirst, newestKeys } from './job-keys.js';
import { checkJob, type FoundJob, type JobFilter, recordAt } from './job-search.js';
import { listStoredJobs, readValues } from './jobs.js';
import { itemAt, type JobValues } from './listing.js';
import { openReader } from './open-reader.js';
import { layoutOf } from './queue-id.js';
import type { QueueSample } from './sample/queue-sample.js';
import { stored } from './sample/stored.js';
import type { StoredJob } from './stored-job.js';

export const jobsPerPage = 20;
/** A page ends once its values have this many bytes. */
const maxPageBytes = 1_000_000;
/** etcd does not report the size of a value without sending it, so only a few jobs are read at a time. */
const jobsPerRead = 3;
/** Matches the cursor of a list that is ordered by time: a mod revision and a key. */
const timeCursor = /^(\d{1,19}) (.+)$/s;

export interface JobPageRequest extends JobFilter {
  readonly queue: QueueSample;
  /** `all` and `recent` list only the jobs in `found`. */
  readonly state: JobState | 'dead' | 'completed' | 'all' | 'recent';
  readonly after?: string | undefined;
  /** Lists dead letters by time, where that is possible. */
  readonly order?: 'newest' | undefined;
  /** Lists only the dead letters of this `ErrorGroup`. */
  readonly errorGroup?: string | undefined;
  /** The matches of a `JobSearch` to list, and the cursor that follows them. */
  readonly found?: Found | undefined;
}

interface Found {
  readonly keys: readonly string[];
  readonly next?: string | undefined;
}

export interface JobRows {
  readonly rows: readonly (StoredJob | FoundJob)[];
  /** The number of jobs before a later page of a list that is ordered by time. See `countListed` for the others. */
  readonly offset?: number;
  readonly next?: string;
}

/** Reads one page of the jobs of a queue repeatedly. A refresh transfers only the values that have changed. */
export class JobPageReader {
  readonly #store: Store;
  /** The stored values of the last page that was read, by key version. */
  #values = new Map<string, KeyValue>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** @throws the same errors as `Queue.jobs`; RangeError for an `after` of another list */
  async read(request: JobPageRequest): Promise<JobRows> {
    const { queue, state, after, errorGroup, group, found } = request;
    const layout = layoutOf(queue);
    if (found) return this.#matches(layout, request, found);
    if (state === 'all' || state === 'recent') return { rows: [] }; // only a search has these states
    if (state === 'completed' && group === undefined)
      return this.#page(layout, await this.#newestOutcomes(layout, queue), after);
    if (listsDeadLettersByTime(request)) {
      const { [stored]: keys, summaries } = queue.deadLetters;
      const listed =
        errorGroup === undefined
          ? keys
          : summaries.filter(({ pattern }) => pattern === errorGroup).map((each) => each[stored]);
      return this.#page(layout, listed, after);
    }
    const options = { state, group, after, limit: jobsPerPage };
    const { jobs: rows, next } = await listStoredJobs(this.#store, layout, options, (_, reads) =>
      this.#readValues(reads),
    );
    return { rows, ...(next !== undefined && { next }) };
  }

  /** Omits the jobs that have moved, or no longer match, since the search found them. */
  async #matches(layout: QueueLayout, request: JobPageRequest, found: Found): Promise<JobRows> {
    const isRecord = (key: string): boolean => key.startsWith(layout.recent);
    const jobs = await openReader(this.#store, layout).relist(found.keys.filter((key) => !isRecord(key)));
    const items = [...jobs.filter((job) => job !== undefined), ...found.keys.filter(isRecord).map(recordAt)];
    const values = await this.#readValues(items.map(({ reads }) => reads));
    const rows = items
      .slice(0, values.length)
      .flatMap((item, i) => checkJob(item, values[i] ?? [], request).job ?? []);
    const next = values.length < items.length ? items[values.length - 1]?.key : found.next;
    return { rows, ...(next !== undefined && { next }) };
  }

  /** The scan may not cover all outcomes, so the jobs that were seen finishing are looked up as well. */
  async #newestOutcomes(layout: QueueLayout, queue: QueueSample): Promise<readonly DatedKey[]> {
    const store = this.#store;
    const scanned = await newestKeys(store, layout.results);
    const unscanned = new Set(queue[stored].finished.map((id) => layout.results + id));
    for (const { key } of scanned) unscanned.delete(key);
    const found = await readInBatches(
      store,
      [...unscanned].map((key) => get(key, { keysOnly: true })),
    );
    const recent = found
      .flatMap(({ kvs }) => kvs)
      .map(({ key, modRevision }) => ({ key: toText(key), modRevision }));
    return [...recent, ...scanned].sort(newestFirst);
  }

  /** @param keys newest first. Keys that have been deleted since are skipped */
  async #page(layout: QueueLayout, keys: readonly DatedKey[], after: string | undefined): Promise<JobRows> {
    const cursor = after === undefined ? undefined : parseCursor(after);
    const rest = cursor ? keys.filter((key) => newestFirst(key, cursor) > 0) : keys;
    const items = rest.slice(0, jobsPerPage).map(({ key }) => itemAt(layout, key, 0n));
    const values = await this.#readValues(items.map(({ reads }) => reads));
    const last = values.length < rest.length ? rest[values.length - 1] : undefined;
    return {
      rows: values.flatMap((each, i) => items[i]?.decode(each) ?? []),
      ...(cursor && { offset: keys.length - rest.length }),
      ...(last && { next: `${last.modRevision} ${last.key}` }),
    };
  }

  /** Reads the values that are not cached, and stops at the page's size limit. */
  async #readValues(jobs: readonly (readonly GetOp[])[]): Promise<readonly JobValues[]> {
    const store = this.#store;
    const keysOnly = jobs.map((reads) => reads.map((op) => ({ ...op, keysOnly: true })));
    const keys = await readValues(store, keysOnly);
    const revision = jobs[0]?.[0]?.revision ?? 0n;
    const values = new Map<string, KeyValue>();
    const page: JobValues[] = [];
    let bytes = 0;
    while (page.length < keys.length && bytes < maxPageBytes) {
      const batch = keys.slice(page.length, page.length + jobsPerRead);
      const wanted = batch.flat().filter((kv) => kv !== undefined);
      const known = wanted.map((kv) => this.#values.get(versionId(kv)));
      const reads = wanted.filter((_, i) => !known[i]).map(({ key }) => get(key, { revision }));
      const [fetched = []] = reads.length > 0 ? await readValues(store, [reads]) : [];
      for (const kv of [...known, ...fetched].filter((each) => each !== undefined)) {
        values.set(versionId(kv), kv);
        bytes += kv.value.length;
      }
      page.push(...batch.map((job) => job.map((kv) => kv && values.get(versionId(kv)))));
    }
    this.#values = values;
    return page;
  }
}

/**
 * The list by id reaches all jobs, so it replaces the list by time if there are too many to order, or if they
 * have not been ordered yet.
 */
export function listsDeadLettersByTime({
  queue,
  state,
  after,
  order,
  errorGroup,
  group,
}: JobPageRequest): boolean {
  if (state !== 'dead' || group !== undefined) return false;
  if (errorGroup !== undefined) return true;
  if (order !== 'newest') return false;
  // A later page keeps the order of its cursor.
  if (after !== undefined) return timeCursor.test(after);
  return queue.jobs.dead <= maxScannedKeys && queue.deadLetters[stored].length > 0;
}

function parseCursor(after: string): DatedKey {
  const [, revision, key] = timeCursor.exec(after) ?? [];
  if (revision === undefined || key === undefined)
    throw new RangeError('after must be the `next` value of a previous page of the same list');
  return { key, modRevision: BigInt(revision) };
}

/**
 * Counts the retained outcomes of a queue, and the jobs before a later page of a list that is not ordered by time.
 * Of a group's jobs, only the `grouped` ones can be counted without a scan of all groups.
 *
 * @throws the same errors as `JobPageReader.read`
 */
export async function countListed(
  store: Store,
  request: JobPageRequest,
): Promise<{ readonly completedCount: number; readonly offset?: number }> {
  const { queue, state, after, group, found } = request;
  const layout = layoutOf(queue);
  const isByKey =
    state !== 'all' &&
    state !== 'recent' &&
    state !== 'completed' &&
    !found &&
    !listsDeadLettersByTime(request);
  const hasOffset = after !== undefined && isByKey && (group === undefined || state === 'grouped');
  const scope = hasOffset && { states: [state], group, after, what: `${layout.title}: jobs` };
  const [offset, results] = await Promise.all([
    scope ? openReader(store, layout).countBefore(scope) : undefined,
    readInBatches(
      store,
      slicesById(layout.results).map((slice) => get(slice, { countOnly: true })),
    ),
  ]);
  return {
    completedCount: results.reduce((sum, { count }) => sum + count, 0),
    ...(offset !== undefined && { offset }),
  };
}
