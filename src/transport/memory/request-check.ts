import { isUint8Array } from 'node:util/types';
import type { KeyRange, Op, PutOp, TxnOp } from '../../store/model/operations.js';
import { type KeyText, keyText } from '../../store/model/key-text.js';
import { etcdError } from './etcd-error.js';

/**
 * etcd's `--max-request-bytes`. Only keys and values are counted here, without the few bytes of encoding
 * overhead.
 */
const maxBytes = 1.5 * 1024 * 1024;

/**
 * Rejects the requests that etcd rejects before it accesses its data.
 *
 * @param maxOps the maximum length of each list (`if`, `then`, `else`) in a transaction. For a nested
 *   transaction, the limit is reduced by the length of the longest list of each enclosing transaction.
 * @throws TransportError
 */
export function checkRequest(op: Op, maxOps: number): void {
  checkOp(op, maxOps);
  if (mayWrite(op) && sizeOf(op) > maxBytes) throw etcdError('tooLarge');
  // Check for duplicate keys last. The check is expensive on a large request, and the limits above bound the
  // size.
  if (op.kind === 'txn') {
    writesOf(op.then);
    writesOf(op.else);
  }
}

/** Only requests that may write go through etcd's Raft log, where the size limit applies. */
function mayWrite(op: Op): boolean {
  if (op.kind !== 'txn') return op.kind !== 'get';
  return op.then.some(({ kind }) => kind !== 'get') || op.else.some(({ kind }) => kind !== 'get');
}

function sizeOf(op: Op): number {
  if (op.kind === 'put') return op.key.length + op.value.length;
  if (op.kind !== 'txn') return sizeOfRange(op.range);
  let size = 0;
  for (const { range, operand } of op.if)
    size += sizeOfRange(range) + (isUint8Array(operand) ? operand.length : 0);
  for (const each of op.then) size += sizeOf(each);
  for (const each of op.else) size += sizeOf(each);
  return size;
}

function sizeOfRange({ key, end }: KeyRange): number {
  return key.length + (end?.length ?? 0);
}

function checkOp(op: Op, opsLeft: number): void {
  switch (op.kind) {
    case 'get':
    case 'remove':
      return checkKey(op.range.key);
    case 'put':
      return checkPut(op);
    case 'txn':
      return checkTxn(op, opsLeft);
  }
}

function checkPut(op: PutOp): void {
  checkKey(op.key);
  if (op.ignoreValue && op.value.length > 0) throw etcdError('valueProvided');
  if (op.ignoreLease && op.lease !== 0n) throw etcdError('leaseProvided');
}

function checkTxn(txn: TxnOp, opsLeft: number): void {
  const longest = Math.max(txn.if.length, txn.then.length, txn.else.length);
  if (longest > opsLeft) throw etcdError('tooManyOps');
  for (const { range } of txn.if) checkKey(range.key);
  for (const op of [...txn.then, ...txn.else]) checkOp(op, opsLeft - longest);
}

function checkKey(key: Uint8Array): void {
  if (key.length === 0) throw etcdError('emptyKey');
}

interface Writes {
  readonly puts: Set<KeyText>;
  readonly removed: KeyRange[];
}

/**
 * Returns the keys that a branch may put and the ranges that it may delete.
 *
 * @throws TransportError if the branch may put a key twice, or put a key that it may also delete
 */
function writesOf(branch: readonly Op[]): Writes {
  const writes: Writes = {
    puts: new Set(),
    removed: branch.flatMap((op) => (op.kind === 'remove' ? op.range : [])),
  };
  for (const op of branch) if (op.kind === 'txn') addNested(writes, op);
  for (const op of branch) if (op.kind === 'put') addPut(writes, keyText(op.key));
  return writes;
}

/**
 * Adds the writes of a nested transaction. Only one of its branches runs, so both branches may put the same
 * key.
 *
 * As in etcd, a put in one nested transaction may be followed by a delete of that key in a later nested
 * transaction. The put and the delete then run in that order.
 */
function addNested(writes: Writes, nested: TxnOp): void {
  const branches = [writesOf(nested.then), writesOf(nested.else)];
  for (const key of new Set(branches.flatMap(({ puts }) => [...puts]))) addPut(writes, key);
  for (const { removed } of branches) writes.removed.push(...removed);
}

function addPut({ puts, removed }: Writes, key: KeyText): void {
  if (puts.has(key) || removed.some((range) => removes(range, key))) throw etcdError('duplicateKey');
  puts.add(key);
}

/**
 * Checks whether a delete covers a key, using etcd's comparison. The single zero byte that means "through the
 * last key" is treated as an ordinary range end here, so an open-ended delete never counts as a duplicate.
 */
function removes({ key: first, end }: KeyRange, key: KeyText): boolean {
  if (end === undefined || end.length === 0) return keyText(first) === key;
  return keyText(first) <= key && key < keyText(end);
}
