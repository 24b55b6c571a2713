import { type GetOp, type Op, txn, type TxnOp } from '../model/operations.js';
import type { Calls, Method } from '../transport.js';

/**
 * What a response proves about the state of the cluster.
 *
 * - `logged`: the request went through the Raft log, so the response is at least as recent as everything
 *   known when it was sent.
 * - `present`: the response should be equally recent, but etcd 3.4.20 to 3.4.41 can return stale data for a
 *   linearizable read.
 * - `nothing`: any member may respond from its local data.
 */
export type Proof = 'logged' | 'present' | 'nothing';

/** A transaction that goes through the Raft log, changes nothing, and needs no permissions. */
export const raftNoOpTxn: TxnOp = txn({ then: [txn({})] });

/**
 * A transaction that a member serves from its own state, with its Raft term in the header. It needs no
 * permissions, whereas some etcd versions restrict `Status` to root.
 */
export const memberProbe: TxnOp = txn({});

const logged: ReadonlySet<Method> = new Set<Method>(['put', 'remove', 'leaseGrant', 'leaseRevoke']);

export function proofOf(method: Method, request: Calls[Method]['request']): Proof {
  if (method === 'get') return proofOfOperations([request as GetOp]);
  if (method !== 'txn') return logged.has(method) ? 'logged' : 'nothing';
  const { then, else: otherwise } = request as TxnOp;
  return proofOfOperations([...then, ...otherwise]);
}

/**
 * etcd bypasses the Raft log only if a transaction consists entirely of reads, including the branch that does
 * not run.
 */
function proofOfOperations(ops: readonly Op[]): Proof {
  if (ops.some(({ kind }) => kind !== 'get')) return 'logged';
  return ops.some((op) => op.kind === 'get' && !op.serializable) ? 'present' : 'nothing';
}
