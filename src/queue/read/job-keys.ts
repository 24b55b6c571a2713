import { toText } from '../../base/bytes.js';
import { compareStrings } from '../../base/collections.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import { slicesById } from '../model/id-slices.js';

/** The maximum number of keys that are ordered by time. A scan of this many takes etcd about half a second. */
export const maxScannedKeys = 20_000;

export interface DatedKey {
  readonly key: string;
  readonly modRevision: bigint;
}

/**
 * Lists the first `maxScannedKeys` keys of a prefix, newest first. etcd could sort them, but it would load all
 * their values into memory to do so.
 */
export async function newestKeys(store: Store, start: string, signal?: AbortSignal): Promise<DatedKey[]> {
  const kvs = await firstKeys(store, start, { limit: maxScannedKeys, signal });
  return kvs.map(({ key, modRevision }) => ({ key: toText(key), modRevision })).sort(newestFirst);
}

/** Lists the first keys of a prefix of job ids, without values. Up to 100 keys cost one request. */
export async function firstKeys(
  store: Store,
  start: string,
  { limit, signal }: { readonly limit: number; readonly signal?: AbortSignal | undefined },
): Promise<readonly KeyValue[]> {
  const slices = slicesById(start);
  const reads = slices.map((slice) => get(slice, { limit: 100, keysOnly: true }));
  const results = await readInBatches(store, reads, signal);
  const keys: KeyValue[] = [];
  for (const [i, slice] of slices.entries()) {
    const { kvs = [], more = false } = results[i] ?? {};
    const pages = more ? scan(store, slice, { pageSize: 1_000, keysOnly: true, signal }) : [kvs];
    for await (const page of pages) if (keys.push(...page) >= limit) return keys.slice(0, limit);
  }
  return keys;
}

export function newestFirst(a: DatedKey, b: DatedKey): number {
  if (a.modRevision === b.modRevision) return compareStrings(a.key, b.key);
  return a.modRevision > b.modRevision ? -1 : 1;
}
