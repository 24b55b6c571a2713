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

/**
 * Like `readTogether`, but runs only as many leading reads as etcd accepts in a flat list, so `results` can be
 * shorter than `ops`. etcd runs a nested transaction like a write, which blocks all others.
 */
export function readLeading(
  store: Store,
  ops: readonly GetOp[],
  options?: CallOptions,
): Promise<{ readonly revision: bigint; readonly results: readonly GetResult[] }> {
  const { txnLimit } = store;
  return txnLimit.adapt(() => readTogether(store, txnLimit.flatBatchOf(ops), options));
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
