import type { GetOp, Op } from '../../../src/store/model/operations.js';
import type { GetResult, KeyValue, OpResult } from '../../../src/store/model/results.js';
import { type Calls, type Method, TransportError } from '../../../src/store/transport.js';
import type { KnownDifferences } from './known-differences.js';

/**
 * Serializes a value for comparing and printing. Only the revision of a header is kept, because the other
 * fields differ between servers.
 */
export function plain(value: unknown): string {
  return JSON.stringify(value, (key, inner: unknown) => {
    if (key === 'header') return { revision: (inner as { revision: bigint }).revision };
    if (typeof inner === 'bigint') return `${inner}n`;
    // JSON.stringify has already called toJSON() on a Buffer.
    if (isBufferJson(inner)) return Buffer.from(inner.data).toString('latin1');
    if (inner instanceof Uint8Array) return Buffer.from(inner).toString('latin1');
    if (typeof inner === 'object' && inner !== null && !Array.isArray(inner))
      return Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)));
    return inner;
  });
}

function isBufferJson(value: unknown): value is { data: number[] } {
  return typeof value === 'object' && value !== null && 'type' in value && value.type === 'Buffer';
}

/**
 * Normalizes a response by omitting or sorting everything that may differ between two servers in the same
 * state.
 */
export function comparable(
  request: Calls[Method]['request'],
  response: Calls[Method]['response'] | TransportError,
  differences?: KnownDifferences,
): unknown {
  if (response instanceof TransportError) return { refused: response.status, detail: response.detail };
  if (isOp(request) && 'kind' in response) return canonical(request, response, differences);
  // For leases, ignore the remaining TTL and any order that depends on it.
  if ('keys' in response)
    return { ...response, ttlSeconds: Math.sign(response.ttlSeconds), keys: response.keys.map(plain).sort() };
  if ('leases' in response) return { ...response, leases: response.leases.map(plain).sort() };
  if ('version' in response) return { header: response.header };
  if ('id' in response && 'id' in request && request.id === 0n)
    return { ...response, id: 'chosen by the server' };
  return response;
}

function isOp(request: Calls[Method]['request']): request is Op {
  return 'kind' in request;
}

/** Sorts the parts of a result that the server may return in any order. */
function canonical(op: Op, result: OpResult, differences?: KnownDifferences): OpResult {
  if (op.kind === 'get' && result.kind === 'get') {
    const omitsLease = op.keysOnly && differences?.keysOnlyOmitsLease;
    return canonicalGet(
      op,
      omitsLease ? { ...result, kvs: result.kvs.map((kv) => ({ ...kv, lease: 0n })) } : result,
    );
  }
  if (op.kind !== 'txn' || result.kind !== 'txn') return result;
  const branch = result.succeeded ? op.then : op.else;
  return {
    ...result,
    responses: result.responses.map((inner, i) => canonical(branch[i]!, inner, differences)),
  };
}

const sortFields = {
  key: 'key',
  version: 'version',
  create: 'createRevision',
  mod: 'modRevision',
  value: 'value',
} as const;

/** Key-values with equal sort keys can be returned in any order, and a limit can cut off any of them. */
function canonicalGet(op: GetOp, result: GetResult): GetResult {
  if (op.sort === undefined) return result;
  const field = sortFields[op.sort[0]];
  const sortKey = (kv: KeyValue | undefined): string => plain(kv?.[field]);
  const cutOff = result.more ? sortKey(result.kvs.at(-1)) : undefined;

  const runs: KeyValue[][] = [];
  for (const kv of result.kvs) {
    const run = runs.at(-1);
    if (run !== undefined && sortKey(run[0]) === sortKey(kv)) run.push(kv);
    else runs.push([kv]);
  }
  const kvs = runs.flatMap((run) => {
    if (sortKey(run[0]) === cutOff) return run.map((kv) => ({ ...blank, [field]: kv[field] }));
    return run.sort((a, b) => Buffer.compare(a.key, b.key));
  });
  return { ...result, kvs };
}

const blank: KeyValue = {
  key: new Uint8Array(),
  value: new Uint8Array(),
  createRevision: 0n,
  modRevision: 0n,
  version: 0n,
  lease: 0n,
};
