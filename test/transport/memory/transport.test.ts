import { expect, it } from 'vitest';
import { releases } from '../../../scripts/etcd-versions.js';
import type { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { compare, get, prefix, put, remove, txn } from '../../../src/store/model/operations.js';
import type { WatchMessage } from '../../../src/store/transport.js';
import { Inbox, open, settled } from './support.js';

const options = { signal: new AbortController().signal, requireLeader: true };

function connect(endpoints?: readonly string[]): { engine: Engine; transport: MemoryTransport } {
  const { engine } = open();
  return { engine, transport: new MemoryTransport(engine, endpoints) };
}

it('responds to a request', async () => {
  const { transport } = connect();
  const response = await transport.unary('memory:', 'put', put('a', '1'), options);
  expect(response).toEqual({
    kind: 'put',
    header: { clusterId: 1n, memberId: 1n, revision: 2n, raftTerm: 2n },
  });
});

it('reports the version of the etcd release that it is tested against', async () => {
  const { transport } = connect();
  expect(await transport.unary('memory:', 'status', {}, options)).toMatchObject({ version: releases['3.5'] });
});

it('exposes the same engine through every transport and endpoint', async () => {
  const { engine, transport } = connect(['m1', 'm2']);
  await transport.unary('m1', 'put', put('a', '1'), options);
  expect((await transport.unary('m2', 'get', get('a'), options)).count).toBe(1);
  expect((await new MemoryTransport(engine).unary('memory:', 'get', get('a'), options)).count).toBe(1);
});

it('delivers watch events after the call that caused them has returned', async () => {
  const { transport } = connect();
  const inbox = new Inbox<WatchMessage>();
  const watch = transport.watchStream('memory:', inbox);
  watch.send({
    kind: 'create',
    watchId: 1n,
    range: prefix('a'),
    startRevision: 0n,
    prevKv: false,
    exclude: [],
  });
  const response = transport.unary('memory:', 'put', put('a', '1'), options);
  expect(inbox.messages).toEqual([]);
  await response;
  await settled();
  expect(inbox.messages.map(({ created, events }) => [created, events.length])).toEqual([
    [true, 0],
    [false, 1],
  ]);
});

it("rejects with the server's error", async () => {
  const { transport } = connect();
  await expect(
    transport.unary('memory:', 'put', put('a', '1', { lease: 7n }), options),
  ).rejects.toMatchObject({
    status: 'not-found',
    detail: 'etcdserver: requested lease not found',
  });
});

it('rejects as canceled when the signal aborts, even though the request was executed', async () => {
  const { engine, transport } = connect();
  const abort = new AbortController();
  const response = transport.unary('memory:', 'put', put('a', '1'), { ...options, signal: abort.signal });
  abort.abort();
  await expect(response).rejects.toMatchObject({ status: 'cancelled' });
  expect(engine.execute('get', get('a')).count).toBe(1);
});

it('fails calls and streams as unavailable on reset, then reconnects', async () => {
  const { transport } = connect();
  const inbox = new Inbox<WatchMessage>();
  transport.watchStream('memory:', inbox);
  const response = transport.unary('memory:', 'remove', remove('a'), options);
  transport.reset('memory:');
  await expect(response).rejects.toMatchObject({ status: 'unavailable' });
  await settled();
  expect(inbox.errors.map(({ status }) => status)).toEqual(['unavailable']);
  await transport.unary('memory:', 'get', get('a'), options);
});

it('cancels calls and streams on close, and leaves the engine running', async () => {
  const { engine, transport } = connect();
  const inbox = new Inbox<WatchMessage>();
  transport.watchStream('memory:', inbox);
  await transport.close();
  await transport.close();
  transport.watchStream('memory:', inbox);
  await settled();
  expect(inbox.errors.map(({ status }) => status)).toEqual(['cancelled', 'cancelled']);
  await expect(transport.unary('memory:', 'get', get('a'), options)).rejects.toMatchObject({
    status: 'cancelled',
    neverSent: true,
  });
  expect(engine.execute('get', get('a')).count).toBe(0);
});

it('rejects a call to an unknown endpoint', async () => {
  const { transport } = connect();
  await expect(transport.unary('elsewhere', 'get', get('a'), options)).rejects.toMatchObject({
    status: 'unavailable',
    neverSent: true,
  });
});

it('is unavailable once the engine is closed', async () => {
  const { engine, transport } = connect();
  const inbox = new Inbox<WatchMessage>();
  transport.watchStream('memory:', inbox);
  engine.close();
  await settled();
  expect(inbox.errors.map(({ status }) => status)).toEqual(['unavailable']);
  await expect(
    transport.unary('memory:', 'txn', txn({ if: [compare.version('a', '=', 0n)] }), options),
  ).rejects.toMatchObject({ status: 'unavailable' });
});
