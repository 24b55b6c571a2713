import { isUint8Array } from 'node:util/types';
import { type Bytes, toBytes } from '../../base/bytes.js';
import { checkInt64, checkIntegerRange } from '../../base/numbers.js';

/**
 * Store operations as plain values, which can be built ahead of time and sent with `store.do` or inside
 * `store.txn`. The builders validate their arguments and fill in all defaults, so they return exactly what is
 * sent.
 */

/**
 * A single key if `end` is omitted, or the keys from `key` (inclusive) to `end` (exclusive). An `end` of one
 * zero byte means no upper bound.
 */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly end?: Uint8Array;
}

/** A single key, or a range returned by `prefix`, `range` or `fromKey`. */
export type RangeLike = Bytes | KeyRange;

const zeroByte: Uint8Array = new Uint8Array([0]);

/**
 * Returns the range of all keys that start with `start`, or of all keys if `start` is empty. For example,
 * `/test/` matches `/test/key1` but not `/testspam`.
 */
export function prefix(start: Bytes): KeyRange {
  const key = toBytes(start, 'prefix');
  return key.length === 0 ? { key: zeroByte, end: zeroByte } : { key, end: prefixEnd(key) };
}

/** Returns the range of all keys `k` with `from <= k < end`. */
export function range(from: Bytes, end: Bytes): KeyRange {
  return { key: toBytes(from, 'key', 1), end: toBytes(end, 'range end', 1) };
}

/** Returns the range of all keys greater than or equal to `key`. */
export function fromKey(key: Bytes): KeyRange {
  return { key: toBytes(key, 'key', 1), end: zeroByte };
}

/**
 * Returns the smallest key greater than every key with this prefix, by incrementing the last byte that is not
 * 0xff. If all bytes are 0xff, returns the marker for "no upper bound".
 */
export function prefixEnd(key: Uint8Array): Uint8Array {
  for (let i = key.length - 1; i >= 0; i--) {
    const byte = key[i] ?? 0xff;
    if (byte === 0xff) continue;
    const end = toBytes(i === key.length - 1 ? key : key.subarray(0, i + 1));
    end[i] = byte + 1;
    return end;
  }
  return zeroByte;
}

const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const;
const sortOrders = ['ascend', 'descend'] as const;
/** @useDeclaredType */
export type SortTarget = (typeof sortTargets)[number];
/** @useDeclaredType */
export type SortOrder = (typeof sortOrders)[number];

export interface GetOptions {
  /**
   * The maximum number of pairs to return, or 0 for no limit. `count` in the result ignores this limit.
   * @default 0
   */
  readonly limit?: number | undefined;
  /** The revision to read at, or 0n for the latest. @default 0n */
  readonly revision?: bigint | undefined;
  /** The sort order of the pairs. @default by key, ascending */
  readonly sort?: readonly [SortTarget, SortOrder] | undefined;
  /**
   * Reads from one member's local data without consulting the others. The result may be stale. @default false
   */
  readonly serializable?: boolean | undefined;
  /** Omits the values. Since etcd 3.7, it also omits the leases, so `lease` is 0n. @default false */
  readonly keysOnly?: boolean | undefined;
  /** Returns only the count. @default false */
  readonly countOnly?: boolean | undefined;
  /**
   * This option and the next three filter the pairs by revision. The bounds are inclusive, and 0n means no
   * bound. @default 0n
   */
  readonly minModRevision?: bigint | undefined;
  readonly maxModRevision?: bigint | undefined;
  readonly minCreateRevision?: bigint | undefined;
  readonly maxCreateRevision?: bigint | undefined;
}

export interface PutOptions {
  /** The lease to attach the key to. 0n detaches the key from its lease. @default 0n */
  readonly lease?: bigint | undefined;
  /** Returns the previous key-value pair. @default false */
  readonly prevKv?: boolean | undefined;
  /** Keeps the key's current value. The key must exist. @default false */
  readonly ignoreValue?: boolean | undefined;
  /** Keeps the key's current lease. The key must exist. @default false */
  readonly ignoreLease?: boolean | undefined;
}

export interface RemoveOptions {
  /** Returns the deleted key-value pairs. @default false */
  readonly prevKv?: boolean | undefined;
}

export interface GetOp {
  readonly kind: 'get';
  readonly range: KeyRange;
  readonly limit: number;
  readonly revision: bigint;
  readonly sort?: readonly [SortTarget, SortOrder];
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: bigint;
  readonly maxModRevision: bigint;
  readonly minCreateRevision: bigint;
  readonly maxCreateRevision: bigint;
}

export interface PutOp {
  readonly kind: 'put';
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface RemoveOp {
  readonly kind: 'remove';
  readonly range: KeyRange;
  readonly prevKv: boolean;
}

export interface TxnOp<
  Then extends readonly Op[] = readonly Op[],
  Else extends readonly Op[] = readonly Op[],
> {
  readonly kind: 'txn';
  readonly if: readonly Compare[];
  readonly then: Then;
  readonly else: Else;
}

export type Op = GetOp | PutOp | RemoveOp | TxnOp;

export function get(target: RangeLike, options: GetOptions = {}): GetOp {
  const { limit = 0, sort } = options;
  const op: GetOp = {
    kind: 'get',
    range: toRange(target),
    limit: checkIntegerRange(limit, 'limit', { min: 0 }),
    revision: revisionOption(options.revision, 'revision'),
    serializable: options.serializable ?? false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: revisionOption(options.minModRevision, 'minModRevision'),
    maxModRevision: revisionOption(options.maxModRevision, 'maxModRevision'),
    minCreateRevision: revisionOption(options.minCreateRevision, 'minCreateRevision'),
    maxCreateRevision: revisionOption(options.maxCreateRevision, 'maxCreateRevision'),
  };
  return sort ? Object.assign(op, { sort: checkedSort(sort) }) : op;
}

export function put(key: Bytes, value: Bytes, options: PutOptions = {}): PutOp {
  const { lease = 0n, prevKv = false, ignoreValue = false, ignoreLease = false } = options;
  const bytes = toBytes(value);
  // The server also rejects these two combinations, but these messages identify the argument.
  if (ignoreValue && bytes.length > 0) throw new TypeError('the value must be empty when ignoreValue is set');
  if (ignoreLease && lease !== 0n) throw new TypeError('lease must not be specified when ignoreLease is set');
  checkInt64(lease, 'lease');
  return { kind: 'put', key: toBytes(key, 'key', 1), value: bytes, lease, prevKv, ignoreValue, ignoreLease };
}

export function remove(target: RangeLike, options: RemoveOptions = {}): RemoveOp {
  return { kind: 'remove', range: toRange(target), prevKv: options.prevKv ?? false };
}

export interface TxnParts<Then extends readonly Op[], Else extends readonly Op[]> {
  /** The comparisons, all of which must succeed for `then` to run. @default [] (always true) */
  readonly if?: readonly Compare[] | undefined;
  readonly then?: Then | undefined;
  readonly else?: Else | undefined;
}

/**
 * Builds a transaction. All comparisons, including those of nested transactions, see the state before the
 * transaction. All writes share one revision.
 */
export function txn<const Then extends readonly Op[] = [], const Else extends readonly Op[] = []>(
  parts: TxnParts<Then, Else>,
): TxnOp<Then, Else> {
  checkParts(parts);
  // An omitted branch is empty, which matches the default of its type parameter.
  return {
    kind: 'txn',
    if: parts.if ?? [],
    then: parts.then ?? ([] as readonly Op[] as Then),
    else: parts.else ?? ([] as readonly Op[] as Else),
  };
}

/**
 * Validates a transaction early, because the transport would detect the mistake only after the request counts
 * as sent.
 *
 * @throws TypeError
 */
function checkParts({
  if: compares = [],
  then = [],
  else: otherwise = [],
}: TxnParts<readonly Op[], readonly Op[]>): void {
  if (![compares, then, otherwise].every(Array.isArray))
    throw new TypeError('if, then and else of a transaction must be arrays, such as [put(key, value)]');
  compares.forEach((each: unknown, i) => {
    if (fieldsOf(each).target === undefined)
      throw new TypeError(`if[${i}] must be a comparison built with compare.*`);
  });
  for (const op of then) checkOp(op);
  for (const op of otherwise) checkOp(op);
}

/** @throws TypeError unless `op` has the shape of a value returned by `get`, `put`, `remove` or `txn` */
export function checkOp(op: unknown): void {
  const fields = fieldsOf(op);
  const { kind } = fields;
  const isValid =
    (kind === 'put' && 'key' in fields && 'value' in fields) ||
    ((kind === 'get' || kind === 'remove') && 'range' in fields) ||
    (kind === 'txn' && 'then' in fields);
  if (!isValid) throw new TypeError('an operation must be built with get(), put(), remove() or txn()');
}

function fieldsOf(value: unknown): { readonly kind?: unknown; readonly target?: unknown } {
  return typeof value === 'object' && value !== null ? value : {};
}

export type CompareResult = '=' | '!=' | '<' | '>';

export type Compare = NumberCompare | ValueCompare;

export interface NumberCompare {
  readonly target: 'version' | 'createRevision' | 'modRevision' | 'lease';
  readonly range: KeyRange;
  readonly result: CompareResult;
  readonly operand: bigint;
}

export interface ValueCompare {
  readonly target: 'value';
  readonly range: KeyRange;
  readonly result: CompareResult;
  readonly operand: Uint8Array;
}

const results: ReadonlySet<string> = new Set<CompareResult>(['=', '!=', '<', '>']);

/** @inline */
type CompareNumber = (target: RangeLike, result: CompareResult, operand: bigint) => NumberCompare;

function compareNumber(target: NumberCompare['target']): CompareNumber {
  const what = `the operand of compare.${target}`;
  return (range, result, operand) => {
    checkInt64(operand, what);
    if (!results.has(result)) throw unknownResult(result);
    return { target, range: toRange(range), result, operand };
  };
}

/**
 * Builds the comparisons of a transaction. For a range, every key in the range must satisfy the comparison. A
 * missing key (or an empty range) has a version, revisions and lease of 0, and any comparison of its value
 * fails.
 */
export const compare: {
  readonly version: CompareNumber;
  readonly createRevision: CompareNumber;
  readonly modRevision: CompareNumber;
  readonly lease: CompareNumber;
  readonly value: (target: RangeLike, result: CompareResult, operand: Bytes) => ValueCompare;
} = {
  version: compareNumber('version'),
  createRevision: compareNumber('createRevision'),
  modRevision: compareNumber('modRevision'),
  lease: compareNumber('lease'),
  value: (target, result, operand) => {
    if (!results.has(result)) throw unknownResult(result);
    return { target: 'value', range: toRange(target), result, operand: toBytes(operand, 'operand') };
  },
};

function unknownResult(result: unknown): TypeError {
  return new TypeError(`unknown comparison ${JSON.stringify(result)}`);
}

function checkedSort([target, order]: readonly [SortTarget, SortOrder]): readonly [SortTarget, SortOrder] {
  // etcd would silently fall back to sorting by key, ascending.
  if (!sortTargets.includes(target)) throw new TypeError(`unknown sort target ${JSON.stringify(target)}`);
  if (!sortOrders.includes(order)) throw new TypeError(`unknown sort order ${JSON.stringify(order)}`);
  return [target, order];
}

export function toRange(target: RangeLike): KeyRange {
  if (typeof target === 'string' || isUint8Array(target)) return { key: toBytes(target, 'key', 1) };
  if (typeof target !== 'object' || !isUint8Array(target.key))
    throw new TypeError('expected a key, or a range built with prefix(), range() or fromKey()');
  const key = toBytes(target.key, 'key', 1);
  return target.end ? { key, end: toBytes(target.end, 'range end') } : { key };
}

/**
 * Validates an optional revision, which defaults to 0n.
 *
 * @throws TypeError, RangeError
 */
export function revisionOption(revision: bigint | undefined, what: string): bigint {
  if (revision === undefined) return 0n;
  if (checkInt64(revision, what) < 0n) throw new RangeError(`${what} must not be negative`);
  return revision;
}

/** A transaction that goes through the Raft log, changes nothing, and needs no permissions. */
export const raftNoOpTxn: TxnOp = txn({ then: [txn({})] });

/**
 * A transaction that a member serves from its own state, with its Raft term in the header. It needs no
 * permissions, whereas some etcd versions restrict `Status` to root.
 */
export const memberProbe: TxnOp = txn({});

/** Returns whether any branch writes. A transaction without writes is treated as a read. */
export function hasWrites({ then, else: otherwise }: TxnOp): boolean {
  const writes = (op: Op): boolean => (op.kind === 'txn' ? hasWrites(op) : op.kind !== 'get');
  return then.some(writes) || otherwise.some(writes);
}

/** Returns the total size of the values that an operation may put, in all its branches. */
export function putBytesOf(op: Op): number {
  if (op.kind !== 'txn') return op.kind === 'put' ? op.value.length : 0;
  const add = (bytes: number, each: Op): number => bytes + putBytesOf(each);
  return op.else.reduce(add, op.then.reduce(add, 0));
}
