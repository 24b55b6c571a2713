import { chunks } from '../../base/collections.js';
import { staysInternal } from '../../base/serializable.js';
import type { GetOp } from '../model/operations.js';
import type { GetResult } from '../model/results.js';
import type { CallOptions } from '../request/caller.js';
import { maxBatchOps } from '../request/txn-limit.js';
import type { Store } from '../store.js';

/** Runs several reads at a single revision, in one linearizable transaction. */
export async function readTogether<const Ops extends readonly GetOp[]>(
  store: Store,
  ops: Ops,
  options?: CallOptions,
): Promise<{ readonly revision: bigint; readonly results: { readonly [I in keyof Ops]: GetResult } }> {
  const parts = { then: ops, [staysInternal]: true };
  const { header, responses } = await store.txn(parts, options);
  // With no comparisons, `then` always runs.
  return { revision: header.revision, results: responses as unknown as { [I in keyof Ops]: GetResult } };
}

/** Runs any number of reads in sequential transactions, and therefore at different revisions. */
export async function readInBatches(
  store: Store,
  ops: readonly GetOp[],
  signal?: AbortSignal,
): Promise<GetResult[]> {
  const all: GetResult[] = [];
  for (const batch of chunks(ops, maxBatchOps))
    all.push(...(await readTogether(store, batch, { signal })).results);
  return all;
}
