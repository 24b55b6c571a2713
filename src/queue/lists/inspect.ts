import { compareStrings } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { serializable } from '../../base/serializable.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readSliced, type SlicedRead } from '../../store/read/read-sliced.js';
import type { QueueContext } from '../model/context.js';
import { slicesById } from '../model/id-slices.js';
import type { QueueState } from '../model/queue-state.js';
import { freshRecord } from '../model/records.js';
import { CountSlicer } from '../read/count-slicer.js';
import { runningJobOf } from '../read/job-info.js';
import type { JobCount } from '../read/reader.js';
import { byKey } from './bodies.js';
import { listKeysOf } from './keys.js';
import { locationOf } from './locate.js';
import { cutsAround, headProbes, knownNames, readyNames } from './read/body-cuts.js';
import { bodyCount, countReads, countsIn } from './read/counts.js';
import { readLanes } from './read/in-order.js';
import { batchesOf, encodedIdOf } from './read/listing.js';
import { entriesOf, readSnapshot, type Snapshot } from './read/snapshot.js';

/** See `Queue.inspect`. Costs a read of the runs, and one or a few in which etcd counts. */
export async function inspect(
  context: QueueContext,
  group: string | undefined,
  signal?: AbortSignal,
): Promise<QueueState> {
  const { client, layout } = context;
  const { store } = client;
  const keys = listKeysOf(layout);
  client.closing.throwIfAborted();
  const [snapshot] = await readSnapshot({ store, keys, signal });
  const { generation } = store;
  const { revision } = snapshot.at;
  const inScope = snapshot.assigned.filter((part) =>
    group === undefined ? snapshot.isRun(part) : part.stretch.group === group,
  );
  const reports = { read: get(prefix(keys.progress)), slices: slicesById(keys.progress) };
  const pauses = [...new Set([layout.paused, layout.pauseOf(group)])].map((key) => {
    const read = get(key, { countOnly: true });
    return { read, slices: [read.range] };
  });
  const own = [reports, ...pauses];
  try {
    const [parts, all] = await Promise.all([
      snapshot.withoutStale(inScope),
      group === undefined ? readWithCounts(snapshot, own) : readSliced(store, own, snapshot.at),
    ]);
    const isPaused = all.slice(1, own.length).some(({ count }) => count > 0);
    const kvs = new Map([...snapshot.workers, ...byKey(all.slice(0, 1))]);
    const entries = parts.flatMap(entriesOf).sort((a, b) => compareStrings(encodedIdOf(a), encodedIdOf(b)));
    const running = entries.flatMap((entry) => {
      const record = { ...freshRecord, failures: entry.stretch.attemptsMade ?? 0 };
      const location = locationOf(keys, entry, { kvs, record });
      return location.state === 'running' ? [runningJobOf(location)] : [];
    });
    const counts =
      group === undefined
        ? countsIn(all.slice(own.length), { bodies: all.at(-1)?.count ?? 0, running: running.length })
        : { ready: entries.length - running.length, ...(await countGroup(snapshot, group)) };
    const workers = snapshot.countIdleWorkers();
    // After a restore, the same revision can have other keys.
    if (store.generation === generation)
      return serializable({ revision, isPaused, ...counts, workers, running });
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) throw error;
  }
  return inspect(context, group, signal);
}

/** @returns the results of `others`, `countReads` and `bodyCount` */
async function readWithCounts(
  snapshot: Snapshot,
  others: readonly SlicedRead[],
): Promise<readonly GetResult[]> {
  const { store, keys, at } = snapshot;
  const slicer = new CountSlicer(keys.layout, keys.delayed);
  const landmarks = { kvs: [], revision: at.revision, now: store.runtime.wallNow() };
  const sliced = (read: GetOp): SlicedRead => ({ read, slices: slicer.slicesOf(read.range, landmarks) });
  const first = [...others, ...countReads(keys).map(sliced)];
  if (snapshot.isSmall) return readSliced(store, [...first, sliced(bodyCount(keys))], at);
  const all = await readSliced(store, [...first, ...headProbes(snapshot)], at);
  const results = all.slice(0, first.length);
  const ready = await readyNames(snapshot, all.slice(first.length));
  slicer.names = [...knownNames(snapshot, results.slice(others.length)), ...ready].flatMap(cutsAround);
  return [...results, ...(await readSliced(store, [sliced(bodyCount(keys))], at))];
}

/** Scans the delayed, held and dead jobs of all groups. */
async function countGroup(snapshot: Snapshot, group: string): Promise<Omit<JobCount['jobs'], 'ready'>> {
  const { keys } = snapshot;
  const { count: listed, parts } = await readLanes(snapshot, snapshot.laneSlices(keys.listsOf(group)));
  // A retry that blocks its group has kept its position, so it is among the first jobs.
  const blockers = parts.filter(({ stretch }) => stretch.dueAt !== undefined).length;
  const countAt = async (section: string): Promise<number> => {
    const options = { states: ['delayed'], group, after: undefined, size: 500 } as const;
    let count = 0;
    for await (const { items } of batchesOf(snapshot, section, options)) count += items.length;
    return count;
  };
  const [delayed = 0, held = 0, dead = 0] = await Promise.all(
    [keys.delayed, keys.layout.held, keys.layout.dead].map(countAt),
  );
  return { delayed: delayed + blockers, grouped: listed - blockers, held, dead };
}
