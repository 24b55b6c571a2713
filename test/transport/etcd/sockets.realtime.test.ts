import { once } from 'node:events';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';

import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';

import { get } from '../../../src/store/model/operations.js';
import type { TransportError } from '../../../src/store/transport.js';
import { guardMs, pollOptions } from '../../support/rig/timeouts.js';
import { Client, errorOf } from './fixture.js';

/** How the server handles a connection. */
type Behavior = (socket: Socket) => void;

/** Accepts the connection and never responds. */
const silent: Behavior = (socket) => void socket.resume();
const resetting: Behavior = (socket) => void socket.resetAndDestroy();
/** Serves HTTP/2 on the connection. */
const serving = (serve: (stream: ServerHttp2Stream) => void): Behavior => {
  const http2 = createHttp2Server().on('stream', serve);
  return (socket) => http2.emit('connection', socket);
};

/** Rejects the request with a gRPC status. */
const refuse = (stream: ServerHttp2Stream): void =>
  stream.respond({ 'content-type': 'application/grpc', 'grpc-status': '9' }, { endStream: true });

let server: Server;
let behavior: Behavior;
let accepted: number;
const open = new Set<Socket>();

beforeEach(async () => {
  [accepted, behavior] = [0, silent];
  server = createServer((socket) => {
    accepted += 1;
    open.add(socket);
    socket.on('error', () => {}); // 'close' follows
    socket.on('close', () => open.delete(socket));
    behavior(socket);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
});

afterEach(() => {
  vi.useRealTimers();
  for (const socket of open) socket.destroy();
  server.close();
});

const clientOver = (scheme: string): Client =>
  new Client(`${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`);

describe('no connection is left open', () => {
  it.each(['http', 'https'])('by resets while a %s:// server is unresponsive', async (scheme) => {
    await using client = clientOver(scheme);
    for (const time of [1, 2, 3]) {
      const failure = client.failure('get', get('k'));
      await vi.waitFor(() => expect(open.size).toBe(1), pollOptions);
      client.transport.reset(client.endpoint);
      expect(await failure).toMatchObject({ status: 'unavailable' });
      expect(accepted).toBe(time);
      await vi.waitFor(() => expect(open.size).toBe(0), pollOptions);
    }
  });

  it('by a failed dial', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    behavior = resetting;
    await using client = clientOver('http');
    expect(await client.failure('get', get('k'))).toMatchObject({ status: 'unavailable' });
    expect(accepted).toBe(1);

    behavior = serving(refuse);
    vi.advanceTimersByTime(5_000);
    expect(await client.failure('get', get('k'))).toMatchObject({ status: 'failed-precondition' });

    expect(accepted).toBe(2);
  });
});

it('an abandoned dial that fails does not affect the next call', async () => {
  await using client = clientOver('http');
  client.keepAlive().stream.close();
  await vi.waitFor(() => expect(accepted).toBe(1), pollOptions);
  for (const socket of open) socket.resetAndDestroy();
  behavior = serving(refuse);
  for (let turns = 0; turns < 100; turns++) await turn(); // wait until the client has seen the reset
  expect(await client.failure('get', get('k'))).toMatchObject({ status: 'failed-precondition' });
});

describe('no grpc-js admin connection is left open', () => {
  const status = (client: Client, signal = AbortSignal.timeout(guardMs)): Promise<TransportError> =>
    errorOf(
      client.transport.admin.unary(
        client.endpoint,
        'maintenance.status',
        {},
        { signal, requireLeader: false },
      ),
    );

  it('when the transport is closed while the server is unresponsive', async () => {
    await using client = clientOver('http');
    const failure = status(client);
    await vi.waitFor(() => expect(open.size).toBe(1), pollOptions);
    await client.transport.close();
    expect(await failure).toMatchObject({ status: 'cancelled' });
    await vi.waitFor(() => expect(open.size).toBe(0), pollOptions);
  });

  it('by a failed dial, which grpc-js would retry even after its channel was discarded', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    behavior = resetting;
    await using client = clientOver('http');
    expect(await status(client)).toMatchObject({ status: 'unavailable' });
    const dialled = accepted;

    behavior = serving(refuse);
    vi.advanceTimersByTime(5_000); // the grpc-js backoff is about one second
    expect(await status(client)).toMatchObject({ status: 'failed-precondition' });

    expect(accepted).toBe(dialled + 1);
  });

  it('after a call fails on it and the other in-flight calls have finished', async () => {
    const streams: ServerHttp2Stream[] = [];
    behavior = serving((stream) => void streams.push(stream));
    await using client = clientOver('http');
    const [first, second] = [status(client), status(client)];
    await vi.waitFor(() => expect(streams).toHaveLength(2), pollOptions);

    streams[0]?.respond({ ':status': 503 }, { endStream: true }); // this makes the client discard the connection
    expect(await first).toMatchObject({ status: 'unavailable' });
    await turn();
    expect(open.size).toBe(1);

    for (const stream of streams.slice(1)) refuse(stream);
    expect(await second).toMatchObject({ status: 'failed-precondition' });
    await vi.waitFor(() => expect(open.size).toBe(0), pollOptions);
  });
});

it('an in-flight call keeps its connection when another call fails on it', async () => {
  const streams: ServerHttp2Stream[] = [];
  behavior = serving((stream) => void streams.push(stream));
  await using client = clientOver('http');
  const first = client.failure('get', get('k'));
  const second = client.failure('get', get('k'));
  await vi.waitFor(() => expect(streams).toHaveLength(2), pollOptions);

  streams[0]?.respond({ ':status': 503 }, { endStream: true }); // this makes the client discard the connection
  expect(await first).toMatchObject({ status: 'unavailable' });
  await turn();
  expect(open.size).toBe(1);

  for (const stream of streams.slice(1)) refuse(stream);
  expect(await second).toMatchObject({ status: 'failed-precondition' });
  await vi.waitFor(() => expect(open.size).toBe(0), pollOptions);
});
