import { compareBytes } from '../../base/bytes.js';
import type { Compare, GetOp, SortTarget } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import type { KeyspaceView } from './mvcc.js';
import { etcdError } from './etcd-error.js';

/**
 * Executes a range request. As in etcd, `count` is the number of keys in the range before revision bounds and
 * the limit apply.
 */
export function read(view: KeyspaceView, op: GetOp): GetResult {
  const at = op.revision > 0n ? op.revision : view.revision;
  checkRevision(view, at);
  const found = [...view.pairs(op.range, at)];
  if (op.countOnly) return { kind: 'get', kvs: [], more: false, count: found.length };

  const wanted = found.filter((kv) => isWithinBounds(kv, op));
  if (op.sort !== undefined) {
    const [target, order] = op.sort;
    const sign = order === 'ascend' ? 1 : -1;
    wanted.sort((a, b) => sign * comparePairs[target](a, b));
  }
  const more = op.limit > 0 && wanted.length > op.limit;
  const kvs = (more ? wanted.slice(0, op.limit) : wanted).map(op.keysOnly ? withoutValue : copyOf);
  return { kind: 'get', kvs, more, count: found.length };
}

/** @throws TransportError if the revision is compacted or in the future. 0n means the current revision */
export function checkRevision(view: KeyspaceView, revision: bigint): void {
  if (revision > view.revision) throw etcdError('futureRevision');
  if (revision !== 0n && revision < view.compactedRevision) throw etcdError('compacted');
}

/**
 * Returns true if every key in the comparison's range satisfies it. An empty range is treated as one key that
 * was never written.
 */
export function evaluateCompare(view: KeyspaceView, compare: Compare): boolean {
  const kvs = [...view.pairs(compare.range)];
  if (compare.target === 'value')
    return kvs.length > 0 && kvs.every((kv) => satisfies(compareBytes(kv.value, compare.operand), compare));

  const { target, operand } = compare;
  if (kvs.length === 0) return satisfies(compareNumbers(0n, operand), compare);
  return kvs.every((kv) => satisfies(compareNumbers(kv[target], operand), compare));
}

/** Returns a copy for the caller to own. The engine never shares its buffers. */
export function copyOf(kv: KeyValue): KeyValue {
  return { ...kv, key: new Uint8Array(kv.key), value: new Uint8Array(kv.value) };
}

function withoutValue(kv: KeyValue): KeyValue {
  return { ...kv, key: new Uint8Array(kv.key), value: new Uint8Array() };
}

/** A bound of 0 means unbounded. */
function isWithinBounds({ modRevision, createRevision }: KeyValue, op: GetOp): boolean {
  return (
    modRevision >= op.minModRevision &&
    createRevision >= op.minCreateRevision &&
    (op.maxModRevision === 0n || modRevision <= op.maxModRevision) &&
    (op.maxCreateRevision === 0n || createRevision <= op.maxCreateRevision)
  );
}

const comparePairs: Record<SortTarget, (a: KeyValue, b: KeyValue) => number> = {
  key: (a, b) => compareBytes(a.key, b.key),
  version: (a, b) => compareNumbers(a.version, b.version),
  create: (a, b) => compareNumbers(a.createRevision, b.createRevision),
  mod: (a, b) => compareNumbers(a.modRevision, b.modRevision),
  value: (a, b) => compareBytes(a.value, b.value),
};

function compareNumbers(a: bigint, b: bigint): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

function satisfies(difference: number, { result }: Compare): boolean {
  switch (result) {
    case '=':
      return difference === 0;
    case '!=':
      return difference !== 0;
    case '<':
      return difference < 0;
    case '>':
      return difference > 0;
  }
}
