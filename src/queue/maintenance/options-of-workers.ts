import { toText } from '../../base/bytes.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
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
  const read = async (keys: readonly string[]): Promise<readonly KeyValue[]> => {
    const reads = keys.map((key) => get(key));
    return (await readInBatches(client.store, reads, signal)).flatMap((result) => result.kvs);
  };
  const kvs = await read(
    holders.flatMap((id) => ifReadable(() => [layout.activeOf(id), layout.placeOf(id)]) ?? []),
  );
  const runs = kvs
    .filter(({ key }) => toText(key).startsWith(layout.active))
    .map((kv) => ifReadable(() => runningAt(kv, undefined))?.record);
  const groupConcurrency = Math.max(0, ...runs.map((run) => run?.groupConcurrency ?? 0));
  if (groupConcurrency > 0)
    return { groupConcurrency, strictGroupOrder: runs.every((run) => run?.strictGroupOrder) };

  // A job keeps its slot while it is delayed after a crash.
  const delayedKeys = kvs.map(({ value }) => toText(value)).filter((key) => key.startsWith(layout.delayed));
  const ofDelayed = (await read(delayedKeys)).flatMap((kv) => delayIn(layout, kv)?.groupConcurrency ?? []);
  if (ofDelayed.length === 0) return undefined;
  return { groupConcurrency: Math.max(...ofDelayed), strictGroupOrder: false };
}
