import { toText } from '../../../base/bytes.js';
import { prefix } from '../../../store/model/operations.js';
import { scan } from '../../../store/read/scan.js';
import type { Store } from '../../../store/store.js';
import { compareStrings } from '../resource-id.js';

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
  const keys: DatedKey[] = [];
  for await (const page of scan(store, prefix(start), { pageSize: 1_000, keysOnly: true, signal })) {
    keys.push(...page.map(({ key, modRevision }) => ({ key: toText(key), modRevision })));
    if (keys.length >= maxScannedKeys) break;
  }
  return keys.slice(0, maxScannedKeys).sort(newestFirst);
}

export function newestFirst(a: DatedKey, b: DatedKey): number {
  if (a.modRevision === b.modRevision) return compareStrings(a.key, b.key);
  return a.modRevision > b.modRevision ? -1 : 1;
}
