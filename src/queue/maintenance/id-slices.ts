import { get, type GetOptions, type KeyRange, prefix, range } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { Store } from '../../store/store.js';

/** A generated id is a random number of 63 bits, so its first three hex digits are below this number. */
const idSpace = 0x800;

/**
 * Divides a prefix whose keys start with a job's id into slices with equal shares of the generated ids, because etcd
 * applies no write while it visits one range, deleted keys included. Named ids may all fall in one slice.
 *
 * @param sharedBy the number of prefixes whose slices must fit in one transaction
 */
export function slicesById({ txnLimit }: Store, start: string, sharedBy = 1): readonly KeyRange[] {
  // A longer list would be nested, and etcd runs a nested transaction like a write, which blocks all others.
  const count = txnLimit.scale(maxBatchOps / sharedBy);
  const digitsOf = (i: number): string => Math.floor((i * idSpace) / count).toString(16);
  const cuts = Array.from({ length: count - 1 }, (_, i) => start + digitsOf(i + 1).padStart(3, '0'));
  const { end = start } = prefix(start);
  return [start, ...cuts].map((from, i) => range(from, cuts[i] ?? end));
}

/** Reads the slices of such prefixes, in one transaction. */
export async function readById(
  store: Store,
  prefixes: readonly string[],
  { signal, ...options }: GetOptions & { readonly signal: AbortSignal },
): Promise<{ readonly revision: bigint; readonly results: readonly GetResult[] }> {
  const slices = prefixes.flatMap((start) => slicesById(store, start, prefixes.length));
  return readTogether(
    store,
    slices.map((slice) => get(slice, options)),
    { signal },
  );
}
