import { type GetOp, type Op, txn, type TxnOp } from '../model/operations.js';
import type { Calls, Method } from '../transport.js';

/**
 * What an answer proves about the store.
 *
 * - `logged`: it went through the log, so it stands above all that was known when it was sent.
 * - `present`: it should, but etcd 3.4.20 to 3.4.41 can give an old answer to a linearizable read.
 * - `nothing`: any member may answer from what it has.
 */
export type Proof = 'logged' | 'present' | 'nothing';

/** Goes through the log, changes nothing, and needs no permission. */
export const throughTheLog: TxnOp = txn({ then: [txn({})] });

const logged: ReadonlySet<Method> = new Set<Method>(['put', 'remove', 'leaseGrant', 'leaseRevoke']);

export function proofOf(method: Method, request: Calls[Method]['request']): Proof {
  if (method === 'get') return proofOfOperations([request as GetOp]);
  if (method !== 'txn') return logged.has(method) ? 'logged' : 'nothing';
  const { then, else: otherwise } = request as TxnOp;
  return proofOfOperations([...then, ...otherwise]);
}

/** etcd answers only a transaction of nothing but ranges without its log, even if the others are never done. */
function proofOfOperations(ops: readonly Op[]): Proof {
  if (ops.some(({ kind }) => kind !== 'get')) return 'logged';
  return ops.some((op) => op.kind === 'get' && !op.serializable) ? 'present' : 'nothing';
}
