import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { serializable } from '../../base/serializable.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { readSliced, scanSlices } from '../../store/read/read-sliced.js';
import { readInBatches } from '../../store/read/read-together.js';
import type { QueueContext } from '../model/context.js';
import { slicesById } from '../model/id-slices.js';
import type { QueueLayout } from '../model/keys.js';
import { idIn } from '../model/lane.js';
import { runningAt } from '../model/location.js';
import type { QueueState, RunningJob } from '../model/queue-state.js';
import { readQueues } from './count-slicer.js';
import { countReads, countsIn } from './counts.js';
import { GroupReader } from './group-reader.js';
import { runningJobOf } from './job-info.js';
import { Slicer } from './slicer.js';

/**
 * Only a job that was canceled while running leaves a deleted marker. More slices would cost a queue with two
 * priorities another request.
 */
const markerSlices = 2;

/** See `Queue.inspect`. Costs a read of the floors, and usually one read in which etcd counts the waiting jobs. */
export async function inspectQueue(
  { client, layout }: QueueContext,
  slicer: Slicer = new Slicer(layout),
): Promise<QueueState> {
  client.closing.throwIfAborted();
  const reads = [get(prefix(layout.active)), get(layout.paused, { keysOnly: true }), ...countReads(layout)];
  const { revision, results } = await readQueues(client.store, [
    { slicer, reads: [...reads, ...markerReads(layout)] },
  ]);
  const [active, paused, ...counted] = results.flat();
  const markers = counted.splice(-markerSlices);
  const { jobs, workers } = countsIn(layout, counted);
  const running = runningIn(layout, active?.kvs ?? [], markers);
  return serializable({ revision, isPaused: paused?.count === 1, ...jobs, workers, running });
}

/** Like `inspectQueue`, for one group. It scans the delayed, held and dead jobs of all groups. */
export async function inspectGroup(
  context: QueueContext,
  group: string,
  signal?: AbortSignal,
): Promise<QueueState> {
  try {
    return await readGroup(context, group, signal);
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED')) throw error;
    return inspectGroup(context, group, signal);
  }
}

async function readGroup(
  { client, layout }: QueueContext,
  group: string,
  signal: AbortSignal | undefined,
): Promise<QueueState> {
  const { store, closing } = client;
  closing.throwIfAborted();
  const slicer = new Slicer(layout, layout.group(group));
  const landmarks = await slicer.readLandmarks(store, signal);
  const { revision } = landmarks;
  const lanes = layout.prefixesOf('grouped', group).map((start) => prefix(start));
  const counts = [layout.paused, layout.pauseOf(group), prefix(layout.waiting), ...lanes]
    .map((keys) => get(keys, { countOnly: true }))
    .concat(markerReads(layout))
    .map((read) => ({ read, slices: slicer.slicesOf(read.range, landmarks) }));
  const results = [...(await readSliced(store, counts, { revision, signal }))];
  const markers = results.splice(-markerSlices);
  const [paused, groupPaused, workers = 0, ...inLanes] = results.map(({ count }) => count);
  const grouped = inLanes.reduce((sum, count) => sum + count, 0);

  const reader = new GroupReader(store, layout, group);
  const countAt = async (start: string): Promise<number> => {
    let count = 0;
    const options = { pageSize: reader.pageSizeAt(start), revision, signal };
    for await (const { kvs } of scanSlices(store, slicer.listingOf(prefix(start), landmarks), options))
      count += (await reader.filter(kvs, revision)).length;
    return count;
  };
  const [holders, delayed, held, dead] = await Promise.all([
    reader.slotHolders(revision),
    countAt(layout.delayed),
    countAt(layout.held),
    countAt(layout.dead),
  ]);
  const reads = holders.running.map(({ key }) =>
    get(prefix(layout.relatedTo(toText(key)).claims), { revision }),
  );
  const claims = await readInBatches(store, reads, signal);
  const running = runningIn(layout, [...holders.running, ...claims.flatMap(({ kvs }) => kvs)], markers);
  const jobs = { ready: holders.ready.length, delayed, grouped, held, dead };
  return serializable({ revision, isPaused: paused === 1 || groupPaused === 1, ...jobs, workers, running });
}

/** Returns the reads of all cancel markers. */
function markerReads(layout: QueueLayout): readonly GetOp[] {
  return slicesById(layout.cancels, markerSlices).map((keys) => get(keys, { keysOnly: true }));
}

/** @param kvs the running jobs and their claims */
function runningIn(
  layout: QueueLayout,
  kvs: readonly KeyValue[],
  markers: readonly GetResult[],
): readonly RunningJob[] {
  const cancelled = new Set(markers.flatMap((slice) => slice.kvs).map(({ key }) => idIn(toText(key))));
  const keys = kvs.map((kv) => ({ kv, ...layout.parse(toText(kv.key)) }));
  const claims = new Map(keys.filter(({ role }) => role === 'claim').map(({ id, kv }) => [id, kv]));
  return keys
    .filter(({ role }) => role === 'running')
    .map(({ id = '', kv }) =>
      runningJobOf({ ...runningAt(kv, claims.get(id)), isCancelled: cancelled.has(id) }),
    );
}
