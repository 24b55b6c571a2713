import { get, type GetOptions, type KeyRange } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { Store } from '../../store/store.js';
import { slicesById } from '../model/id-slices.js';
import type { MaintenanceContext } from './reconcile.js';

/**
 * Returns as many slices of a prefix of job ids as one read can have. A longer list would be nested, and etcd runs a
 * nested transaction like a write, which blocks all others.
 *
 * @param sharedBy the number of prefixes whose slices are in the same read
 */
export function finestSlices({ txnLimit }: Store, start: string, sharedBy: number): readonly KeyRange[] {
  return slicesById(start, txnLimit.scale(maxBatchOps / sharedBy));
}

/** Reads the slices of such prefixes, in one transaction. */
export async function readById(
  store: Store,
  prefixes: readonly string[],
  { signal, ...options }: GetOptions & { readonly signal: AbortSignal },
): Promise<{ readonly revision: bigint; readonly results: readonly GetResult[] }> {
  const slices = prefixes.flatMap((start) => finestSlices(store, start, prefixes.length));
  return readTogether(
    store,
    slices.map((slice) => get(slice, options)),
    { signal },
  );
}

/** Returns a string that changes with the numbers of unfinished and dead jobs. */
export async function readJobCounts({ client, layout, signal }: MaintenanceContext): Promise<string> {
  const { results } = await readById(client.store, [layout.jobs, layout.dead], { countOnly: true, signal });
  return results.map(({ count }) => count).join();
}
