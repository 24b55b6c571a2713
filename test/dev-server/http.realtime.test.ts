import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type DevServer, devServer } from '../../src/testing/index.js';

let server: DevServer;
beforeAll(async () => {
  server = await devServer();
});
afterAll(() => server.close());

async function post(path: string, body: object, headers: Record<string, string> = {}): Promise<unknown> {
  const response = await fetch(server.address + path, {
    method: 'POST',
    body: JSON.stringify(body),
    headers,
  });
  return response.json();
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}

it.each(['//', '//v3', '/a%zz', '*', 'constructor'])(
  'a request for %s gets an error response and does not crash the server',
  async (target) => {
    const socket = connect(Number(new URL(server.address).port), '127.0.0.1');
    socket.end(`GET ${target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`);
    expect(await text(socket)).toMatch(/^HTTP\/1.1 40[04] /);
    expect((await fetch(`${server.address}/health`)).status).toBe(200);
  },
);

describe('the JSON gateway', () => {
  it('writes and reads keys', async () => {
    await post('/v3/kv/put', { key: base64('a'), value: base64('1') });
    const compare = { key: base64('a'), target: 'VERSION', result: 'GREATER', version: '0' };
    const success = [{ requestRange: { key: base64('a') } }];
    expect(await post('/v3/kv/txn', { compare: [compare], success })).toMatchObject({
      succeeded: true,
      responses: [{ response_range: { kvs: [{ value: base64('1'), version: '1' }], count: '1' } }],
    });
  });

  it("responds to invalid requests with etcd's message and code", async () => {
    expect(await post('/v3/kv/range', {})).toMatchObject({
      code: 3,
      message: 'etcdserver: key is not provided',
    });
    expect(await post('/v3/lease/revoke', { ID: 404 })).toMatchObject({
      code: 5,
      message: 'etcdserver: requested lease not found',
    });
    const tooMany = { success: Array.from({ length: 129 }, () => ({})) };
    expect(await post('/v3/kv/txn', tooMany)).toMatchObject({
      message: 'etcdserver: too many operations in txn request',
    });
    expect(await post('/v3/kv/range', { key: base64('a'), sort_target: 9 })).toMatchObject({
      code: 3,
      message: 'etcdserver: invalid sort option',
    });
    expect(await post('/v3/kv/txn', { compare: [{ key: base64('a'), result: 9 }] })).toMatchObject({
      code: 3,
      message: 'invalid comparison with target 0 and result 9',
    });
  });

  it('rejects requests from non-local web origins', async () => {
    const request = { key: base64('stolen'), value: '' };
    expect(await post('/v3/kv/put', request, { origin: 'https://example.com' })).toMatchObject({ code: 7 });
    expect(await post('/v3/kv/range', { key: base64('stolen') })).not.toHaveProperty('count');
    expect(await post('/v3/kv/put', request, { origin: 'http://localhost:3000' })).toHaveProperty('header');
  });
});

describe('the lock service', () => {
  it('grants the lock to the next waiter, and skips a waiter that disconnected', async () => {
    const name = base64('lock');
    const first = (await post('/v3/lock/lock', { name })) as { key: string };
    const leaving = new AbortController();
    const gone = fetch(`${server.address}/v3/lock/lock`, {
      method: 'POST',
      body: JSON.stringify({ name }),
      signal: leaving.signal,
    });
    await untilKeyCount('lock/', 2);
    const next = post('/v3/lock/lock', { name });
    await untilKeyCount('lock/', 3);
    leaving.abort();
    await expect(gone).rejects.toThrow();
    await untilKeyCount('lock/', 2);

    await post('/v3/lock/unlock', { key: first.key });

    expect(await next).toMatchObject({ key: expect.any(String) as string });
    await untilKeyCount('lock/', 1);
  });
});

describe('the election service', () => {
  it('elects a leader, which can proclaim a new value and resign', async () => {
    const name = base64('election');
    expect(await post('/v3/election/leader', { name })).toMatchObject({ message: 'election: no leader' });
    const { leader } = (await post('/v3/election/campaign', { name, value: base64('a') })) as {
      leader: object;
    };
    const next = post('/v3/election/campaign', { name, value: base64('b') });
    await post('/v3/election/proclaim', { leader, value: base64('c') });
    expect(await post('/v3/election/leader', { name })).toMatchObject({ kv: { value: base64('c') } });
    await post('/v3/election/resign', { leader });
    await next;
    expect(await post('/v3/election/leader', { name })).toMatchObject({ kv: { value: base64('b') } });
    expect(await post('/v3/election/proclaim', { leader })).toMatchObject({
      message: 'election: not leader',
    });
  });
});

it('serves the health, readiness, version and metrics endpoints', async () => {
  const page = async (path: string): Promise<string> => (await fetch(server.address + path)).text();
  expect(await page('/health')).toBe('{"health":"true","reason":""}');
  expect(await page('/readyz')).toBe('ok\n');
  expect(JSON.parse(await page('/version'))).toHaveProperty('etcdserver');
  expect(await page('/metrics')).toContain('etcd_server_has_leader 1\n');
  server.engine.noSpace = true;
  expect((await fetch(`${server.address}/health`)).status).toBe(503);
  server.engine.noSpace = false;
});

async function untilKeyCount(prefix: string, count: number): Promise<void> {
  const key = base64(prefix);
  await expect
    .poll(() => post('/v3/kv/range', { key, range_end: base64(prefix.replace('/', '0')) }))
    .toMatchObject({ count: String(count) });
}
