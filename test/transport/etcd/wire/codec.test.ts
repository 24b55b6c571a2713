import { basename, join } from 'node:path';

import * as fc from 'fast-check';
import protobuf from 'protobufjs';
import { describe, expect, it } from 'vitest';

import { MalformedMessage } from '../../../../src/transport/etcd/wire/reader.js';
import {
  keepAliveRpc,
  type RpcDefinition,
  toFrame,
  unaryRpcs,
  watchRpc,
} from '../../../../src/transport/etcd/wire/rpcs.js';
import { framePrefixBytes, Writer } from '../../../../src/transport/etcd/wire/writer.js';
import type {
  Compare,
  GetOp,
  KeyRange,
  Op,
  PutOp,
  RemoveOp,
  TxnOp,
} from '../../../../src/store/model/operations.js';
import type { KeepAliveCommand, WatchCommand } from '../../../../src/store/transport.js';
import { keepAliveTranslation, methods, watchTranslation } from './reference/methods.js';

/**
 * Tests the codec against another protobuf implementation, using the definitions that etcd3 ships. For
 * arbitrary values, each implementation must decode what the other encodes.
 */
const definitions = new protobuf.Root();
definitions.resolvePath = (_, name) =>
  join(import.meta.dirname, '../../../../node_modules/etcd3/proto', basename(name));
definitions.loadSync('rpc.proto', { keepCase: true });

const typeOf = (name: string): protobuf.Type => definitions.lookupType(`etcdserverpb.${name}`);
/** The conversion options that etcd3 uses. */
const conversion = { longs: String, enums: String, defaults: true, arrays: true, oneofs: true } as const;

const bytes = fc.uint8Array({ maxLength: 300 });
const key = fc.uint8Array({ minLength: 1, maxLength: 20 });
const int64 = fc.oneof(fc.constant(0n), fc.bigInt(0n, 300n), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n));
const uint64 = fc.oneof(fc.bigInt(0n, 300n), fc.bigInt(0n, 2n ** 64n - 1n));
const whole = fc.oneof(fc.nat(300), fc.maxSafeNat());
const flag = fc.boolean();

const keyRange: fc.Arbitrary<KeyRange> = fc.record({ key, end: key }, { requiredKeys: ['key'] });

const getOp: fc.Arbitrary<GetOp> = fc.record(
  {
    kind: fc.constant('get'),
    range: keyRange,
    limit: whole,
    revision: int64,
    sort: fc.tuple(
      fc.constantFrom('key', 'version', 'create', 'mod', 'value'),
      fc.constantFrom('ascend', 'descend'),
    ),
    serializable: flag,
    keysOnly: flag,
    countOnly: flag,
    minModRevision: int64,
    maxModRevision: int64,
    minCreateRevision: int64,
    maxCreateRevision: int64,
  },
  { noNullPrototype: true },
);

const putOp: fc.Arbitrary<PutOp> = fc.record({
  kind: fc.constant('put'),
  key,
  value: bytes,
  lease: int64,
  prevKv: flag,
  ignoreValue: flag,
  ignoreLease: flag,
});

const removeOp: fc.Arbitrary<RemoveOp> = fc.record({
  kind: fc.constant('remove'),
  range: keyRange,
  prevKv: flag,
});

const result = fc.constantFrom('=', '!=', '<', '>');
const compare: fc.Arbitrary<Compare> = fc.oneof(
  fc.record({
    target: fc.constantFrom('version', 'createRevision', 'modRevision', 'lease'),
    range: keyRange,
    result,
    operand: int64,
  }),
  fc.record({ target: fc.constant('value'), range: keyRange, result, operand: bytes }),
);

const { txn: txnOp } = fc.letrec<{ op: Op; txn: TxnOp }>((tie) => ({
  op: fc.oneof({ maxDepth: 3, withCrossShrink: true }, getOp, putOp, removeOp, tie('txn')),
  txn: fc.record({
    kind: fc.constant('txn'),
    if: fc.array(compare, { maxLength: 3 }),
    then: fc.array(tie('op'), { maxLength: 3 }),
    else: fc.array(tie('op'), { maxLength: 3 }),
  }),
}));

const watchCommand: fc.Arbitrary<WatchCommand> = fc.oneof(
  fc.record({
    kind: fc.constant('create'),
    watchId: int64,
    range: keyRange,
    startRevision: int64,
    prevKv: flag,
    exclude: fc.subarray(['put', 'delete'] as const),
  }),
  fc.record({ kind: fc.constant('cancel'), watchId: int64 }),
  fc.constant({ kind: 'progress' }),
);

const keepAliveCommand: fc.Arbitrary<KeepAliveCommand> = fc.record({ lease: int64 });

describe('an encoded request is decoded correctly by protobufjs', () => {
  const cases: readonly [
    string,
    fc.Arbitrary<never>,
    RpcDefinition<never, unknown>,
    (request: never) => object,
  ][] = [
    ['RangeRequest', getOp, unaryRpcs.get, methods.get.encode],
    ['PutRequest', putOp, unaryRpcs.put, methods.put.encode],
    ['DeleteRangeRequest', removeOp, unaryRpcs.remove, methods.remove.encode],
    ['TxnRequest', txnOp, unaryRpcs.txn, methods.txn.encode],
    [
      'CompactionRequest',
      fc.record({ revision: int64, physical: flag }),
      unaryRpcs.compact,
      methods.compact.encode,
    ],
    [
      'LeaseGrantRequest',
      fc.record({ id: int64, ttlSeconds: whole }),
      unaryRpcs.leaseGrant,
      methods.leaseGrant.encode,
    ],
    ['LeaseRevokeRequest', fc.record({ id: int64 }), unaryRpcs.leaseRevoke, methods.leaseRevoke.encode],
    [
      'LeaseTimeToLiveRequest',
      fc.record({ id: int64, keys: flag }),
      unaryRpcs.leaseTimeToLive,
      methods.leaseTimeToLive.encode,
    ],
    ['LeaseLeasesRequest', fc.constant({}), unaryRpcs.leaseList, methods.leaseList.encode],
    ['StatusRequest', fc.constant({}), unaryRpcs.status, methods.status.encode],
    ['WatchRequest', watchCommand, watchRpc, watchTranslation.encode],
    ['LeaseKeepAliveRequest', keepAliveCommand, keepAliveRpc, keepAliveTranslation.encode],
  ] as never;

  it.each(cases)('%s', async (name, requests, rpc, toEtcd3) => {
    const type = typeOf(name);
    await fc.assert(
      fc.property(requests, (request) => {
        const frame = toFrame(rpc, request);
        expect([frame[0], frame.readUInt32BE(1)]).toEqual([0, frame.length - framePrefixBytes]);
        const read = type.toObject(type.decode(frame.subarray(framePrefixBytes)), conversion);
        expect(read).toEqual(type.toObject(type.fromObject(toEtcd3(request)), conversion));
      }),
      { numRuns: 200 },
    );
  });
});

const header = fc.record({ cluster_id: uint64, member_id: uint64, revision: int64, raft_term: uint64 });
const kv = fc.record({
  key: bytes,
  value: bytes,
  create_revision: int64,
  mod_revision: int64,
  version: int64,
  lease: int64,
});
const maybeKv = fc.option(kv, { nil: undefined });
const some = <T>(each: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(each, { maxLength: 4 });
const range = { header, kvs: some(kv), more: flag, count: whole };
const { txnResponse } = fc.letrec<{ op: object; txnResponse: object }>((tie) => ({
  op: fc.oneof(
    { maxDepth: 3 },
    fc.record({ response_range: fc.record(range) }),
    fc.record({ response_put: fc.record({ prev_kv: maybeKv }) }),
    fc.record({ response_delete_range: fc.record({ deleted: whole, prev_kvs: some(kv) }) }),
    fc.record({ response_txn: tie('txnResponse') }),
  ),
  txnResponse: fc.record({ header, succeeded: flag, responses: some(tie('op')) }),
}));

const responses: readonly [
  string,
  fc.Arbitrary<object>,
  RpcDefinition<never, unknown>,
  (response: never) => unknown,
][] = [
  ['RangeResponse', fc.record(range), unaryRpcs.get, methods.get.decode],
  ['PutResponse', fc.record({ header, prev_kv: maybeKv }), unaryRpcs.put, methods.put.decode],
  [
    'DeleteRangeResponse',
    fc.record({ header, deleted: whole, prev_kvs: some(kv) }),
    unaryRpcs.remove,
    methods.remove.decode,
  ],
  ['TxnResponse', txnResponse, unaryRpcs.txn, methods.txn.decode],
  ['CompactionResponse', fc.record({ header }), unaryRpcs.compact, methods.compact.decode],
  [
    'LeaseGrantResponse',
    fc.record({ header, ID: int64, TTL: whole, error: fc.string() }),
    unaryRpcs.leaseGrant,
    methods.leaseGrant.decode,
  ],
  ['LeaseRevokeResponse', fc.record({ header }), unaryRpcs.leaseRevoke, methods.leaseRevoke.decode],
  [
    'LeaseTimeToLiveResponse',
    fc.record({ header, ID: int64, TTL: fc.integer(), grantedTTL: whole, keys: some(bytes) }),
    unaryRpcs.leaseTimeToLive,
    methods.leaseTimeToLive.decode,
  ],
  [
    'LeaseLeasesResponse',
    fc.record({ header, leases: some(fc.record({ ID: int64 })) }),
    unaryRpcs.leaseList,
    methods.leaseList.decode,
  ],
  [
    'StatusResponse',
    fc.record({ header, version: fc.string(), dbSize: whole, leader: uint64, raftIndex: uint64 }),
    unaryRpcs.status,
    methods.status.decode,
  ],
  [
    'WatchResponse',
    fc.record({
      header,
      watch_id: int64,
      created: flag,
      canceled: flag,
      compact_revision: int64,
      cancel_reason: fc.string(),
      fragment: flag,
      events: some(fc.record({ type: fc.constantFrom('PUT', 'DELETE'), kv, prev_kv: maybeKv })),
    }),
    watchRpc,
    watchTranslation.decode,
  ],
  [
    'LeaseKeepAliveResponse',
    fc.record({ header, ID: int64, TTL: fc.integer() }),
    keepAliveRpc,
    keepAliveTranslation.decode,
  ],
] as never;

/** Converts bigints to strings, which protobufjs accepts for 64-bit fields. */
function toText(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString();
  if (Array.isArray(value)) return value.map(toText);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, toText(each)]));
}

function encode(type: protobuf.Type, response: object): Uint8Array {
  return type.encode(type.fromObject(toText(response) as Record<string, unknown>)).finish();
}

it('a request that fails to encode leaves no bytes in the next request', () => {
  const read = (): Buffer => toFrame(unaryRpcs.leaseRevoke, { id: 1n });
  const expected = read();
  const broken = { kind: 'put', key: undefined, value: Uint8Array.of(1), lease: 2n } as unknown as PutOp;
  expect(() => toFrame(unaryRpcs.put, broken)).toThrow(TypeError);
  expect(read()).toEqual(expected);
});

describe('a response encoded by protobufjs is decoded correctly', () => {
  it.each(responses)('%s', async (name, responses, rpc, fromEtcd3) => {
    const type = typeOf(name);
    await fc.assert(
      fc.property(responses, (response) => {
        const message = encode(type, response);
        const theirs = type.toObject(type.decode(Buffer.from(message)), { ...conversion, bytes: Buffer });
        const expected = fromEtcd3(theirs as never);
        const ours = rpc.read(message);
        message.fill(0xff); // a result must not share memory with its message
        expect(ours).toEqual(expected);
      }),
      { numRuns: 200 },
    );
  });
});

describe('a malformed response', () => {
  /** Generates random bytes, or a valid response with some bytes changed, removed or inserted. */
  function damaged(type: protobuf.Type, responses: fc.Arbitrary<object>): fc.Arbitrary<Uint8Array> {
    const change = fc.record({ at: fc.nat(), deleteCount: fc.nat(3), put: fc.uint8Array({ maxLength: 4 }) });
    return fc.oneof(
      bytes,
      fc.tuple(responses, fc.array(change, { minLength: 1, maxLength: 4 })).map(([response, changes]) => {
        const message = [...encode(type, response)];
        for (const { at, deleteCount, put } of changes)
          message.splice(at % (message.length + 1), deleteCount, ...put);
        return Uint8Array.from(message);
      }),
    );
  }

  it.each(responses)(
    'is either decoded or rejected with MalformedMessage: %s',
    async (name, responses, rpc) => {
      await fc.assert(
        fc.property(damaged(typeOf(name), responses), (message) => {
          try {
            rpc.read(message);
          } catch (error) {
            expect(error).toBeInstanceOf(MalformedMessage);
          }
        }),
        { numRuns: 1_000 },
      );
    },
  );

  it('is rejected with MalformedMessage when it is deeply nested', () => {
    const writer = new Writer();
    for (let depth = 0; depth < 5_000; depth++) {
      writer.message(4, 0); // a transaction result
      writer.message(3, 0); // nested in the results of another transaction
    }
    const message = writer.takeFrame().subarray(framePrefixBytes);
    expect(() => unaryRpcs.txn.read(message)).toThrow(MalformedMessage);
  });
});

it('only key-value responses need a header', () => {
  const empty = new Uint8Array();
  for (const [method, { read }] of Object.entries(unaryRpcs))
    if (['get', 'put', 'remove', 'txn'].includes(method)) expect(() => read(empty)).toThrow('no header');
    else expect(read(empty).header.revision).toBe(0n);
});
