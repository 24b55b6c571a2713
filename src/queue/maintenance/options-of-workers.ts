import { toText } from '../../base/bytes.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { GroupDefaults } from '../limits/limits.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import { runningAt } from '../model/location.js';
import { workerProfileIn } from '../model/worker-profile.js';

type GroupOptions = Omit<GroupDefaults, 'groupRate'>;
type Recorded = { readonly [Name in keyof GroupOptions]?: GroupOptions[Name] | undefined } | undefined;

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
  const reads = holders
    .slice(0, maxBatchOps / 2)
    .flatMap((id) => ifReadable(() => [get(layout.activeOf(id)), get(layout.placeOf(id))]) ?? []);
  const { results } = await readTogether(client.store, reads, { signal });
  const kvs = results.flatMap(({ kvs }) => kvs);
  const running = kvs.filter(({ key }) => toText(key).startsWith(layout.active));
  if (running.length > 0) return mostPermissive(running.map(recordedIn));
  const isDelayed = kvs.some(({ value }) => toText(value).startsWith(layout.delayed));
  return isDelayed ? optionsOfAnyWorker(context, signal) : undefined;
}

/** Reads one busy worker and one idle worker, for a group whose slot holder has no worker while it is delayed. */
async function optionsOfAnyWorker(
  { client, layout }: QueueContext,
  signal: AbortSignal,
): Promise<GroupOptions | undefined> {
  const reads = [
    get(prefix(layout.active), { limit: 1 }),
    get(prefix(layout.waiting), { limit: 1 }),
  ] as const;
  const [busy, idle] = (await readTogether(client.store, reads, { signal })).results;
  return mostPermissive([...busy.kvs.map(recordedIn), ...idle.kvs.map(workerProfileIn)]);
}

function recordedIn(active: KeyValue): Recorded {
  return ifReadable(() => runningAt(active, undefined))?.record;
}

function mostPermissive(recorded: readonly Recorded[]): GroupOptions | undefined {
  const groupConcurrency = Math.max(0, ...recorded.map((each) => each?.groupConcurrency ?? 0));
  if (groupConcurrency === 0) return undefined;
  return { groupConcurrency, strictGroupOrder: recorded.every((each) => each?.strictGroupOrder) };
}
