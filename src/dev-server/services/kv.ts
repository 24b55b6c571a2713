import type { Engine } from '../../transport/memory/engine.js';
import { etcdError } from '../../transport/memory/etcd-error.js';
import type { Compare, GetOp, Op, PutOp, RemoveOp, TxnOp } from '../../store/model/operations.js';
import type {
  WithHeader,
  GetResult,
  Header,
  OpResult,
  PutResult,
  RemoveResult,
  TxnResult,
} from '../../store/model/results.js';
import {
  bool,
  bytes,
  type Field,
  int64,
  list,
  Message,
  nested,
  type EncodableOf,
  type ValuesOf,
  enumField,
} from '../message.js';
import { type Rpc, unary } from '../rpc.js';
import { header, HeaderResponse, keyRange, keyValue } from './responses.js';

const RangeRequest = new Message({
  key: bytes(1),
  range_end: bytes(2),
  limit: int64(3),
  revision: int64(4),
  sort_order: enumField(5, ['NONE', 'ASCEND', 'DESCEND']),
  sort_target: enumField(6, ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE']),
  serializable: bool(7),
  keys_only: bool(8),
  count_only: bool(9),
  min_mod_revision: int64(10),
  max_mod_revision: int64(11),
  min_create_revision: int64(12),
  max_create_revision: int64(13),
});

const RangeResponse = new Message({
  header,
  kvs: list(keyValue(2)),
  more: bool(3),
  count: int64(4),
});

const PutRequest = new Message({
  key: bytes(1),
  value: bytes(2),
  lease: int64(3),
  prev_kv: bool(4),
  ignore_value: bool(5),
  ignore_lease: bool(6),
});

const PutResponse = new Message({ header, prev_kv: keyValue(2) });

const DeleteRangeRequest = new Message({ key: bytes(1), range_end: bytes(2), prev_kv: bool(3) });

const DeleteRangeResponse = new Message({
  header,
  deleted: int64(2),
  prev_kvs: list(keyValue(3)),
});

const CompareMessage = new Message({
  result: enumField(1, ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL']),
  target: enumField(2, ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE']),
  key: bytes(3),
  version: int64(4),
  create_revision: int64(5),
  mod_revision: int64(6),
  value: bytes(7),
  lease: int64(8),
  range_end: bytes(64),
});

/** Declared explicitly because transactions are recursive, so TypeScript cannot infer the type. */
interface TxnRequestValues {
  readonly compare: readonly ValuesOf<typeof CompareMessage>[];
  readonly success: readonly ValuesOf<typeof RequestOp>[];
  readonly failure: readonly ValuesOf<typeof RequestOp>[];
}

const innerRequest: Field<TxnRequestValues | undefined> = nested(4, () => TxnRequest);

/** A protobuf `oneof`. */
const RequestOp = new Message({
  request_range: nested(1, () => RangeRequest),
  request_put: nested(2, () => PutRequest),
  request_delete_range: nested(3, () => DeleteRangeRequest),
  request_txn: innerRequest,
});

/**
 * The engine's limit on the operations in a list and its enclosing lists combined. It is also enforced here,
 * during decoding, because a request within the size limit can contain a million operations. Decoding them
 * all would take hundreds of megabytes, or overflow the stack if they are nested.
 */
const maxOps = 128;

/**
 * The number of operations in the lists being decoded. One counter is enough, because decoding is
 * synchronous.
 */
let enclosingOps = 0;

function withinLimit<T>(ops: number, read: () => T): T {
  if (enclosingOps + ops > maxOps) throw etcdError('tooManyOps');
  enclosingOps += ops;
  try {
    return read();
  } finally {
    enclosingOps -= ops;
  }
}

function operations<T, S>(field: Field<readonly T[], S>): Field<readonly T[], S> {
  return {
    ...field,
    read: (from, before) => withinLimit((before?.length ?? 0) + 1, () => field.read(from, before)),
    fromJson: (json) => withinLimit(Array.isArray(json) ? json.length : 0, () => field.fromJson(json)),
  };
}

const TxnRequest = new Message({
  compare: operations(list(nested(1, () => CompareMessage))),
  success: operations(list(nested(2, () => RequestOp))),
  failure: operations(list(nested(3, () => RequestOp))),
});

interface EncodableTxnResponse {
  readonly header?: Partial<Header>;
  readonly succeeded?: boolean;
  readonly responses?: readonly EncodableOf<typeof ResponseOp>[];
}

const innerResponse: Field<unknown, EncodableTxnResponse | undefined> = nested(4, () => TxnResponse);

/** A protobuf `oneof`. */
const ResponseOp = new Message({
  response_range: nested(1, () => RangeResponse),
  response_put: nested(2, () => PutResponse),
  response_delete_range: nested(3, () => DeleteRangeResponse),
  response_txn: innerResponse,
});

const TxnResponse = new Message({
  header,
  succeeded: bool(2),
  responses: list(nested(3, () => ResponseOp)),
});

const CompactionRequest = new Message({ revision: int64(1), physical: bool(2) });

export function kvService(engine: Engine): readonly Rpc[] {
  const name = (method: string, httpMethod: string): Pick<Rpc, 'path' | 'httpPaths'> => ({
    path: `/etcdserverpb.KV/${method}`,
    httpPaths: [`/v3/kv/${httpMethod}`],
  });
  return [
    unary({ ...name('Range', 'range'), request: RangeRequest, response: RangeResponse }, (request) =>
      toRangeResponse(engine.execute('get', getOp(request))),
    ),
    unary({ ...name('Put', 'put'), request: PutRequest, response: PutResponse }, (request) =>
      toPutResponse(engine.execute('put', putOp(request))),
    ),
    unary(
      { ...name('DeleteRange', 'deleterange'), request: DeleteRangeRequest, response: DeleteRangeResponse },
      (request) => toDeleteResponse(engine.execute('remove', removeOp(request))),
    ),
    unary({ ...name('Txn', 'txn'), request: TxnRequest, response: TxnResponse }, (request) =>
      toTxnResponse(engine.execute('txn', txnOp(request))),
    ),
    unary(
      { ...name('Compact', 'compaction'), request: CompactionRequest, response: HeaderResponse },
      (request) => engine.execute('compact', request),
    ),
  ];
}

function getOp(request: ValuesOf<typeof RangeRequest>): GetOp {
  const { sort_target: target, sort_order: order } = request;
  const isSorted = target !== 'KEY' || order !== 'NONE';
  return {
    kind: 'get',
    range: keyRange(request),
    limit: Number(request.limit),
    revision: request.revision,
    ...(isSorted && { sort: [sortTargets[target], order === 'DESCEND' ? 'descend' : 'ascend'] }),
    serializable: request.serializable,
    keysOnly: request.keys_only,
    countOnly: request.count_only,
    minModRevision: request.min_mod_revision,
    maxModRevision: request.max_mod_revision,
    minCreateRevision: request.min_create_revision,
    maxCreateRevision: request.max_create_revision,
  };
}

const sortTargets = { KEY: 'key', VERSION: 'version', CREATE: 'create', MOD: 'mod', VALUE: 'value' } as const;

function putOp(request: ValuesOf<typeof PutRequest>): PutOp {
  const { key, value, lease, prev_kv: prevKv } = request;
  const { ignore_value: ignoreValue, ignore_lease: ignoreLease } = request;
  return { kind: 'put', key, value, lease, prevKv, ignoreValue, ignoreLease };
}

function removeOp(request: ValuesOf<typeof DeleteRangeRequest>): RemoveOp {
  return { kind: 'remove', range: keyRange(request), prevKv: request.prev_kv };
}

function txnOp({ compare, success, failure }: TxnRequestValues): TxnOp {
  return { kind: 'txn', if: compare.map(comparison), then: success.map(innerOp), else: failure.map(innerOp) };
}

function innerOp(op: ValuesOf<typeof RequestOp>): Op {
  if (op.request_range) return getOp(op.request_range);
  if (op.request_put) return putOp(op.request_put);
  if (op.request_delete_range) return removeOp(op.request_delete_range);
  if (op.request_txn) return txnOp(op.request_txn);
  throw etcdError('keyNotFound'); // etcd returns this error for an empty operation
}

function comparison(request: ValuesOf<typeof CompareMessage>): Compare {
  const { target } = request;
  const common = { range: keyRange(request), result: results[request.result] };
  switch (target) {
    case 'VERSION':
      return { ...common, target: 'version', operand: request.version };
    case 'CREATE':
      return { ...common, target: 'createRevision', operand: request.create_revision };
    case 'MOD':
      return { ...common, target: 'modRevision', operand: request.mod_revision };
    case 'VALUE':
      return { ...common, target: 'value', operand: request.value };
    case 'LEASE':
      return { ...common, target: 'lease', operand: request.lease };
  }
}

const results = { EQUAL: '=', GREATER: '>', LESS: '<', NOT_EQUAL: '!=' } as const;

/**
 * Builds a transaction response. Each result carries the revision at which its operation ran. Operations
 * before the first change report the previous revision, and all others report the transaction's new revision.
 */
function toTxnResponse({ header, ...result }: WithHeader<TxnResult>): EncodableTxnResponse {
  const after = header.revision;
  let revision = hasChanged(result) ? after - 1n : after;
  const toResponseOp = (each: OpResult): EncodableOf<typeof ResponseOp> => {
    if (each.kind !== 'txn' && hasChanged(each)) revision = after;
    switch (each.kind) {
      case 'get':
        return { response_range: toRangeResponse({ ...each, header: { revision } }) };
      case 'put':
        return { response_put: toPutResponse({ ...each, header: { revision } }) };
      case 'remove':
        return { response_delete_range: toDeleteResponse({ ...each, header: { revision } }) };
      case 'txn':
        return { response_txn: { header: {}, ...toBranchResponse(each) } };
    }
  };
  const toBranchResponse = ({ succeeded, responses }: TxnResult): EncodableTxnResponse => ({
    succeeded,
    responses: responses.map(toResponseOp),
  });
  return { header, ...toBranchResponse(result) };
}

function hasChanged(result: OpResult): boolean {
  if (result.kind === 'txn') return result.responses.some(hasChanged);
  return result.kind === 'put' || (result.kind === 'remove' && result.deleted > 0);
}

type WithPartialHeader<T> = T & { readonly header: Partial<Header> };

function toRangeResponse({
  header,
  kvs,
  more,
  count,
}: WithPartialHeader<GetResult>): EncodableOf<typeof RangeResponse> {
  return { header, kvs, more, count: BigInt(count) };
}

function toPutResponse({ header, prevKv }: WithPartialHeader<PutResult>): EncodableOf<typeof PutResponse> {
  return { header, prev_kv: prevKv };
}

function toDeleteResponse(result: WithPartialHeader<RemoveResult>): EncodableOf<typeof DeleteRangeResponse> {
  return { header: result.header, deleted: BigInt(result.deleted), prev_kvs: result.prevKvs };
}
