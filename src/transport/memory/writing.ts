import type { GetOp, Op, PutOp, RemoveOp, TxnOp } from '../../store/model/operations.js';
import type { OpResult, PutResult, RemoveResult, TxnResult } from '../../store/model/results.js';
import type { KeyspaceView, WriteTransaction } from './mvcc.js';
import { checkRevision, copyOf, evaluateCompare, read } from './reading.js';
import { etcdError } from './etcd-error.js';

/** Returns whether a lease exists. */
export type LeaseCheck = (lease: bigint) => boolean;

/**
 * A transaction whose comparisons have been evaluated. It records which branch runs, including for nested
 * transactions.
 */
export interface TxnPlan {
  readonly kind: 'plan';
  readonly succeeded: boolean;
  readonly steps: readonly (GetOp | PutOp | RemoveOp | TxnPlan)[];
}

/** Evaluates all comparisons, including nested ones, against the state before the transaction. */
export function planTxn(view: KeyspaceView, txn: TxnOp): TxnPlan {
  const succeeded = txn.if.every((compare) => evaluateCompare(view, compare));
  const branch: readonly Op[] = succeeded ? txn.then : txn.else;
  return {
    kind: 'plan',
    succeeded,
    steps: branch.map((op) => (op.kind === 'txn' ? planTxn(view, op) : op)),
  };
}

/**
 * Validates every step before the first one runs, so that the transaction is atomic. As in etcd, puts are
 * validated before reads.
 *
 * @throws TransportError
 */
export function checkPlan(view: KeyspaceView, plan: TxnPlan, leaseExists: LeaseCheck): void {
  const steps = flatten(plan);
  for (const step of steps) {
    if (step.kind !== 'put') continue;
    checkKeyExists(view, step);
    checkLease(step, leaseExists);
  }
  // In a transaction, a negative revision counts as compacted. In a standalone read, it means the current
  // revision.
  for (const step of steps) if (step.kind === 'get') checkRevision(view, step.revision);
}

/** @throws TransportError if the put keeps the current value or lease, and the key does not exist */
export function checkKeyExists(view: KeyspaceView, { key, ignoreValue, ignoreLease }: PutOp): void {
  if ((ignoreValue || ignoreLease) && view.pair(key) === undefined) throw etcdError('keyNotFound');
}

/** @throws TransportError if the put specifies a lease that does not exist */
export function checkLease({ lease }: PutOp, leaseExists: LeaseCheck): void {
  if (lease !== 0n && !leaseExists(lease)) throw etcdError('leaseNotFound');
}

export function runPlan(write: WriteTransaction, plan: TxnPlan): TxnResult {
  const responses = plan.steps.map((step): OpResult => {
    switch (step.kind) {
      case 'get':
        return read(write, step);
      case 'put':
        return runPut(write, step);
      case 'remove':
        return runRemove(write, step);
      case 'plan':
        return runPlan(write, step);
    }
  });
  return { kind: 'txn', succeeded: plan.succeeded, responses };
}

export function runPut(write: WriteTransaction, op: PutOp): PutResult {
  const before = write.pair(op.key);
  // With `ignoreValue` or `ignoreLease`, `checkKeyExists` has verified that the key existed before the
  // transaction. An earlier step of the same transaction may still have deleted the key. etcd crashes in that
  // case; the in-memory engine falls back to the value and lease in the request.
  const value = op.ignoreValue && before !== undefined ? before.value : op.value;
  const lease = op.ignoreLease && before !== undefined ? before.lease : op.lease;
  write.put(op.key, value, lease);
  return { kind: 'put', ...(op.prevKv && before !== undefined && { prevKv: copyOf(before) }) };
}

export function runRemove(write: WriteTransaction, op: RemoveOp): RemoveResult {
  const removed = write.remove(op.range);
  return { kind: 'remove', deleted: removed.length, prevKvs: op.prevKv ? removed.map(copyOf) : [] };
}

function flatten(plan: TxnPlan): readonly (GetOp | PutOp | RemoveOp)[] {
  return plan.steps.flatMap((step) => (step.kind === 'plan' ? flatten(step) : step));
}
