import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { encodeName } from '../../base/keys.js';
import { serializable } from '../../base/serializable.js';
import { get, type KeyRange, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readSliced, scanSlices } from '../../store/read/read-sliced.js';
import { readTogether } from '../../store/read/read-together.js';
import type { ScanPage } from '../../store/read/scan.js';
import type { QueueContext } from '../model/context.js';
import { slicesByDueTime } from '../model/due-slices.js';
import { slicesById } from '../model/id-slices.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueState } from '../model/queue-state.js';
import { freshRecord } from '../model/records.js';
import { letterIn } from '../read/dead-letter.js';
import { runningJobOf } from '../read/job-info.js';
import { byKey, validJobs } from './bodies.js';
import { listKeysOf } from './keys.js';
import { type Entry, locationOf } from './locate.js';
import { countOf } from './stretch.js';
import { listIn, workerIn } from './values.js';

type Counts = Pick<QueueState, 'ready' | 'delayed' | 'grouped' | 'dead'>;

/** See `Queue.inspect`. Costs a read of the runs, and then one of their bodies' keys and one in which etcd counts. */
export async function inspect(
  context: QueueContext,
  group: string | undefined,
  signal?: AbortSignal,
): Promise<QueueState> {
  const { client, layout } = context;
  const keys = listKeysOf(layout);
  const reads = [get(prefix(keys.assigned)), get(prefix(keys.workers))] as const;
  client.closing.throwIfAborted();
  const { revision, results } = await readTogether(client.store, reads, { signal });
  const [{ kvs: assigned }, { kvs: registered }] = results;
  const scope = { group, revision, signal };
  const counted = group === undefined ? [layout.jobs, keys.delayed, keys.grouped, layout.dead] : [];
  const sliced = [keys.progress, ...counted].map((start) => ({
    read: get(prefix(start), { countOnly: start !== keys.progress }),
    slices: slicesOf(context, start),
  }));
  const runs = assigned.filter(({ key }) => keys.assignmentIn(toText(key)).isRun);
  const workers = registered.filter((kv) => {
    const start = keys.assignedTo(toText(kv.key).slice(keys.workers.length));
    const own = runs.filter(({ key }) => toText(key).startsWith(start));
    return (workerIn(kv)?.capacity ?? 0) > countOf(own.flatMap((run) => listIn(run)?.stretches ?? []));
  }).length;
  try {
    const [entries, rest] = await Promise.all([
      validEntries(context, group === undefined ? runs : assigned, scope),
      readSliced(client.store, sliced, { revision, signal }),
    ]);
    const [, bodies = 0, delayed = 0, grouped = 0, dead = 0] = rest.map(({ count }) => count);
    const kvs = byKey([...results, ...rest]);
    const running = entries.flatMap((entry) => {
      const record = { ...freshRecord, failures: entry.stretch.attemptsMade ?? 0 };
      const location = locationOf(keys, entry, { kvs, record });
      return location.state === 'running' ? [runningJobOf(location)] : [];
    });
    const counts: Counts =
      group === undefined
        ? { ready: Math.max(0, bodies - delayed - grouped - running.length), delayed, grouped, dead }
        : { ready: entries.length - running.length, ...(await countGroup(context, scope)) };
    return serializable({ revision, isPaused: false, ...counts, held: 0, workers, running });
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) throw error;
    return inspect(context, group, signal);
  }
}

/** Divides a prefix that grows with the jobs, because etcd applies no write while it visits one range. */
function slicesOf({ client, layout }: QueueContext, start: string): readonly KeyRange[] {
  const { delayed, grouped } = listKeysOf(layout);
  const now = client.runtime.wallNow();
  if (start === delayed) return slicesByDueTime(start, now, now);
  return start.startsWith(grouped) ? [prefix(start)] : slicesById(start);
}

interface Scope {
  readonly group: string | undefined;
  readonly revision: bigint;
  readonly signal: AbortSignal | undefined;
}

/** Returns the jobs of some offers or runs, except those that the list has outlived. */
function validEntries(
  context: QueueContext,
  lists: readonly KeyValue[],
  scope: Scope,
): Promise<readonly Entry[]> {
  const { group } = scope;
  const stretches = lists.flatMap((kv) => {
    const content = listIn(kv) ?? { stretches: [] };
    const all = content.stretches.map((stretch) => ({ kv, content, stretch }));
    return all.filter(({ stretch }) => group === undefined || stretch.group === group);
  });
  return validJobs(context, stretches, scope);
}

/** Reads the lists of one group, and the delayed and dead jobs of all groups. */
async function countGroup(
  context: QueueContext,
  { group = '', ...options }: Scope,
): Promise<Omit<Counts, 'ready'>> {
  const { client, layout } = context;
  const keys = listKeysOf(layout);
  const counts = { delayed: 0, grouped: 0, dead: 0 };
  const scan = (start: string, pageSize: number): AsyncIterable<ScanPage> => {
    const slices = slicesOf(context, start).map((each) => ({ keys: each, isLikelyEmpty: true }));
    return scanSlices(client.store, slices, { ...options, pageSize });
  };
  for (const start of [`${keys.grouped}${encodeName(group)}/`, keys.delayed])
    for await (const { kvs } of scan(start, 500))
      for (const stretch of kvs.flatMap((kv) => ifReadable(() => listIn(kv))?.stretches ?? []))
        if (stretch.group === group) counts[stretch.dueAt === undefined ? 'grouped' : 'delayed']++;
  for await (const { kvs } of scan(layout.dead, 100))
    counts.dead += kvs.filter((kv) => letterIn(kv).group === group).length;
  return counts;
}
