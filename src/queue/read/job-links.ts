import { toText } from '../../base/bytes.js';
import { get, type GetOp } from '../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { finishedReads, type KnownJobState } from '../model/locate.js';
import { openReader } from './open-reader.js';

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
  const states = await linkStatesIn(
    store,
    layout,
    reads.map(({ length }) => responses.splice(0, length)),
  );
  return ids.map((id, i) => ({ id, state: states[i] ?? 'unknown' }));
}

/** Returns the reads of the keys that a job has in any state. They transfer no values. */
export function linkReads(layout: QueueLayout, id: string): readonly GetOp[] {
  const reads = [...finishedReads(layout, id), ...layout.bodiesOf(id).map((key) => get(key))];
  return reads.map((read) => ({ ...read, keysOnly: true }));
}

/** @param results the responses to `linkReads` */
export function bodyKeyIn(layout: QueueLayout, results: readonly GetResult[]): KeyValue | undefined {
  return kvsOf(results).find(({ key }) => toText(key).startsWith(layout.jobs));
}

/** Costs a read if one of the jobs is unfinished. @param jobs the responses to `linkReads` of each job */
export async function linkStatesIn(
  store: Store,
  layout: QueueLayout,
  jobs: readonly (readonly GetResult[])[],
): Promise<readonly JobLink['state'][]> {
  const bodies = jobs.map((results) => bodyKeyIn(layout, results));
  const unfinished = bodies.filter((body) => body !== undefined);
  const assignments = await openReader(store, layout).assignmentsOf(unfinished);
  return jobs.map((results, i) => {
    const [held, dead, ...others] = results.map(({ kvs }) => kvs.length > 0);
    const body = bodies[i];
    if (body) return assignments[unfinished.indexOf(body)]?.isRunning ? 'running' : 'waiting';
    if (held) return 'waiting';
    if (dead) return 'dead';
    return others.includes(true) ? 'ended' : 'unknown';
  });
}
