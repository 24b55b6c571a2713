import { get } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import type { BulkCounts } from '../model/bulk-control.js';
import { slicesById } from '../model/id-slices.js';
import { RecentList } from '../model/recent-list.js';
import { layoutOf, type QueueId } from './queue-id.js';

/** Counts the retained outcomes and the records of recent jobs at one revision. `clearFinished` deletes at most these. */
export async function countFinished(
  store: Store,
  queue: QueueId,
): Promise<BulkCounts & { readonly revision: bigint }> {
  const layout = layoutOf(queue);
  const records = (await RecentList.read(store, layout, {})).map((list) => list.from());
  const outcomes = [layout.results, layout.cancelled].flatMap((start) => slicesById(start));
  const reads = [...records, ...outcomes].map((keys) => get(keys, { countOnly: true }));
  const { revision, results } = await readTogether(store, reads);
  return {
    revision,
    jobs: total(results.slice(records.length)),
    records: total(results.slice(0, records.length)),
  };
}

function total(results: readonly GetResult[]): number {
  return results.reduce((sum, { count }) => sum + count, 0);
}
