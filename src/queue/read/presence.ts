import { decodeName } from '../../base/keys.js';
import { type KeyRange, prefix, range } from '../../store/model/operations.js';
import { readInBatches } from '../../store/read/read-together.js';
import { scanNames } from '../../store/read/skip-scan.js';
import type { Store } from '../../store/store.js';
import { openReader } from './open-reader.js';
import { layoutOf, type QueueId } from './queue-id.js';

/**
 * Checks whether a queue has, or has had, jobs or workers. Pauses and limits do not count, because a command with a
 * mistyped name may have stored them.
 */
export function isQueueInUse(store: Store, queue: QueueId): Promise<boolean> {
  const layout = layoutOf(queue);
  const { groupLimits, controls } = layout;
  const endOf = ({ key, end = key }: KeyRange): Uint8Array => end;
  return hasKeyIn(store, [
    prefix(openReader(store, layout).usedMark),
    range(layout.prefix, groupLimits),
    range(endOf(prefix(groupLimits)), controls.key),
    range(endOf(controls), endOf(prefix(layout.prefix))),
  ]);
}

/**
 * Checks whether a group has limits, or ready, grouped or running jobs. Delayed, held and dead jobs do not count, because
 * finding them takes a scan of all groups.
 */
export async function isGroupInUse(store: Store, queue: QueueId, group: string): Promise<boolean> {
  const layout = layoutOf(queue);
  const starts = [openReader(store, layout).floorsOf?.(group) ?? [], layout.limitsOf(group)].flat();
  return (
    (await hasKeyIn(
      store,
      starts.map((start) => prefix(start)),
    )) || hasActiveJobs(store, queue, group)
  );
}

/** Checks whether a group has ready, grouped or running jobs. In another format, any group may have some. */
export async function hasActiveJobs(store: Store, queue: QueueId, group: string): Promise<boolean> {
  const reader = openReader(store, layoutOf(queue));
  const { formatCheck } = reader;
  const { reads, finish } = reader.prepareGroups([group]);
  const results = await readInBatches(store, [...formatCheck.reads, ...reads]);
  if (formatCheck.finish(results.splice(0, formatCheck.reads.length))) return true;
  return finish(results).some(({ grouped, slots }) => grouped + slots > 0);
}

/** Lists the groups that have waiting jobs, until it has read `maxKeys` keys. */
export async function groupNames(store: Store, queue: QueueId, maxKeys: number): Promise<readonly string[]> {
  const names = await scanNames(store, openReader(store, layoutOf(queue)).groups, { maxKeys });
  return names.map((name) => decodeName(name.replace(/\/$/, '')));
}

/** etcd visits a whole range, so the small ones come first. */
async function hasKeyIn(store: Store, ranges: readonly KeyRange[]): Promise<boolean> {
  for (const keys of ranges)
    if ((await store.get(keys, { limit: 1, keysOnly: true })).kvs.length > 0) return true;
  return false;
}
