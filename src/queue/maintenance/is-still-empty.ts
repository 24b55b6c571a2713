import { get, prefix } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';

/**
 * Whether a watch that has told of nothing is right, so that it can be kept. A new one may cost a login and a new stream for all
 * watches: etcd forgets the token of a stream on which none was created for five minutes.
 */
export async function isStillEmpty(
  store: Store,
  prefixes: readonly string[],
  signal: AbortSignal,
): Promise<boolean> {
  const reads = prefixes.map((start) => get(prefix(start), { countOnly: true }));
  const { results } = await readTogether(store, reads, { signal });
  return results.every(({ count }) => count === 0);
}
