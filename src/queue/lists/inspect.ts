import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { encodeName } from '../../base/keys.js';
import { serializable } from '../../base/serializable.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import type { QueueContext } from '../model/context.js';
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

/** See `Queue.inspect`. Costs one read in which etcd counts the keys, and one of the keys of the running jobs' bodies. */
export async function inspect(
  context: QueueContext,
  group: string | undefined,
  signal?: AbortSignal,
): Promise<QueueState> {
  const { client, layout } = context;
  const keys = listKeysOf(layout);
  const counted = group === undefined ? [layout.jobs, keys.delayed, keys.grouped, layout.dead] : [];
  const reads = [
    ...[keys.assigned, keys.workers, keys.progress].map((each) => get(prefix(each))),
    ...counted.map((each) => get(prefix(each), { countOnly: true })),
  ];
  client.closing.throwIfAborted();
  const { revision, results } = await readTogether(client.store, reads, { signal });
  const [assigned = [], registered = []] = results.map(({ kvs }) => kvs);
  const [bodies = 0, delayed = 0, grouped = 0, dead = 0] = results.slice(3).map(({ count }) => count);
  const runs = assigned.filter(({ key }) => keys.assignmentIn(toText(key)).isRun);
  const workers = registered.filter((kv) => {
    const start = keys.assignedTo(toText(kv.key).slice(keys.workers.length));
    const own = runs.filter(({ key }) => toText(key).startsWith(start));
    return (workerIn(kv)?.capacity ?? 0) > countOf(own.flatMap((run) => listIn(run)?.stretches ?? []));
  }).length;
  try {
    const kvs = byKey(results);
    const entries = await validEntries(context, group === undefined ? runs : assigned, {
      group,
      revision,
      signal,
    });
    const running = entries.flatMap((entry) => {
      const record = { ...freshRecord, failures: entry.stretch.attemptsMade ?? 0 };
      const location = locationOf(keys, entry, { kvs, record });
      return location.state === 'running' ? [runningJobOf(location)] : [];
    });
    const counts: Counts =
      group === undefined
        ? { ready: Math.max(0, bodies - delayed - grouped - running.length), delayed, grouped, dead }
        : {
            ready: entries.length - running.length,
            ...(await countGroup(context, { group, revision, signal })),
          };
    return serializable({ revision, isPaused: false, ...counts, held: 0, workers, running });
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED')) throw error;
    return inspect(context, group, signal);
  }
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
  { client, layout }: QueueContext,
  { group = '', ...options }: Scope,
): Promise<Omit<Counts, 'ready'>> {
  const keys = listKeysOf(layout);
  const counts = { delayed: 0, grouped: 0, dead: 0 };
  for (const start of [`${keys.grouped}${encodeName(group)}/`, keys.delayed])
    for await (const page of scan(client.store, prefix(start), { ...options, pageSize: 500 }))
      for (const stretch of page.flatMap((kv) => ifReadable(() => listIn(kv))?.stretches ?? []))
        if (stretch.group === group) counts[stretch.dueAt === undefined ? 'grouped' : 'delayed']++;
  for await (const page of scan(client.store, prefix(layout.dead), { ...options, pageSize: 100 }))
    counts.dead += page.filter((kv) => letterIn(kv).group === group).length;
  return counts;
}
