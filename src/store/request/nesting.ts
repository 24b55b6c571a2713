import { type Op, put, type PutOp, txn, type TxnOp } from '../model/operations.js';
import type { Answer, OpResult, TxnResult } from '../model/results.js';

/** The length to which `regroup` shortens lists. With 4, a list of 128 operations has a depth of 14. */
const fanOut = 4;

/** A transaction in another form, with the same effect. */
export interface Regrouped {
  readonly op: TxnOp;
  /** Converts the response to the one that the original transaction would have had. */
  readonly restore: (response: Answer<TxnResult>) => Answer<TxnResult>;
}

/**
 * Returns the number that etcd's `--max-txn-ops` limits: the sum, over all nesting levels, of the longest list
 * of operations or comparisons.
 */
export function depthOf({ if: compares, then, else: otherwise }: TxnOp): number {
  let below = 0;
  for (const op of then) if (op.kind === 'txn') below = Math.max(below, depthOf(op));
  for (const op of otherwise) if (op.kind === 'txn') below = Math.max(below, depthOf(op));
  return Math.max(compares.length, then.length, otherwise.length) + below;
}

/** Returns whether any branch writes. A transaction without writes is treated as a read. */
export function hasWrites({ then, else: otherwise }: TxnOp): boolean {
  const writes = (op: Op): boolean => (op.kind === 'txn' ? hasWrites(op) : op.kind !== 'get');
  return then.some(writes) || otherwise.some(writes);
}

/**
 * Reduces the depth of a transaction by nesting long lists of operations in unconditional transactions. A list
 * of comparisons cannot be shortened, because all of them have to succeed together.
 */
export function regroup(original: TxnOp): Regrouped {
  const groups = new Set<Op>();
  const shorten = (ops: readonly Op[], length: number): readonly Op[] => {
    if (ops.length <= length) return ops.map((op) => (op.kind === 'txn' ? nest(op) : op));
    const size = Math.ceil(ops.length / length);
    return Array.from({ length: Math.ceil(ops.length / size) }, (_, i) => {
      const group = nest(txn({ then: ops.slice(i * size, (i + 1) * size) }));
      groups.add(group);
      return group;
    });
  };
  const nest = (op: TxnOp): TxnOp => {
    const length = Math.max(fanOut, op.if.length);
    return { ...op, then: shorten(op.then, length), else: shorten(op.else, length) };
  };
  const flatten = (op: TxnOp, { succeeded, responses }: TxnResult): readonly OpResult[] =>
    responses.flatMap((response, i) => {
      const sent = (succeeded ? op.then : op.else)[i];
      if (sent?.kind !== 'txn' || response.kind !== 'txn') return [response];
      const inner = flatten(sent, response);
      return groups.has(sent) ? inner : [{ ...response, responses: inner }];
    });

  const nested = nest(original);
  const hidden = hiddenPut(nested);
  return {
    op: hidden ? combineTxns([nested], hidden) : nested,
    restore: (response) => {
      const result = hidden ? (response.responses[0] as TxnResult) : response;
      return { ...result, header: response.header, responses: flatten(nested, result) };
    },
  };
}

/**
 * Combines transactions into one. Older servers check only top-level puts against the quota; nested puts
 * succeed even during a `NOSPACE` alarm (measured on 3.4.23). To enforce the quota, the combined transaction
 * also has a top-level put, in a branch that never runs. That put uses the key of `probe`, which is one of
 * the nested puts.
 */
export function combineTxns(ops: readonly TxnOp[], probe: PutOp | undefined): TxnOp {
  return txn({ then: ops, else: probe ? [put(probe.key, '')] : [] });
}

/** Returns the first nested put of a transaction that has no top-level put. */
export function hiddenPut(op: TxnOp): PutOp | undefined {
  let hidden: PutOp | undefined;
  for (const branch of [op.then, op.else])
    for (const each of branch) {
      if (each.kind === 'put') return undefined;
      if (each.kind === 'txn') hidden ??= firstPut([each]);
    }
  return hidden;
}

export function firstPut(ops: readonly Op[]): PutOp | undefined {
  for (const op of ops) {
    if (op.kind === 'put') return op;
    const found = op.kind === 'txn' ? (firstPut(op.then) ?? firstPut(op.else)) : undefined;
    if (found) return found;
  }
  return undefined;
}
