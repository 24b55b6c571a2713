import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';
import { get, put } from '../../src/store/model/operations.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { ConclaveProgram } from '../cli/conclave-program.js';

const largest = String(2n ** 63n - 1n);
const key = btoa('key');
let dev: ConclaveProgram;
let address: string;

beforeAll(async () => {
  dev = new ConclaveProgram(['dev', '--port', '0', '--json'], { NODE_OPTIONS: '--max-old-space-size=96' });
  await dev.printed('}\n');
  ({ address } = JSON.parse(dev.stdout) as { readonly address: string });
});
afterAll(() => dev[Symbol.asyncDispose]());

async function post(path: string, body: string): Promise<string> {
  return (await fetch(`${address}/v3/${path}`, { method: 'POST', body })).text();
}

const json = JSON.stringify;
const putOf = (bytes: number): string => json({ key, value: Buffer.alloc(bytes).toString('base64') });
const txnOf = (count: number, op: object): object => ({ success: Array(count).fill(op) });
const tree = txnOf(30, { request_txn: txnOf(128, { request_txn: txnOf(128, {}) }) });
const nested = (depth: number): string =>
  `${'{"success":[{"request_txn":'.repeat(depth)}{}${'}]}'.repeat(depth)}`;

it.each([
  ['a value of 1.7 MB', 'kv/put', putOf(1_700_000), 'request is too large'],
  ['a value of 100 MB', 'kv/put', putOf(100_000_000), 'bytes'],
  ['600,000 operations', 'kv/txn', json(txnOf(600_000, {})), 'too many operations'],
  ['500,000 operations in lists of 128', 'kv/txn', json(tree), 'too many operations'],
  ['600,000 comparisons', 'kv/txn', json({ compare: Array(600_000).fill({}) }), 'too many operations'],
  ['50,000 transactions within each other', 'kv/txn', nested(50_000), 'too many operations'],
  ['the largest TTL', 'lease/grant', json({ TTL: largest }), 'too large lease TTL'],
  ['a read at the largest revision', 'kv/range', json({ key, revision: largest }), 'future revision'],
  ['a compaction at the largest revision', 'kv/compaction', json({ revision: largest }), 'future revision'],
])('conclave dev with a 96 MB heap rejects %s and keeps serving', async (_, path, body, rejection) => {
  expect(await post(path, body)).toContain(rejection);
  expect(await post('kv/range', json({ key, limit: largest }))).toContain('"revision":"1"');
});

it('conclave dev with a 96 MB heap rejects a gRPC request of 200 MB and keeps serving its connection', async () => {
  const transport = new EtcdTransport({ endpoints: [address], runtime: systemRuntime, dialTimeoutMs: 5_000 });
  onTestFinished(() => transport.close());
  const options = { signal: new AbortController().signal, requireLeader: true };

  const [large, small] = await Promise.allSettled([
    transport.unary(address, 'put', { ...put('key', ''), value: Buffer.alloc(200_000_000) }, options),
    transport.unary(address, 'get', get('key'), options),
  ]);

  expect(large).toMatchObject({ reason: { status: 'resource-exhausted' } });
  expect(small).toMatchObject({ value: { header: { revision: 1n } } });
});
