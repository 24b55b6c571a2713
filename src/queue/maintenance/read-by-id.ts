import { get, type GetOptions } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { finestSlices } from '../model/id-slices.js';
import type { MaintenanceContext } from './reconcile.js';

/** Reads the slices of some prefixes of job ids, in one transaction. */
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
