/**
 * Enforces the engine's limit on operations before a transaction is decoded. A request within the size limit can
 * contain a million operations, and decoding them would take hundreds of megabytes.
 */
import { Reader } from '../transport/etcd/wire/reader.js';
import { etcdError } from '../transport/memory/etcd-error.js';

/** The most operations in a list of a transaction and its enclosing lists combined. */
export const maxOps = 128;

/** The field numbers of `TxnRequest.compare`, `TxnRequest.failure` and `RequestOp.request_txn`. */
const compareField = 1;
const failureField = 3;
const nestedTxnField = 4;

/** @throws TransportError if there are too many operations; MalformedMessage */
export function checkBinaryOps(txn: Uint8Array): void {
  checkLists(new Reader(txn), maxOps);
}

function checkLists(txn: Reader, opsLeft: number): void {
  const lengths: number[] = [];
  for (let list = txn.field(); list !== 0; list = txn.field()) {
    if (list > failureField) {
      txn.skip();
      continue;
    }
    const length = (lengths[list] ?? 0) + 1;
    lengths[list] = length;
    if (length > opsLeft) throw etcdError('tooManyOps');
    txn.message((op) => {
      if (list !== compareField) checkOperation(op, opsLeft - length);
    });
  }
}

function checkOperation(op: Reader, opsLeft: number): void {
  for (let field = op.field(); field !== 0; field = op.field()) {
    if (field === nestedTxnField) op.message((txn) => checkLists(txn, opsLeft));
    else op.skip();
  }
}

/** @throws TransportError if there are too many operations */
export function checkJsonOps(txn: unknown, opsLeft: number = maxOps): void {
  for (const list of fieldsOf(txn, ['compare', 'success', 'failure']).filter(Array.isArray)) {
    if (list.length > opsLeft) throw etcdError('tooManyOps');
    for (const nested of list.flatMap((op) => fieldsOf(op, ['request_txn', 'requestTxn'])))
      checkJsonOps(nested, opsLeft - list.length);
  }
}

function fieldsOf(json: unknown, names: readonly string[]): readonly unknown[] {
  if (typeof json !== 'object' || json === null) return [];
  return names.map((name): unknown => Reflect.get(json, name));
}
