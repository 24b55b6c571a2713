import { toText } from '../../../base/bytes.js';
import { exactDurationText } from '../../../base/format.js';
import type { Conclave } from '../../../client/conclave.js';
import { QueueLayout } from '../../../queue/model/keys.js';
import { outcomeAt } from '../../../queue/model/location.js';
import { letterIn } from '../../../queue/read/dead-letter.js';
import { checkJob } from '../../../queue/read/job-search.js';
import { type JobValues, type ListedJob, listJobs, readsOf, readValues } from '../../../queue/read/jobs.js';
import type { Schedule } from '../../../queue/schedule/schedule.js';
import { get, type GetOp } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { readInBatches } from '../../../store/read/read-together.js';
import { countKeys, type DatedKey, maxScannedKeys, newestFirst, newestKeys } from '../queues/job-keys.js';
import type { PolledQueue } from '../queues/queue-state.js';
import { versionId } from '../queues/version-cache.js';
import type { JobScope, JobView, Page, QueueRequest, ScheduleView } from '../views.js';
import type { SearchResult } from './job-search.js';
import {
  deadLetterView,
  jobView,
  outcomeView,
  timeField,
  unlessNewerVersion,
  visibleLength,
} from './job-views.js';
import type { PageReader } from './page-cache.js';

export const jobsPerPage = 20;
/** A page ends once its values have this many bytes. */
const maxPageBytes = 1_000_000;
/** etcd does not report the size of a value without sending it, so only a few jobs are read at a time. */
const jobsPerRead = 3;
/** Matches the cursor of a list that is ordered by time: a mod revision and a key. */
const timeCursor = /^(\d{1,19}) (.+)$/s;

export interface JobListRequest extends QueueRequest {
  readonly queue: PolledQueue;
  readonly state: JobScope;
  /** The jobs to list, if the request is a search. */
  readonly found: SearchResult | undefined;
}

type Jobs = Omit<Page<JobView>, 'count'>;

/** The part of a queue's page that is read on demand. A field is undefined if a newer version wrote its data. */
export interface JobListData {
  readonly schedules: readonly ScheduleView[] | undefined;
  readonly jobs: Jobs | undefined;
  readonly completedCount: number;
  /** Set if `jobs` lists dead letters by time. */
  readonly order?: 'newest';
}

/** Reads one page of the jobs of a queue. A refresh transfers only the values that have changed. */
export class JobListReader implements PageReader<JobListRequest, JobListData> {
  readonly #conclave: Conclave;
  /** The stored values of the last page that was read, by key version. */
  #values = new Map<string, KeyValue>();

  constructor(conclave: Conclave) {
    this.#conclave = conclave;
  }

  /** @throws the same errors as `Queue.jobs`; RangeError for an `after` of another list */
  async read(request: JobListRequest): Promise<JobListData> {
    const { namespace, name } = request.queue;
    const layout = new QueueLayout(namespace, name);
    await using client = this.#conclave.inNamespace(namespace);
    const [schedules, jobs, completedCount] = await Promise.all([
      client.queue(name).schedules().catch(unlessNewerVersion),
      this.#jobs(layout, request).catch(unlessNewerVersion),
      countKeys(client.store, layout.results),
    ]);
    return {
      schedules: schedules?.map(scheduleView),
      jobs,
      completedCount,
      ...(!request.found && listsDeadLettersByTime(request) && { order: 'newest' }),
    };
  }

  async #jobs(layout: QueueLayout, request: JobListRequest): Promise<Jobs> {
    const { queue, state, after, errorGroup, group, found } = request;
    if (found) return this.#matches(layout, request, found);
    if (state === 'all') return { rows: [] }; // only a search has this state
    if (state === 'completed' && group === undefined)
      return this.#page(await this.#newestOutcomes(layout, queue), after, (kv) => outcomeView(outcomeAt(kv)));
    if (listsDeadLettersByTime(request)) {
      const { keys, summaries } = queue.deadLetters;
      const listed =
        errorGroup === undefined ? keys : summaries.filter(({ pattern }) => pattern === errorGroup);
      return this.#page(listed, after, (kv) => deadLetterView(letterIn(kv)));
    }
    const options = { state, group, after, limit: jobsPerPage };
    let values: readonly JobValues[] = [];
    const { jobs, next } = await listJobs(this.#conclave.store, layout, options, async (_, reads) => {
      values = await this.#readValues(reads);
      return values;
    });
    // A listed outcome lacks the times that are stored with it.
    const rows =
      state === 'completed'
        ? values.flatMap(([kv]) => (kv ? outcomeView(outcomeAt(kv)) : []))
        : jobs.flatMap(rowsOf);
    return { rows, ...(next !== undefined && { next }) };
  }

  /** Omits the jobs that have moved, or no longer match, since the search found them. */
  async #matches(layout: QueueLayout, request: JobListRequest, found: SearchResult): Promise<Jobs> {
    const reads = found.keys.map((key) => readsOf(layout, key, 0n));
    const values = await this.#readValues(reads);
    const filter = { ...request, maxLength: visibleLength };
    const rows = values.flatMap((each) => checkJob(layout, each, filter).job ?? []).flatMap(rowsOf);
    const next = values.length < reads.length ? found.keys[values.length - 1] : found.next;
    return { rows, ...(next !== undefined && { next }) };
  }

  /** The scan may not cover all outcomes, so the jobs that were seen finishing are looked up as well. */
  async #newestOutcomes(
    layout: QueueLayout,
    { recentlyFinished }: PolledQueue,
  ): Promise<readonly DatedKey[]> {
    const { store } = this.#conclave;
    const scanned = await newestKeys(store, layout.results);
    const unscanned = new Set(
      recentlyFinished.map((body) => layout.results + toText(body).slice(layout.jobs.length)),
    );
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
  async #page(
    keys: readonly DatedKey[],
    after: string | undefined,
    rowOf: (kv: KeyValue) => JobView,
  ): Promise<Jobs> {
    const cursor = after === undefined ? undefined : parseCursor(after);
    const rest = cursor ? keys.filter((key) => newestFirst(key, cursor) > 0) : keys;
    const reads = rest.slice(0, jobsPerPage).map(({ key }) => [get(key)]);
    const values = await this.#readValues(reads);
    const last = values.length < rest.length ? rest[values.length - 1] : undefined;
    return {
      rows: values.flatMap(([kv]) => (kv ? rowOf(kv) : [])),
      ...(last && { next: `${last.modRevision} ${last.key}` }),
    };
  }

  /** Reads the values that are not cached, and stops at the page's size limit. */
  async #readValues(jobs: readonly (readonly GetOp[])[]): Promise<readonly JobValues[]> {
    const { store } = this.#conclave;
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
function listsDeadLettersByTime({ queue, state, after, order, errorGroup, group }: JobListRequest): boolean {
  if (state !== 'dead' || group !== undefined) return false;
  if (errorGroup !== undefined) return true;
  if (order !== 'newest') return false;
  // A later page keeps the order of its cursor.
  if (after !== undefined) return timeCursor.test(after);
  return queue.jobs.dead <= maxScannedKeys && queue.deadLetters.keys.length > 0;
}

function parseCursor(after: string): DatedKey {
  const [, revision, key] = timeCursor.exec(after) ?? [];
  if (revision === undefined || key === undefined)
    throw new RangeError('after must be the `next` value of a previous page of the same list');
  return { key, modRevision: BigInt(revision) };
}

function rowsOf(job: ListedJob): readonly JobView[] {
  if (job.state === 'completed' || job.state === 'cancelled') return [];
  return [job.state === 'dead' ? deadLetterView(job) : jobView(job)];
}

function scheduleView({ name, cron, timeZone, everyMs, next }: Schedule): ScheduleView {
  const timing =
    cron === undefined ? `every ${exactDurationText(everyMs ?? 0)}` : [cron, timeZone].join(', ');
  return { name, timing, ...timeField('next', next) };
}
