import { QueueLayout } from '../../../queue/model/keys.js';
import { knownStateIn, knownStateReads } from '../../../queue/model/locate.js';
import { get } from '../../../store/model/operations.js';
import { readInBatches } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { resourceOf } from '../resource-id.js';
import type { JobLink } from '../views.js';

/** Looks up the states of jobs, without transferring their values. @throws TypeError, RangeError for an invalid id */
export async function readJobLinks(
  store: Store,
  jobs: readonly Omit<JobLink, 'state'>[],
): Promise<JobLink[]> {
  const reads = jobs.map(({ queue, id }) => {
    const layout = new QueueLayout(queue.namespace, queue.name);
    const outcomes = [layout.result(id), layout.cancelledOf(id), layout.keptOf(id)].map((key) =>
      get(key, { keysOnly: true }),
    );
    return [...knownStateReads(layout, id), ...outcomes];
  });
  const responses = await readInBatches(store, reads.flat());
  return jobs.map(({ queue, id }, i) => {
    const results = responses.splice(0, reads[i]?.length ?? 0);
    const state = results.some(({ kvs }) => kvs.length > 0) ? knownStateIn(results) : 'unknown';
    return { queue: resourceOf(queue), id, state };
  });
}
