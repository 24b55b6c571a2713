/* Converts the limits of format 1, and what counts against its rates. The overrides and pauses of groups stay. */
import { toText } from '../../../base/bytes.js';
import { without } from '../../../base/collections.js';
import { weightOf } from '../../../core/wait-queue/rules.js';
import { compare, get, prefix, put, remove } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { readTogether } from '../../../store/read/read-together.js';
import { readAll, scan } from '../../../store/read/scan.js';
import { fieldsIn, overridesIn, validRate } from '../../limits/limits.js';
import { merged, type Starts } from '../../limits/starts.js';
import type { Move } from '../../model/batch.js';
import { ifReadable } from '../../model/if-readable.js';
import { encode } from '../../model/records.js';
import { ListChange } from '../change.js';
import { encodeLog, entryOf } from '../starts.js';
import { queueScope } from '../terms.js';
import { nameIn } from './old-keys.js';
import { newerValue, noLimits } from './seal.js';
import type { ConversionSteps } from './steps.js';

/** The tokens of the queue's rate are tickets. They do not record their use, so each counts until its lease expires. */
export async function convertQueueRate(steps: ConversionSteps): Promise<void> {
  const { client, keys, old, signal } = steps;
  const { store, runtime } = client;
  const { kvs } = await readAll(store, prefix(old.rate), { signal });
  const granted = kvs.filter(({ version }) => version > 1n);
  if (granted.length === 0) return;
  const starts: Starts[] = [];
  for (const [lease, tickets] of Map.groupBy(granted, (kv) => kv.lease)) {
    const { ttlSeconds } = await store.lease.timeToLive(lease, { signal });
    const perMs = 1_000 * (ttlSeconds + 1);
    for (const kv of tickets)
      starts.push({ count: weightOf(kv), revision: kv.modRevision, at: runtime.wallNow(), perMs });
  }
  const change = new ListChange(keys);
  addLog(change, queueScope, starts);
  change.add(remove(prefix(old.rate)));
  await steps.commit(change.toMove());
}

/** The starts of a group are a log, and a token for each slot whose job has started since. */
export async function convertGroupRates(steps: ConversionSteps): Promise<void> {
  const { client, keys, signal } = steps;
  const { layout } = keys;
  const groupOf = (kv: KeyValue): string => layout.limitIn(toText(kv.key)).group;
  const convert = (kvs: readonly KeyValue[]): Promise<void> => {
    const groups = [...Map.groupBy(kvs, groupOf)].filter(
      ([group, all]) =>
        all.some((kv) => /^(starts|token-)/.test(nameIn(kv))) && ifReadable(() => layout.limitsOf(group)),
    );
    return steps.commitEach(groups, (some) => {
      const change = new ListChange(keys);
      for (const [group, all] of some) {
        addLog(change, group, startsIn(all));
        change.add(
          remove(`${layout.limitsOf(group)}starts`),
          remove(prefix(`${layout.limitsOf(group)}token-`)),
        );
      }
      return change.toMove();
    });
  };
  // The keys of the last group of a page may continue in the next.
  let rest: readonly KeyValue[] = [];
  for await (const page of scan(client.store, prefix(layout.groupLimits), { pageSize: 400, signal })) {
    const kvs = [...rest, ...page];
    const last = groupOf(page.at(-1) as KeyValue);
    rest = kvs.filter((kv) => groupOf(kv) === last);
    await convert(kvs.filter((kv) => groupOf(kv) !== last));
  }
  await convert(rest);
}

/** @param kvs the keys of one group's limits. A start under an override has no window of its own. */
function startsIn(kvs: readonly KeyValue[]): readonly Starts[] {
  const overrideMs = overridesIn(kvs.find((kv) => nameIn(kv) === 'overrides')).rate?.perMs;
  return kvs.flatMap((kv) => {
    const { starts, retained, windows, at, groupRate, keepMs } = fieldsIn(kv);
    const isToken = nameIn(kv).startsWith('token-');
    const defaultMs = overrideMs ?? validRate(groupRate)?.perMs ?? keepMs;
    const rows = isToken ? [[1, Number(kv.modRevision), at]] : [starts, retained].flatMap(listOf);
    return rows.flatMap((row, i) => {
      const [count, revision, time] = listOf(row);
      const entry = [count, revision, time, listOf(windows)[i] || defaultMs];
      return entryOf(kv, entry);
    });
  });
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

function addLog(change: ListChange, scope: string, starts: readonly Starts[]): void {
  const log = merged(starts.toSorted((a, b) => Number(a.revision - b.revision)));
  if (log.length > 0) change.change(put(change.keys.logOf(scope), encodeLog(log)));
}

/** Returns the move of the queue's overrides and its pause, which keeps its lease. */
export async function controlsMove({
  client,
  keys: { layout },
  old,
  signal,
}: ConversionSteps): Promise<Move> {
  const reads = [old.limits, old.paused, layout.limits].map((key) => get(key));
  const { results } = await readTogether(client.store, reads, { signal });
  // A call of this version may have stored limits before any old process used the queue.
  const [limits, pause, earlier] = results.map(({ kvs }) => kvs[0]);
  const fields = { ...fieldsIn(earlier), ...without(fieldsIn(limits), 'isSeal') };
  const hasLimits = limits && toText(limits.value) !== noLimits;
  return {
    if: [
      compare.modRevision(old.limits, '=', limits?.modRevision ?? 0n),
      compare.modRevision(old.paused, '=', pause?.modRevision ?? 0n),
    ],
    then: [
      put(old.limits, newerValue),
      ...(hasLimits ? [put(layout.limits, encode(fields))] : []),
      ...(pause ? [remove(old.paused), put(layout.paused, pause.value, { lease: pause.lease })] : []),
    ],
  };
}
