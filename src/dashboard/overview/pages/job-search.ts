import { isoTime } from '../../../base/runtime.js';
import { QueueLayout } from '../../../queue/model/keys.js';
import { JobSearch, type JobSearchOptions } from '../../../queue/read/job-search.js';
import type { Store } from '../../../store/store.js';
import { maxDutyCycle } from '../cache/cache.js';
import type { ResourceId, SearchProgress } from '../views.js';
import type { PageReader } from './page-cache.js';

/** How long one read continues the scan. An open page reads about once per second. */
const sliceMs = 800;

export interface SearchRequest extends JobSearchOptions {
  readonly queue: ResourceId;
}

/** Has only the keys of the matches. The job list reads them again, so it never shows a job that is gone. */
export interface SearchResult {
  readonly keys: readonly string[];
  readonly next?: string | undefined;
  readonly progress: SearchProgress;
}

/** Runs the pages of all searches sequentially, so that more viewers do not put more load on etcd. */
export type SearchTurns = (search: JobSearch) => ReturnType<JobSearch['nextPage']>;

export function searchTurns(closing: AbortSignal): SearchTurns {
  let previous = Promise.resolve();
  return (search) => {
    const page = previous.then(() => search.nextPage(closing));
    previous = Promise.allSettled([page]).then(() => {});
    return page;
  };
}

/** Continues a search with each read, so the scan stops when its last viewer leaves. */
export class JobSearchReader implements PageReader<SearchRequest, SearchResult> {
  readonly isSelfPaced = true;
  readonly #store: Store;
  readonly #nextPage: SearchTurns;
  #scan: { readonly search: JobSearch; readonly keys: string[]; tookMs: number } | undefined;
  /** The result of the last finished scan, which stays visible while the scan is repeated. */
  #finished: SearchResult | undefined;
  #repeatAt = -Infinity;

  constructor(store: Store, turns: SearchTurns) {
    this.#store = store;
    this.#nextPage = turns;
  }

  async read({ queue, ...options }: SearchRequest): Promise<SearchResult> {
    const { runtime } = this.#store;
    const startedAt = runtime.now();
    if (this.#finished && startedAt < this.#repeatAt) return this.#finished;
    const layout = new QueueLayout(queue.namespace, queue.name);
    const scan = (this.#scan ??= {
      search: new JobSearch(this.#store, layout, options),
      keys: [],
      tookMs: 0,
    });
    const { search, keys } = scan;
    while (!search.isDone && runtime.now() - startedAt < sliceMs)
      keys.push(...(await this.#nextPage(search)).keys());
    scan.tookMs += Math.min(runtime.now() - startedAt, 2 * sliceMs); // an outage must not delay the next scan
    const progress = { searched: search.searched, undecided: search.undecided };
    if (!search.isDone) return this.#finished ?? { keys: [...keys], progress };
    this.#scan = undefined;
    this.#repeatAt = runtime.now() + Math.max(sliceMs, scan.tookMs / maxDutyCycle);
    const next = search.isAtEnd ? undefined : search.cursor;
    return (this.#finished = {
      keys,
      next,
      progress: { ...progress, finishedAt: isoTime(runtime.wallNow()) },
    });
  }
}
