import { includesRange } from '../model/key-text.js';
import { compare, type Compare, type GetOp, hasWrites, type Op, type TxnOp } from '../model/operations.js';
import type { TxnResult, WithHeader } from '../model/results.js';

/**
 * Returns a transaction with the same effect, which all etcd members accept or all reject.
 *
 * Before etcd 3.7, the members that did not receive a transaction drop its top-level reads before they check it.
 * If only such a read is denied or compacted, they apply the writes that the receiving member rejected, and the
 * members diverge permanently. Every member checks a nested read. It also runs it, and nesting counts toward
 * `--max-txn-ops`, so only the reads that can fail alone are nested.
 *
 * @returns `op` itself if it has no such read
 */
export function nestReads(op: TxnOp): TxnOp {
  const nest = (each: Op): Op =>
    mayFailAlone(each, op.if) ? { kind: 'txn', if: [], then: [each], else: [] } : each;
  if (readsToNest(op).length === 0) return op;
  return { kind: 'txn', if: op.if, then: op.then.map(nest), else: op.else.map(nest) };
}

/** Returns the reads that `nestReads` nests. */
export function readsToNest(op: TxnOp): readonly GetOp[] {
  return hasWrites(op) ? [...op.then, ...op.else].filter((each) => mayFailAlone(each, op.if)) : [];
}

/** Converts the response to `nestReads(original)` to the one that `original` would have had. */
export function unnestResults(original: TxnOp, response: WithHeader<TxnResult>): WithHeader<TxnResult> {
  const ops = response.succeeded ? original.then : original.else;
  const responses = response.responses.map((result, i) =>
    result.kind === 'txn' && ops[i]?.kind === 'get' ? (result.responses[0] ?? result) : result,
  );
  return { ...response, responses };
}

/**
 * Returns a comparison that is always true, and keeps a read from being nested. All members of all etcd versions then
 * check its permission. They also load its whole range, so use it only for a few keys that a role may well lack.
 */
export function requireReadable({ range }: GetOp): Compare {
  return compare.version(range, '>', -1n);
}

/** A comparison needs the same permission as a read of its range. A write does not: a role may write without reading. */
function mayFailAlone(op: Op, compares: readonly Compare[]): op is GetOp {
  if (op.kind !== 'get') return false;
  return op.revision !== 0n || !compares.some(({ range }) => includesRange(range, op.range));
}
