import { toText } from '../../base/bytes.js';
import { get } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { GroupDefaults } from '../limits/limits.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import { delayIn, runningAt } from '../model/location.js';

type GroupOptions = Omit<GroupDefaults, 'groupRate'>;

/**
 * Returns the most permissive options that the workers of these slot holders recorded, or undefined if there
 * are none. A ready holder needs none, because the worker that claims it fills the other slots.
 */
export async function optionsOfWorkers(
  context: QueueContext,
  holders: readonly string[],
  signal: AbortSignal,
): Promise<GroupOptions | undefined> {
  const { client, layout } = context;
  const keys = [
    ...holders.flatMap((id) => ifReadable(() => layout.activeOf(id)) ?? []),
    ...holders.slice(0, 1).flatMap((id) => ifReadable(() => layout.placeOf(id)) ?? []),
  ];
  const reads = keys.slice(0, maxBatchOps).map((key) => get(key));
  const kvs = (await readTogether(client.store, reads, { signal })).results.flatMap((result) => result.kvs);
  const runs = kvs
    .filter(({ key }) => toText(key).startsWith(layout.active))
    .map((kv) => ifReadable(() => runningAt(kv, undefined))?.record);
  const groupConcurrency = Math.max(0, ...runs.map((run) => run?.groupConcurrency ?? 0));
  if (groupConcurrency > 0)
    return { groupConcurrency, strictGroupOrder: runs.every((run) => run?.strictGroupOrder) };
  const delayedKey = kvs.map(({ value }) => toText(value)).find((key) => key.startsWith(layout.delayed));
  return delayedKey === undefined ? undefined : optionsOfDelayed(context, delayedKey, signal);
}

/** Reads the options of a job that keeps its slot while it is delayed after a crash. */
async function optionsOfDelayed(
  { client, layout }: QueueContext,
  key: string,
  signal: AbortSignal,
): Promise<GroupOptions | undefined> {
  const [kv] = (await client.store.get(key, { signal })).kvs;
  const groupConcurrency = kv && delayIn(layout, kv)?.groupConcurrency;
  return groupConcurrency === undefined ? undefined : { groupConcurrency, strictGroupOrder: false };
}
