import type { Runtime } from '../../../base/runtime.js';
import { JobFinder, type RecordSearch } from '../../../queue/read/index.js';
import type { Store } from '../../../store/store.js';
import type { JobLink, ResourceId } from '../views.js';
import type { PageReader } from './page-cache.js';

/** How long one read searches records. The rest of its page waits that long. */
const sliceMs = 300;
/** Twice the usual interval, because a refresh also checks each queue for new records. */
const freshMs = 1_900;

/** Runs a step of a scan when no other scan has a request in flight. */
export type InTurn = <T>(step: (signal: AbortSignal) => Promise<T>) => Promise<T>;

export interface IdSearchRequest {
  readonly queues: readonly ResourceId[];
  readonly id: string;
}

export interface IdSearchResult {
  readonly jobs: readonly JobLink[];
  /** The number of queues whose search is complete. */
  readonly searched: number;
}

/** Looks up one id in many queues. Each read continues the search, so it stops when its last viewer leaves. */
export function idSearchReader(store: Store, inTurn: InTurn): PageReader<IdSearchRequest, IdSearchResult> {
  const { runtime } = store;
  const finder = new JobFinder<ResourceId>(store);
  let found: Awaited<ReturnType<typeof finder.read>> = [];
  let refreshAt = -Infinity;
  const isSearching = (): boolean => found.some(({ search }) => !search.isDone);
  return {
    freshMs,
    get isSelfPaced() {
      return isSearching();
    },
    async read({ queues, id }) {
      if (!isSearching() || runtime.now() >= refreshAt) {
        found = await finder.read(queues, id);
        refreshAt = runtime.now() + freshMs;
      }
      const searches = found.map(({ search }) => search);
      await continueSearches(runtime, searches, inTurn);
      return {
        jobs: found.flatMap(({ queue, state, search }): JobLink[] => {
          if (state !== 'unknown') return [{ queue, id, state }];
          return search.record ? [{ queue, id, state: 'ended' }] : [];
        }),
        searched: searches.filter(({ isDone }) => isDone).length,
      };
    },
  };
}

/** Advances the searches, in order, for one slice of time. */
export async function continueSearches(
  runtime: Runtime,
  searches: readonly RecordSearch[],
  inTurn: InTurn,
): Promise<void> {
  const endsAt = runtime.now() + sliceMs;
  for (const search of searches)
    while (!search.isDone && runtime.now() < endsAt) await inTurn((signal) => search.advance(signal));
}
