import type { MemberStatus } from '../../../store/admin/admin-calls.js';
import type {
  WithHeader,
  GetResult,
  Header,
  KeyValue,
  OpResult,
  PutResult,
  RemoveResult,
  StoreEvent,
  TxnResult,
} from '../../../store/model/results.js';
import type { Calls, KeepAliveMessage, WatchMessage } from '../../../store/transport.js';
import { MalformedMessage, Reader } from './reader.js';

/**
 * Decodes etcd's response messages. The field numbers come from etcd's `rpc.proto` and `kv.proto`; field 1 of
 * every response is the header. Unknown fields are skipped, because later etcd versions may add some.
 */

/**
 * Decodes a top-level response with `read` and adds its header. Results nested in a transaction have no
 * header.
 */
export function readResponse<T extends object>(
  message: Uint8Array,
  read: (from: Reader) => T,
): WithHeader<T> {
  return Object.assign(read(new Reader(message)), { header: readHeaderOf(message) });
}

/** Decodes the response to a key-value request, which proves nothing without the revision in its header. */
export function readKvResponse<T extends object>(
  message: Uint8Array,
  read: (from: Reader) => T,
): WithHeader<T> {
  const header = findHeader(message);
  if (!header) throw new MalformedMessage('the response has no header');
  return Object.assign(read(new Reader(message)), { header });
}

/** Decodes a missing header as an empty one. `etcd grpc-proxy` omits it when it rejects a watch. */
export function readHeaderOf(message: Uint8Array): Header {
  return findHeader(message) ?? readHeader(new Reader(noBytes));
}

function findHeader(message: Uint8Array): Header | undefined {
  const from = new Reader(message);
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 1) return from.message(readHeader);
    from.skip();
  }
  return undefined;
}

export function readGet(from: Reader): GetResult {
  const kvs: KeyValue[] = [];
  let more = false;
  let count = 0;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) kvs.push(from.message(readKeyValue));
    else if (field === 3) more = from.flag();
    else if (field === 4) count = from.integer();
    else from.skip();
  }
  return { kind: 'get', kvs, more, count };
}

export function readPut(from: Reader): PutResult {
  let prevKv: KeyValue | undefined;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) prevKv = from.message(readKeyValue);
    else from.skip();
  }
  return prevKv ? { kind: 'put', prevKv } : { kind: 'put' };
}

export function readRemove(from: Reader): RemoveResult {
  const prevKvs: KeyValue[] = [];
  let deleted = 0;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) deleted = from.integer();
    else if (field === 3) prevKvs.push(from.message(readKeyValue));
    else from.skip();
  }
  return { kind: 'remove', deleted, prevKvs };
}

export function readTxn(from: Reader): TxnResult {
  const responses: OpResult[] = [];
  let succeeded = false;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) succeeded = from.flag();
    else if (field === 3) responses.push(from.message(readOpResult));
    else from.skip();
  }
  return { kind: 'txn', succeeded, responses };
}

export function readWatchMessage(message: Uint8Array): WatchMessage {
  const from = new Reader(message);
  const events: StoreEvent[] = [];
  let watchId = 0n;
  let created = false;
  let canceled = false;
  let compactRevision = 0n;
  let cancelReason = '';
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) watchId = from.int64();
    else if (field === 3) created = from.flag();
    else if (field === 4) canceled = from.flag();
    else if (field === 5) compactRevision = from.int64();
    else if (field === 6) cancelReason = from.text();
    else if (field === 11) events.push(from.message(readEvent));
    else from.skip();
  }
  const header = readHeaderOf(message);
  return { header, watchId, created, canceled, cancelReason, compactRevision, events };
}

/** Decodes the response to a lease grant or renewal. */
export function readLease(message: Uint8Array): KeepAliveMessage {
  const from = new Reader(message);
  let lease = 0n;
  let ttlSeconds = 0;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) lease = from.int64();
    else if (field === 3) ttlSeconds = Number(from.int64());
    else from.skip();
  }
  return { header: readHeaderOf(message), lease, ttlSeconds };
}

export function readTimeToLive(from: Reader): Omit<Calls['leaseTimeToLive']['response'], 'header'> {
  const keys: Uint8Array[] = [];
  let id = 0n;
  let ttlSeconds = 0;
  let grantedTtlSeconds = 0;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) id = from.int64();
    else if (field === 3) ttlSeconds = Number(from.int64());
    else if (field === 4) grantedTtlSeconds = Number(from.int64());
    else if (field === 5) keys.push(from.bytes());
    else from.skip();
  }
  return { id, ttlSeconds, grantedTtlSeconds, keys };
}

/** Decodes the ids in a lease list response. */
export function readLeaseIds(from: Reader): bigint[] {
  const ids: bigint[] = [];
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) ids.push(from.message(readLeaseId));
    else from.skip();
  }
  return ids;
}

function readLeaseId(from: Reader): bigint {
  let id = 0n;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 1) id = from.int64();
    else from.skip();
  }
  return id;
}

export function readStatus(from: Reader): Omit<Calls['status']['response'], 'header'> {
  const { version, dbSizeBytes, dbSizeInUseBytes, leader, dbSizeQuotaBytes } = readMemberStatus(from);
  return {
    version,
    dbSizeBytes,
    dbSizeInUseBytes,
    leader,
    ...(dbSizeQuotaBytes !== undefined && { dbSizeQuotaBytes }),
  };
}

export function readMemberStatus(from: Reader): Omit<MemberStatus, 'header'> {
  const errors: string[] = [];
  const status = {
    version: '',
    dbSizeBytes: 0n,
    dbSizeInUseBytes: 0n,
    leader: 0n,
    raftTerm: 0n,
    raftIndex: 0n,
    raftAppliedIndex: 0n,
    isLearner: false,
    errors,
  };
  let dbSizeQuotaBytes = 0n;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) status.version = from.text();
    else if (field === 3) status.dbSizeBytes = from.int64();
    else if (field === 4) status.leader = from.uint64();
    else if (field === 5) status.raftIndex = from.uint64();
    else if (field === 6) status.raftTerm = from.uint64();
    else if (field === 7) status.raftAppliedIndex = from.uint64();
    else if (field === 8) errors.push(from.text());
    else if (field === 9) status.dbSizeInUseBytes = from.int64();
    else if (field === 10) status.isLearner = from.flag();
    else if (field === 12) dbSizeQuotaBytes = from.int64();
    else from.skip();
  }
  return dbSizeQuotaBytes === 0n ? status : { ...status, dbSizeQuotaBytes };
}

/** Decodes the token in a login response. */
export function readToken(message: Uint8Array): string {
  const from = new Reader(message);
  let token = '';
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 2) token = from.text();
    else from.skip();
  }
  return token;
}

function readHeader(from: Reader): Header {
  let clusterId = 0n;
  let memberId = 0n;
  let revision = 0n;
  let raftTerm = 0n;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 1) clusterId = from.uint64();
    else if (field === 2) memberId = from.uint64();
    else if (field === 3) revision = from.int64();
    else if (field === 4) raftTerm = from.uint64();
    else from.skip();
  }
  return { clusterId, memberId, revision, raftTerm };
}

function readKeyValue(from: Reader): KeyValue {
  let key = noBytes;
  let value = noBytes;
  let createRevision = 0n;
  let modRevision = 0n;
  let version = 0n;
  let lease = 0n;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 1) key = from.bytes();
    else if (field === 2) createRevision = from.int64();
    else if (field === 3) modRevision = from.int64();
    else if (field === 4) version = from.int64();
    else if (field === 5) value = from.bytes();
    else if (field === 6) lease = from.int64();
    else from.skip();
  }
  return { key, value, createRevision, modRevision, version, lease };
}

/** Safe to share, because an empty array has no elements to mutate. */
const noBytes: Uint8Array = new Uint8Array();

/**
 * Decodes the result of one operation in a transaction. The field number identifies the kind of operation.
 */
function readOpResult(from: Reader): OpResult {
  let result: OpResult | undefined;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 1) result = from.message(readGet);
    else if (field === 2) result = from.message(readPut);
    else if (field === 3) result = from.message(readRemove);
    else if (field === 4) result = from.message(readTxn);
    else from.skip();
  }
  if (!result) throw new MalformedMessage('an operation of the transaction has no result');
  return result;
}

function readEvent(from: Reader): StoreEvent {
  let type: StoreEvent['type'] = 'put';
  let kv: KeyValue | undefined;
  let prevKv: KeyValue | undefined;
  for (let field = from.field(); field !== 0; field = from.field()) {
    if (field === 1) type = from.integer() === 0 ? 'put' : 'delete';
    else if (field === 2) kv = from.message(readKeyValue);
    else if (field === 3) prevKv = from.message(readKeyValue);
    else from.skip();
  }
  if (!kv) throw new MalformedMessage('an event has no key');
  return prevKv ? { type, kv, prevKv } : { type, kv };
}
