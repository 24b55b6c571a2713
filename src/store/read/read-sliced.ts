import { chunks } from '../../base/collections.js';
import type { GetOp, KeyRange } from '../model/operations.js';
import type { GetResult } from '../model/results.js';
import type { CallOptions } from '../request/caller.js';
import type { Store } from '../store.js';
import { readTogether } from './read-together.js';

/** A read, and the ascending parts of its range that contain all of its keys. */
export interface SlicedRead {
  readonly read: GetOp;
  readonly slices: readonly KeyRange[];
}

/**
 * Runs reads slice by slice, and returns the results that the whole reads would have at this revision. etcd applies
 * no write while it visits a range, but it does between the ranges of a read-only transaction.
 *
 * @throws the same errors as `Store.get`
 */
export async function readSliced(
  store: Store,
  reads: readonly SlicedRead[],
  { revision, ...options }: CallOptions & { readonly revision: bigint },
): Promise<readonly GetResult[]> {
  const ops = reads.flatMap(({ read, slices }) => slices.map((range) => ({ ...read, range, revision })));
  const results: GetResult[] = [];
  // A longer list would be nested, and etcd runs a nested transaction like a write, which blocks all others.
  for (const batch of chunks(ops, store.txnLimit.maxOps))
    results.push(...(await readTogether(store, batch, options)).results);
  return reads.map(({ read, slices }) => merge(read, results.splice(0, slices.length)));
}

function merge({ limit, countOnly }: GetOp, parts: readonly GetResult[]): GetResult {
  const count = parts.reduce((sum, part) => sum + part.count, 0);
  const kvs = parts.flatMap((part) => part.kvs).slice(0, limit || Infinity);
  return { kind: 'get', kvs, count, more: !countOnly && count > kvs.length };
}
