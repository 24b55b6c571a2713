import { isoTime } from '../../../base/runtime.js';
import { allJobs, JobSearch, type JobSearchOptions } from '../../../queue/read/index.js';
import type { Store } from '../../../store/store.js';
import { maxDutyCycle } from '../cache/cache.js';
import type { JobScope, ResourceId, SearchProgress } from '../views.js';
import type { InTurn } from './id-search.js';
import type { PageReader } from './page-cache.js';

/** How long one read continues the scan. An open page reads about once per second. */
const sliceMs = 800;
/** A finished search is repeated after at least this long, which limits an open page to a few requests per second. */
const minRestMs = 1_800;
/** Records remain in an empty queue, so the rate at which an open page reads them again is limited. */
const recordBytesPerMs = 20;
const maxRecordRestMs = 300_000;
/** A search that was not read for this long starts over, because the jobs behind it may have changed. */
const maxIdleMs = 300_000;

export type SearchRequest = ResourceId & JobSearchOptions;

/** Has only the keys of the matches. The job list reads them again, so it never shows a job that is gone. */
export interface SearchResult {
  readonly keys: readonly string[];
  readonly next?: string | undefined;
  readonly progress: SearchProgress;
}

export const notStarted: SearchResult = {
  keys: [],
  progress: { searched: 0, searchedRecent: 0, undecided: 0, omitted: 0, found: 0 },
};

export function searchScope(
  scope: Exclude<JobScope, 'completed'>,
): Pick<JobSearchOptions, 'states' | 'recent'> {
  if (scope === 'all') return allJobs;
  return scope === 'recent' ? { ...allJobs, states: [] } : { states: [scope] };
}

/** Continues a search with each read, so the scan stops when its last viewer leaves. */
export function searchReader(store: Store, inTurn: InTurn): PageReader<SearchRequest, SearchResult> {
  const { runtime } = store;
  let scan: { readonly search: JobSearch; readonly keys: string[]; tookMs: number } | undefined;
  /** The result of the last finished scan, which stays visible while the scan is repeated. */
  let finished: SearchResult | undefined;
  /** The latest revision that was known when the last scan started. */
  let scannedRevision = 0n;
  let repeatAt = -Infinity;
  let readAt = -Infinity;

  async function read({ namespace, name, ...options }: SearchRequest): Promise<SearchResult> {
    const startedAt = runtime.now();
    if (startedAt - readAt > maxIdleMs) {
      scan = undefined;
      finished = undefined;
    }
    readAt = startedAt;
    const { revision } = store.context.highWater.latest;
    if (finished && !scan && (startedAt < repeatAt || revision === scannedRevision)) return finished;
    if (!scan) scannedRevision = revision;
    scan ??= { search: new JobSearch(store, { namespace, name }, options), keys: [], tookMs: 0 };
    const { search, keys } = scan;
    while (!search.isDone && runtime.now() - startedAt < sliceMs)
      keys.push(...(await inTurn((signal) => search.nextPage(signal))).keys());
    scan.tookMs += Math.min(runtime.now() - startedAt, 2 * sliceMs); // an outage must not delay the next scan
    const { searched, searchedRecent, undecided, omitted, found } = search;
    const progress = { searched, searchedRecent, undecided, omitted, found };
    if (!search.isDone) return finished ?? { keys: [...keys], progress };
    const restMs = minRestMs + Math.min(search.recordBytes / recordBytesPerMs, maxRecordRestMs);
    repeatAt = runtime.now() + Math.max(restMs, scan.tookMs / maxDutyCycle);
    scan = undefined;
    const next = search.isAtEnd ? undefined : search.cursor;
    finished = { keys, next, progress: { ...progress, finishedAt: isoTime(runtime.wallNow()) } };
    return finished;
  }
  return { isSelfPaced: true, read };
}
