import { get, type GetOp } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { type KnownJobState, knownStateIn, knownStateReads } from '../model/locate.js';

/** A job, and what the keys alone say about its state. */
export interface JobLink {
  readonly id: string;
  readonly state: KnownJobState | 'unknown';
}

/** Looks up the states of jobs, without transferring their values. @throws TypeError, RangeError for an invalid id */
export async function readJobLinks(
  store: Store,
  layout: QueueLayout,
  ids: readonly string[],
): Promise<JobLink[]> {
  const reads = ids.map((id) => linkReads(layout, id));
  const responses = await readInBatches(store, reads.flat());
  return ids.map((id, i) => ({ id, state: linkStateIn(responses.splice(0, reads[i]?.length ?? 0)) }));
}

export function linkReads(layout: QueueLayout, id: string): readonly GetOp[] {
  const outcomes = [layout.result(id), layout.cancelledOf(id), layout.keptOf(id)];
  return [...knownStateReads(layout, id), ...outcomes.map((key) => get(key, { keysOnly: true }))];
}

/** @param results the responses to `linkReads` */
export function linkStateIn(results: readonly GetResult[]): JobLink['state'] {
  return results.some(({ kvs }) => kvs.length > 0) ? knownStateIn(results) : 'unknown';
}
