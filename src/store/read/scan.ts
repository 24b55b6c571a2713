import type { KeyRange } from '../model/operations.js';
import type { KeyValue } from '../model/results.js';
import type { Store } from '../store.js';

export interface ScanOptions {
  /** The maximum number of keys per page. */
  readonly pageSize: number;
  readonly keysOnly?: boolean;
  /** Reads every page at this revision. @default the latest revision at the time of each read */
  readonly revision?: bigint;
  readonly signal?: AbortSignal;
}

/** Reads a range in key order, one non-empty page at a time. */
export async function* scan(
  store: Store,
  keys: KeyRange,
  { pageSize, ...options }: ScanOptions,
): AsyncGenerator<readonly KeyValue[], void, undefined> {
  for (let rest = keys; ;) {
    const { kvs, more } = await store.get(rest, { ...options, limit: pageSize });
    const last = kvs.at(-1);
    if (!last) return;
    yield kvs;
    if (!more) return;
    rest = { ...keys, key: new Uint8Array([...last.key, 0]) };
  }
}
