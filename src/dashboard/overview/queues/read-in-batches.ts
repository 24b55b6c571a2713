import type { GetOp } from '../../../store/model/operations.js';
import type { GetResult } from '../../../store/model/results.js';
import { readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';

/** A transaction may have 128 operations. */
const opsPerRead = 100;

/** Runs any number of reads, in as few sequential transactions as possible. */
export async function readInBatches(
  store: Store,
  ops: readonly GetOp[],
  signal?: AbortSignal,
): Promise<GetResult[]> {
  const all: GetResult[] = [];
  for (let i = 0; i < ops.length; i += opsPerRead)
    all.push(...(await readTogether(store, ops.slice(i, i + opsPerRead), { signal })).results);
  return all;
}
