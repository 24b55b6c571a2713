import type {
  Compare,
  CompareResult,
  GetOp,
  KeyRange,
  NumberCompare,
  Op,
  PutOp,
  RemoveOp,
  SortOrder,
  SortTarget,
  TxnOp,
} from '../../../store/model/operations.js';
import type { WatchCommand } from '../../../store/transport.js';
import type { Writer } from './writer.js';

/**
 * Encodes store operations as etcd request messages. The field numbers come from etcd's `rpc.proto`. Fields
 * are written from last to first; see `Writer`.
 */

export function writeGet(to: Writer, op: GetOp): void {
  const [target, order] = op.sort ?? [];
  to.integer(13, op.maxCreateRevision);
  to.integer(12, op.minCreateRevision);
  to.integer(11, op.maxModRevision);
  to.integer(10, op.minModRevision);
  to.flag(9, op.countOnly);
  to.flag(8, op.keysOnly);
  to.flag(7, op.serializable);
  if (target) to.integer(6, sortTargets[target]);
  if (order) to.integer(5, sortOrders[order]);
  to.integer(4, op.revision);
  to.integer(3, op.limit);
  writeRange(to, op.range);
}

export function writePut(to: Writer, op: PutOp): void {
  to.flag(6, op.ignoreLease);
  to.flag(5, op.ignoreValue);
  to.flag(4, op.prevKv);
  to.integer(3, op.lease);
  to.bytes(2, op.value);
  to.bytes(1, op.key);
}

export function writeRemove(to: Writer, op: RemoveOp): void {
  to.flag(3, op.prevKv);
  writeRange(to, op.range);
}

export function writeTxn(to: Writer, op: TxnOp): void {
  for (const each of op.else.toReversed()) writeOp(to, 3, each);
  for (const each of op.then.toReversed()) writeOp(to, 2, each);
  for (const each of op.if.toReversed()) {
    const before = to.length;
    writeCompare(to, each);
    to.message(1, before);
  }
}

export function writeWatchCommand(to: Writer, command: WatchCommand): void {
  const before = to.length;
  switch (command.kind) {
    case 'create':
      to.integer(7, command.watchId);
      to.flag(6, command.prevKv);
      for (const type of command.exclude.toReversed()) to.integerOrZero(5, watchFilters[type]);
      to.integer(3, command.startRevision);
      writeRange(to, command.range);
      return to.message(1, before);
    case 'cancel':
      to.integer(1, command.watchId);
      return to.message(2, before);
    case 'progress':
      return to.message(3, before);
  }
}

const sortTargets: Readonly<Record<SortTarget, number>> = { key: 0, version: 1, create: 2, mod: 3, value: 4 };
const sortOrders: Readonly<Record<SortOrder, number>> = { ascend: 1, descend: 2 };
const compareResults: Readonly<Record<CompareResult, number>> = { '=': 0, '>': 1, '<': 2, '!=': 3 };
const compareTargets: Readonly<Record<Compare['target'], number>> = {
  version: 0,
  createRevision: 1,
  modRevision: 2,
  value: 3,
  lease: 4,
};
const operandFields: Readonly<Record<NumberCompare['target'], number>> = {
  version: 4,
  createRevision: 5,
  modRevision: 6,
  lease: 8,
};
const watchFilters = { put: 0, delete: 1 } as const;

/**
 * Omits the range end for a single key, because etcd interprets an empty value as "all keys from this one
 * on".
 */
function writeRange(to: Writer, { key, end }: KeyRange): void {
  if (end) to.bytes(2, end);
  to.bytes(1, key);
}

function writeCompare(to: Writer, compare: Compare): void {
  if (compare.range.end) to.bytes(64, compare.range.end);
  if (compare.target === 'value') to.bytes(7, compare.operand);
  else to.integerOrZero(operandFields[compare.target], compare.operand);
  to.bytes(3, compare.range.key);
  to.integer(2, compareTargets[compare.target]);
  to.integer(1, compareResults[compare.result]);
}

/** Encodes one operation of a transaction. The number of its only field identifies the kind of operation. */
function writeOp(to: Writer, field: number, op: Op): void {
  const before = to.length;
  switch (op.kind) {
    case 'get':
      writeGet(to, op);
      to.message(1, before);
      break;
    case 'put':
      writePut(to, op);
      to.message(2, before);
      break;
    case 'remove':
      writeRemove(to, op);
      to.message(3, before);
      break;
    case 'txn':
      writeTxn(to, op);
      to.message(4, before);
  }
  to.message(field, before);
}
