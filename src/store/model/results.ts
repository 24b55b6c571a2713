import type { GetOp, Op, PutOp, RemoveOp, TxnOp } from './operations.js';

/** The header included in every etcd response. */
export interface Header {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The cluster's revision at the time of the response. For a write, this is the revision of that write. */
  readonly revision: bigint;
  readonly raftTerm: bigint;
}

export interface KeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /**
   * The revision of the put that created the key. It increases each time the key is deleted and re-created.
   */
  readonly createRevision: bigint;
  /** The revision of the latest put. */
  readonly modRevision: bigint;
  /** Starts at 1 when the key is created, and increases by 1 with each put. */
  readonly version: bigint;
  /** The id of the lease that the key is attached to, or 0n if there is none. */
  readonly lease: bigint;
}

export interface GetResult {
  readonly kind: 'get';
  readonly kvs: readonly KeyValue[];
  /** Whether `limit` truncated the result. */
  readonly more: boolean;
  /** The number of keys in the range, regardless of `limit`. */
  readonly count: number;
}

export interface PutResult {
  readonly kind: 'put';
  readonly prevKv?: KeyValue;
}

export interface RemoveResult {
  readonly kind: 'remove';
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

/** The result of a transaction: which branch ran, and the results of that branch's operations in order. */
export type TxnResult<
  Then extends readonly Op[] = readonly Op[],
  Else extends readonly Op[] = readonly Op[],
> =
  | { readonly kind: 'txn'; readonly succeeded: true; readonly responses: ResultsOf<Then> }
  | { readonly kind: 'txn'; readonly succeeded: false; readonly responses: ResultsOf<Else> };

/** The result type of an operation. */
export type ResultOf<O extends Op> = O extends GetOp
  ? GetResult
  : O extends PutOp
    ? PutResult
    : O extends RemoveOp
      ? RemoveResult
      : O extends TxnOp<infer Then, infer Else>
        ? TxnResult<Then, Else>
        : never;

export type ResultsOf<Ops extends readonly Op[]> = { readonly [I in keyof Ops]: ResultOf<Ops[I]> };

export type OpResult = GetResult | PutResult | RemoveResult | TxnResult;

/** Returns the key-value pairs of all reads among the results. */
export function kvsOf(results: readonly OpResult[]): readonly KeyValue[] {
  const kvs: KeyValue[] = [];
  for (const result of results) if (result.kind === 'get') for (const kv of result.kvs) kvs.push(kv);
  return kvs;
}

/** A result together with its response header. */
export type WithHeader<T> = T & { readonly header: Header };

export interface StoreEvent {
  readonly type: 'put' | 'delete';
  /**
   * The key-value pair. For a delete, only `key` and `modRevision` (the revision of the deletion) are
   * meaningful.
   */
  readonly kv: KeyValue;
  /** The previous key-value pair, if the watch requested it and it has not been compacted. */
  readonly prevKv?: KeyValue;
}
