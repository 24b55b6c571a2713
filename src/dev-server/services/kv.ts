import type { Engine } from '../../transport/memory/engine.js';
import { etcdError } from '../../transport/memory/etcd-error.js';
import type { Compare, GetOp, Op, PutOp, RemoveOp, TxnOp } from '../../store/model/operations.js';
import type {
  WithHeader,
  GetResult,
  Header,
  OpResult,
  RemoveResult,
  TxnResult,
} from '../../store/model/results.js';
import { TransportError } from '../../store/transport.js';
import {
  type Compare as CompareRequest,
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type KV,
  type PutRequest,
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type RangeResponse,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
  type TxnResponse,
} from '../etcd-api.js';
import type { Encodable, Service } from '../rpc.js';
import { keyRange } from './key-range.js';

export function kvService(engine: Engine): Service<KV> {
  return {
    range: (request) => toRangeResponse(engine.execute('get', getOp(request))),
    put: (request) => engine.execute('put', putOp(request)),
    deleteRange: (request) => toDeleteResponse(engine.execute('remove', removeOp(request))),
    txn: (request) => toTxnResponse(engine.execute('txn', txnOp(request))),
    compact: ({ revision, physical }) => engine.execute('compact', { revision, physical }),
  };
}

function getOp(request: RangeRequest): GetOp {
  const target = sortTargets.get(request.sortTarget);
  const order = sortOrders.get(request.sortOrder);
  if (!target || !order) throw new TransportError('invalid-argument', 'etcdserver: invalid sort option');
  const isSorted = target !== 'key' || request.sortOrder !== SortOrder.NONE;
  return {
    kind: 'get',
    range: keyRange(request),
    limit: Number(request.limit),
    revision: request.revision,
    ...(isSorted && { sort: [target, order] }),
    serializable: request.serializable,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: request.minModRevision,
    maxModRevision: request.maxModRevision,
    minCreateRevision: request.minCreateRevision,
    maxCreateRevision: request.maxCreateRevision,
  };
}

type Sort = NonNullable<GetOp['sort']>;

const sortTargets = new Map<SortTarget, Sort[0]>([
  [SortTarget.KEY, 'key'],
  [SortTarget.VERSION, 'version'],
  [SortTarget.CREATE, 'create'],
  [SortTarget.MOD, 'mod'],
  [SortTarget.VALUE, 'value'],
]);

const sortOrders = new Map<SortOrder, Sort[1]>([
  [SortOrder.NONE, 'ascend'],
  [SortOrder.ASCEND, 'ascend'],
  [SortOrder.DESCEND, 'descend'],
]);

function putOp({ key, value, lease, prevKv, ignoreValue, ignoreLease }: PutRequest): PutOp {
  return { kind: 'put', key, value, lease, prevKv, ignoreValue, ignoreLease };
}

function removeOp(request: DeleteRangeRequest): RemoveOp {
  return { kind: 'remove', range: keyRange(request), prevKv: request.prevKv };
}

function txnOp({ compare, success, failure }: TxnRequest): TxnOp {
  return { kind: 'txn', if: compare.map(comparison), then: success.map(innerOp), else: failure.map(innerOp) };
}

function innerOp({ request }: RequestOp): Op {
  switch (request.case) {
    case 'requestRange':
      return getOp(request.value);
    case 'requestPut':
      return putOp(request.value);
    case 'requestDeleteRange':
      return removeOp(request.value);
    case 'requestTxn':
      return txnOp(request.value);
    case undefined:
      throw etcdError('keyNotFound'); // etcd returns this error for an empty operation
  }
}

/** As in etcd, an operand for another target counts as zero. */
function comparison(request: CompareRequest): Compare {
  const target = targets.get(request.target);
  const result = results.get(request.result);
  if (!target || !result)
    throw new TransportError(
      'invalid-argument',
      `invalid comparison with target ${request.target} and result ${request.result}`,
    );
  const range = keyRange(request);
  const operand = request.targetUnion;
  if (target === 'value')
    return { range, result, target, operand: operand.case === target ? operand.value : new Uint8Array() };
  return { range, result, target, operand: operand.case === target ? operand.value : 0n };
}

const targets = new Map<Target, Compare['target']>([
  [Target.VERSION, 'version'],
  [Target.CREATE, 'createRevision'],
  [Target.MOD, 'modRevision'],
  [Target.VALUE, 'value'],
  [Target.LEASE, 'lease'],
]);

const results = new Map<Result, Compare['result']>([
  [Result.EQUAL, '='],
  [Result.GREATER, '>'],
  [Result.LESS, '<'],
  [Result.NOT_EQUAL, '!='],
]);

/**
 * Builds a transaction response. Each result carries the revision at which its operation ran. Operations
 * before the first change report the previous revision, and all others report the transaction's new revision.
 */
function toTxnResponse(result: WithHeader<TxnResult>): Encodable<TxnResponse> {
  const after = result.header.revision;
  let revision = hasChanged(result) ? after - 1n : after;
  const toResponseOp = (each: OpResult): Encodable<ResponseOp> => {
    if (each.kind !== 'txn' && hasChanged(each)) revision = after;
    const own = { header: { revision } };
    switch (each.kind) {
      case 'get':
        return { response: { case: 'responseRange', value: toRangeResponse({ ...each, ...own }) } };
      case 'put':
        return { response: { case: 'responsePut', value: { ...each, ...own } } };
      case 'remove':
        return { response: { case: 'responseDeleteRange', value: toDeleteResponse({ ...each, ...own }) } };
      case 'txn':
        return { response: { case: 'responseTxn', value: toBranchResponse({ ...each, header: {} }) } };
    }
  };
  const toBranchResponse = (txn: WithPartialHeader<TxnResult>): Encodable<TxnResponse> => ({
    ...txn,
    responses: txn.responses.map(toResponseOp),
  });
  return toBranchResponse(result);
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
}: WithPartialHeader<GetResult>): Encodable<RangeResponse> {
  return { header, kvs: [...kvs], more, count: BigInt(count) };
}

function toDeleteResponse(result: WithPartialHeader<RemoveResult>): Encodable<DeleteRangeResponse> {
  return { header: result.header, deleted: BigInt(result.deleted), prevKvs: [...result.prevKvs] };
}
