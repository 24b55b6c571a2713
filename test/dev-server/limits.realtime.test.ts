import { once } from 'node:events';
import {
  connect as connectHttp2,
  constants,
  type ClientHttp2Stream,
  type IncomingHttpHeaders,
} from 'node:http2';
import { connect as connectSocket } from 'node:net';
import { Duplex, PassThrough } from 'node:stream';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { Writer } from '../../src/transport/etcd/wire/writer.js';
import { toFrame, unaryRpcs } from '../../src/transport/etcd/wire/rpcs.js';
import { get, put, type TxnOp } from '../../src/store/model/operations.js';
import { settled } from '../store/manual-runtime.js';
import { type DevServer, devServer } from '../../src/testing/index.js';

let server: DevServer;
let transport: EtcdTransport;
beforeAll(async () => {
  server = await devServer();
  transport = new EtcdTransport({
    endpoints: [server.address],
    runtime: systemRuntime,
    dialTimeoutMs: 5_000,
  });
});
afterAll(async () => {
  await transport.close();
  await server.close();
});

const options = { signal: new AbortController().signal, requireLeader: true };
const rangeHeaders = { ':method': 'POST', ':path': unaryRpcs.get.path, 'content-type': 'application/grpc' };

it.each([
  [1.6, 'invalid-argument', 'etcdserver: request is too large'],
  [2.5, 'resource-exhausted', /^grpc: received message larger than max \(\d+ vs. 2097152\)$/],
])('rejects a request of %s MiB as etcd does', async (mebibytes, status, text) => {
  const request = put('large', Buffer.alloc(mebibytes * 1024 * 1024));
  const response = transport.unary(server.address, 'put', request, options);
  await expect(response).rejects.toMatchObject({ status, detail: expect.stringMatching(text) as string });
});

it('keeps serving after receiving malformed bytes', async () => {
  const { port } = new URL(server.address);
  for (const garbage of [
    'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\xff',
    'PR',
    '\x16\x03\x01\x02',
    'GET\r\n\r\n',
  ]) {
    const socket = connectSocket(Number(port), '127.0.0.1');
    socket.on('error', () => {});
    socket.end(Buffer.from(garbage, 'latin1'));
    await new Promise((resolve) => socket.on('close', resolve).resume());
  }
  const { header } = await transport.unary(server.address, 'put', put('a', '1'), options);
  expect(header.revision).toBeGreaterThan(0n);
});

it('keeps the connection of a client that cancels 12,000 calls, as etcd does', async () => {
  const session = connectHttp2(server.address);
  onTestFinished(() => session.destroy());
  const errors: unknown[] = [];
  session.on('error', (error) => errors.push(error));
  const roundTrip = (): Promise<unknown> => new Promise((resolve) => session.ping(resolve));
  await once(session, 'connect');

  for (let canceled = 0; canceled < 12_000 && !session.destroyed; canceled += 500) {
    const streams = Array.from({ length: 500 }, () => session.request(rangeHeaders).on('error', () => {}));
    await roundTrip();
    for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);
    await roundTrip();
  }

  expect(errors).toEqual([]);
  expect(session.destroyed).toBe(false);
});

it('keeps the connection of a client that cancels 6,000 calls behind large responses', async () => {
  await transport.unary(server.address, 'put', put('photo', Buffer.alloc(1_000_000)), options);
  const socket = connectSocket(Number(new URL(server.address).port), '127.0.0.1').setNoDelay();
  const responses = socket.pipe(new PassThrough());
  const session = connectHttp2(server.address, {
    createConnection: () => Duplex.from({ readable: responses, writable: socket } as never),
    settings: { initialWindowSize: 2 ** 30 },
    maxSessionMemory: 1_000,
  });
  onTestFinished(() => void socket.destroy());
  await once(
    session.on('error', () => {}),
    'remoteSettings',
  );
  session.setLocalWindowSize(2 ** 30);
  const read = (key: string): ClientHttp2Stream => {
    const stream = session.request(rangeHeaders).on('error', () => {});
    return stream.end(toFrame(unaryRpcs.get, get(key))).resume();
  };

  socket.unpipe(responses); // the server's writes block once the socket's buffers are full
  for (let i = 0; i < 30; i++) read('photo');
  for (let canceled = 0; canceled < 6_000; canceled += 100) {
    const streams = Array.from({ length: 100 }, () => read('none'));
    await settled();
    await settled();
    for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);
  }
  const last = read('none');
  const statuses: unknown[] = [];
  last.on('trailers', (trailers: IncomingHttpHeaders) => statuses.push(trailers['grpc-status']));
  await settled();
  socket.pipe(responses);

  await once(last, 'close');
  expect(statuses).toEqual(['0']);
});

/** Sends raw bytes that no real client would send, and returns the server's error message. */
async function errorFor(path: string, ...chunks: readonly Buffer[]): Promise<string> {
  const session = connectHttp2(server.address);
  try {
    const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    for (const chunk of chunks) stream.write(chunk); // without ending the stream
    const headers = await new Promise<Record<string, unknown>>((resolve) => stream.once('response', resolve));
    return decodeURIComponent(String(headers['grpc-message']));
  } finally {
    session.destroy();
  }
}

function frame(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

it('rejects a message whose declared length is too large before it arrives', async () => {
  const announced = Buffer.from([0, 0xff, 0xff, 0xff, 0xff]);
  expect(await errorFor('/etcdserverpb.KV/Put', announced)).toBe(
    'grpc: received message larger than max (4294967295 vs. 2097152)',
  );
});

it('stops decoding a transaction at the operation limit', async () => {
  const million = frame(Buffer.alloc(2_000_000, Buffer.from([0x12, 0x00])));
  const before = process.memoryUsage().heapUsed;
  expect(await errorFor('/etcdserverpb.KV/Txn', million)).toBe(
    'etcdserver: too many operations in txn request',
  );
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(50_000_000);
});

it('accepts transactions nested as deeply as etcd allows, and decodes no deeper', async () => {
  const writer = new Writer();
  for (let depth = 0; depth < 50_000; depth++) {
    writer.message(4, 0); // wrap everything written so far in an operation,
    writer.message(2, 0); // and make that the only operation of a transaction
  }
  expect(await errorFor('/etcdserverpb.KV/Txn', writer.takeFrame())).toBe(
    'etcdserver: too many operations in txn request',
  );

  const nested = (depth: number): TxnOp => ({
    kind: 'txn',
    if: [],
    then: depth === 0 ? [] : [nested(depth - 1)],
    else: [],
  });
  expect(await transport.unary(server.address, 'txn', nested(128), options)).toMatchObject({
    succeeded: true,
  });
});

it("responds to an unknown method or service with gRPC's standard message", async () => {
  expect(await errorFor('/etcdserverpb.KV/Nothing')).toBe(
    'unknown method Nothing for service etcdserverpb.KV',
  );
  expect(await errorFor('/none.Such/Call')).toBe('unknown service none.Such');
});
