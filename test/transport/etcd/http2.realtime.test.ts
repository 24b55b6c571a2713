import { once } from 'node:events';
import {
  constants,
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import {
  type AddressInfo,
  connect as dial,
  createServer as createServerOfSockets,
  type Socket,
} from 'node:net';

import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';

import { systemRuntime } from '../../../src/base/runtime.js';
import { connect } from '../../../src/index.js';
import { openHttp2 } from '../../../src/transport/etcd/http2.js';
import type { EtcdTransportOptions } from '../../../src/transport/etcd/options.js';
import { MalformedMessage } from '../../../src/transport/etcd/wire/reader.js';
import { get, put } from '../../../src/store/model/operations.js';
import { outcomeOf, toConclaveError } from '../../../src/store/request/outcome.js';
import { isDenied } from '../../../src/store/request/rejections.js';
import { eventually } from '../../support/eventually.js';
import { Proxy } from '../../support/rig/proxy.js';
import { pollOptions } from '../../support/rig/timeouts.js';
import { Client, errorOf, manualTimers } from './fixture.js';

/** A stub server for behavior that a real etcd cannot be made to produce. */
let server: Http2Server;
let serve: (stream: ServerHttp2Stream) => void;
const sessions: ServerHttp2Session[] = [];

beforeEach(async () => {
  server = createServer({ settings: { initialWindowSize: 65_535 } });
  server.on('connection', (socket: Socket) => socket.on('error', () => {})); // a client may disconnect before the response
  server.on('session', (session) => {
    sessions.push(session);
    session.on('error', () => {});
  });
  server.on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => {});
    serve(stream);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
});

afterEach(() => {
  for (const session of sessions.splice(0)) session.destroy();
  server.close();
});

function client(
  grpcOptions: Record<string, string | number> = {},
  more: Partial<EtcdTransportOptions> = {},
): Client {
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return new Client(endpoint, {
    endpoints: undefined,
    etcd3: { hosts: endpoint, grpcOptions },
    ...more,
  });
}

const pingEveryMs = 10_000;
const [headersFrame, resetFrame] = [1, 3];
const grpc = { ':status': 200, 'content-type': 'application/grpc' };

/** Builds a response whose header has revision 1, padded with an unknown field of `size` bytes. */
function response(size = 0): Buffer {
  const length = [
    0x80 | (size & 0x7f),
    0x80 | ((size >> 7) & 0x7f),
    0x80 | ((size >> 14) & 0x7f),
    size >> 21,
  ];
  const message = Buffer.concat([Buffer.from([0x0a, 2, 0x18, 1, 0xfa, 1, ...length]), Buffer.alloc(size)]);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

function reply(
  stream: ServerHttp2Stream,
  message: Buffer = response(),
  trailers: object = { 'grpc-status': 0 },
): void {
  stream.respond(grpc, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers(trailers as Record<string, string>));
  stream.end(message);
}

describe('a request', () => {
  it('and its response can each be 9 MB', async () => {
    let received = 0;
    serve = (stream) => {
      stream.on('data', (chunk: Buffer) => (received += chunk.length));
      stream.on('end', () => reply(stream, response(9_000_000)));
    };
    await using etcd = client();
    const { header } = await etcd.call('put', put('k', new Uint8Array(9_000_000)));
    expect(header.revision).toBe(1n);
    expect(received).toBeGreaterThan(9_000_000);
  });

  it.each([
    [{}, false],
    [{ server: 'nginx' }, false],
    [{ server: 'istio-envoy' }, true],
    [{ 'x-envoy-upstream-service-time': '1' }, true],
  ])(
    'forbids retries, and after the response headers %j expects duplicates: %s',
    async (fields, expected) => {
      serve = (stream) => stream.respond({ ...grpc, ...fields, 'grpc-status': 14 }, { endStream: true });
      const received = once(server, 'stream');
      await using etcd = client();
      await etcd.failure('put', put('k', ''));
      expect((await received)[1]).toMatchObject({ 'x-envoy-max-retries': '0' });
      expect(etcd.transport.mayDuplicate).toBe(expected);
    },
  );

  it('carries the configured authority and user agent', async () => {
    const received: unknown[] = [];
    serve = (stream) => reply(stream);
    server.on('stream', (_, headers) => received.push(headers[':authority'], headers['user-agent']));
    for (const authority of ['etcd.test', 'etcd:99999']) {
      await using etcd = client({
        'grpc.default_authority': authority,
        'grpc.primary_user_agent': 'billing',
      });
      await etcd.call('get', get('k'));
    }
    expect(received).toEqual(['etcd.test', 'billing conclave', 'etcd:99999', 'billing conclave']);
  });

  it('is not sent if it exceeds the size limit', async () => {
    await using etcd = client({ 'grpc.max_send_message_length': 100 });
    expect(await etcd.failure('put', put('k', 'v'.repeat(100)))).toMatchObject({
      status: 'invalid-argument',
      neverSent: true,
    });
    expect(sessions).toEqual([]);
  });
});

describe('a response that etcd would not send produces a descriptive error:', () => {
  it.each<[string, (stream: ServerHttp2Stream) => void, object]>([
    [
      'a web page',
      (stream) => {
        stream.respond({ ':status': 200, 'content-type': 'text/html' });
        stream.end('<html>');
      },
      { status: 'unknown', detail: expect.stringMatching(/\b200\b.*text\/html/) as string },
    ],
    [
      'the prefix of an oversized message',
      (stream) => {
        stream.respond(grpc);
        stream.write(Buffer.from([0, 0x7f, 0xff, 0xff, 0xff]));
      },
      {
        status: 'resource-exhausted',
        detail: expect.stringMatching(/2147483647.*1073741824/) as string,
      },
    ],
    [
      'a compressed message',
      (stream) => reply(stream, Buffer.from([1, 0, 0, 0, 1, 0])),
      { status: 'internal', detail: expect.stringMatching(/compress/) as string },
    ],
    [
      'a truncated message',
      (stream) => reply(stream, Buffer.concat([response(), response().subarray(0, 8)])),
      { status: 'internal' },
    ],
    ['two', (stream) => reply(stream, Buffer.concat([response(), response()])), { status: 'internal' }],
    ['none', (stream) => reply(stream, Buffer.alloc(0)), { status: 'internal' }],
    [
      'malformed bytes',
      (stream) => reply(stream, Buffer.from([0, 0, 0, 0, 2, 0x0a, 0x70])),
      { status: 'internal', cause: expect.any(MalformedMessage) as unknown },
    ],
    [
      'a status with a non-ASCII message',
      (stream) =>
        reply(stream, Buffer.alloc(0), { 'grpc-status': 5, 'grpc-message': 'nicht gef%C3%BCllt 100%' }),
      { status: 'not-found', detail: 'nicht gef%C3%BCllt 100%' },
    ],
  ])('%s', async (_, serving, expected) => {
    serve = serving;
    await using etcd = client();
    expect(await etcd.failure('get', get('k'))).toMatchObject({ ...expected, neverSent: false });
  });
});

describe('HTTP status 413 from a proxy', () => {
  beforeEach(() => {
    serve = (stream) => {
      stream.respond({ ':status': 413, 'content-type': 'text/html' });
      stream.end('<html>');
    };
  });

  it('is a definite rejection of a request or an administration call', async () => {
    await using etcd = client();
    for (const error of [await etcd.failure('put', put('k', 'v')), await etcd.adminFailure()]) {
      expect(outcomeOf(error)).toBe('refused');
      expect(error.detail).toMatch(/too large.*413/);
    }
  });

  it('is not a permanent rejection of a stream', async () => {
    await using etcd = client();
    const { endErrors } = etcd.keepAlive();
    await vi.waitFor(() => expect(endErrors.map(outcomeOf)).toEqual(['unknown']), pollOptions);
  });
});

describe('behind a proxy,', () => {
  const login = { username: 'app', password: 'secret' };
  const httpError =
    (status: number, type = 'text/plain'): typeof serve =>
    (stream) => {
      stream.respond({ ':status': status, 'content-type': type });
      stream.end('no route');
    };
  const grpcError =
    (status: number, text = ''): typeof serve =>
    (stream) =>
      stream.respond({ ...grpc, 'grpc-status': status, 'grpc-message': text }, { endStream: true });

  async function afterFirstResponse(etcd: Client): Promise<Client> {
    serve = (stream) => reply(stream);
    await etcd.call('get', get('k'));
    return etcd;
  }

  it.each<readonly [string, typeof serve]>([
    ...[200, 302, 400, 401, 403, 404, 421, 429, 500, 503].map(
      (code) => [`HTTP status ${code}`, httpError(code)] as const,
    ),
    ...Array.from({ length: 16 }, (_, i) => [`gRPC status ${i + 1}`, grpcError(i + 1)] as const),
    ['a 404 with the content type of gRPC', httpError(404, 'application/grpc')],
    ['"permission denied"', grpcError(7, 'permission denied')],
    ['"too many requests"', grpcError(2, 'too many requests')],
    ["an error about the proxy's own handshake", grpcError(14, 'upstream: CERTIFICATE_VERIFY_FAILED')],
  ])('%s is an outage for every kind of call', async (_, failing) => {
    await using etcd = await afterFirstResponse(client());
    await using user = await afterFirstResponse(client({}, login));
    serve = failing;

    const [write, admin] = [await etcd.failure('put', put('k', 'v')), await etcd.adminFailure()];
    expect([write, admin].map(outcomeOf)).toEqual(['unknown', 'unknown']);

    const streams = [etcd.watch(), etcd.keepAlive(), user.watch()]; // the last one fails at its login
    const endErrors = () => streams.flatMap((stream) => stream.endErrors);
    await eventually(() => expect(endErrors()).toHaveLength(3));
    for (const error of [await etcd.failure('get', get('k')), ...endErrors()]) {
      expect(toConclaveError(error, 'read', false).code).toBe('UNAVAILABLE');
      expect(isDenied(error)).toBe(false);
    }
  });

  it('an error that resembles a rejection by etcd leaves the outcome of a write unknown', async () => {
    await using etcd = await afterFirstResponse(client());
    serve = grpcError(16, 'API key not found');
    const error = await etcd.failure('put', put('k', 'v'));
    expect(outcomeOf(error)).toBe('unknown');
    expect(error.detail).toMatch(/proxy.*API key not found/);
  });

  it('a missing route is also an outage on an endpoint that was not used before', async () => {
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    await using other = await Proxy.start(endpoint);
    await using etcd = await afterFirstResponse(
      new Client(endpoint, { endpoints: [endpoint, other.endpoint] }),
    );
    serve = httpError(404);
    const options = { signal: new AbortController().signal, requireLeader: true };
    expect((await errorOf(etcd.transport.unary(other.endpoint, 'get', get('k'), options))).status).toBe(
      'unavailable',
    );
  });

  it.each([
    [7, 'etcdserver: permission denied'],
    [8, 'grpc: received message larger than max (3 vs. 2)'],
    [12, 'unknown method AuthStatus for service etcdserverpb.Auth'],
    [12, 'conclave dev does not support snapshots'],
    [12, 'sortOrder is not implemented by kine'],
  ])('status %i with "%s" is still a rejection', async (status, text) => {
    await using etcd = await afterFirstResponse(client());
    serve = grpcError(status, text);
    for (const error of [await etcd.failure('get', get('k')), await etcd.adminFailure()])
      expect(outcomeOf(error)).toBe('refused');
  });

  it('an outage of conclave dev is not attributed to the proxy', async () => {
    await using etcd = await afterFirstResponse(client());
    serve = grpcError(14, 'conclave dev cannot write data.json');
    expect((await etcd.failure('put', put('k', 'v'))).detail).not.toContain('proxy');
  });

  it.each([
    ['404', httpError(404)],
    ['404, application/grpc', httpError(404, 'application/grpc')],
    ['403', httpError(403)],
    ['unimplemented', grpcError(12)],
  ])('connect fails after one request if the first response is %s', async (cause, failing) => {
    serve = vi.fn(failing);
    await expect(connect(`127.0.0.1:${(server.address() as AddressInfo).port}`)).rejects.toThrow(cause);
    expect(serve).toHaveBeenCalledOnce();
  });

  it('a frozen etcd gets one login, and the next one as soon as it responds', async () => {
    await using etcd = client({}, login);
    let logins = 0;
    server.on('stream', (_, headers) => (logins += Number(headers[':path']?.endsWith('/Authenticate'))));
    serve = () => {};
    for (let i = 0; i < 4; i++) {
      await Promise.race([etcd.failure('get', get('k')), once(server, 'stream')]);
      etcd.transport.reset(etcd.endpoint);
    }
    expect(logins).toBe(1);
    await afterFirstResponse(etcd);
    expect(logins).toBe(2);
  });
});

describe('a login that outlasts a reset', () => {
  const isLogin = (headers: IncomingHttpHeaders) => headers[':path']?.endsWith('/Authenticate');

  /** Starts a backoff with two logins that get no response. */
  async function overload() {
    const { runtime, clock } = manualTimers();
    const etcd = client(
      { 'grpc.keepalive_time_ms': 60_000 },
      { username: 'app', password: 'secret', runtime },
    );
    onTestFinished(() => etcd.transport.close());
    const logins: ServerHttp2Stream[] = [];
    serve = () => {};
    server.on('stream', (stream: ServerHttp2Stream, headers) =>
      isLogin(headers) ? void logins.push(stream.resume()) : reply(stream),
    );
    for (const count of [1, 2]) {
      const failure = etcd.failure('get', get('k'));
      await eventually(() => expect(logins).toHaveLength(count));
      etcd.transport.reset(etcd.endpoint);
      await failure;
    }
    return { etcd, logins, clock };
  }

  it('ends the backoff with its token, but not with an error', async () => {
    const { etcd, logins } = await overload();
    logins[0]!.respond({ ':status': 504 }, { endStream: true });
    await once(sessions[0]!, 'close');
    expect((await etcd.failure('get', get('k'))).detail).toContain('overloaded');

    reply(logins[1]!, Buffer.from([0, 0, 0, 0, 6, 0x12, 4, ...Buffer.from('late')]));
    await once(sessions[1]!, 'close');
    const received = once(server, 'stream');
    await etcd.call('get', get('k'));
    expect((await received)[1]).toMatchObject({ token: 'late' });
  });

  it.each(['close', 'timeout'])('releases its connection on %s', async (end) => {
    const { etcd, clock } = await overload();
    if (end === 'close') await etcd.transport.close();
    else await clock.advance(30_000);
    await eventually(() => expect(sessions.map(({ destroyed }) => destroyed)).toEqual([true, true]));
  });
});

describe('a connection', () => {
  it('completes in-flight requests after a graceful GOAWAY, and the next request reconnects', async () => {
    const streams: ServerHttp2Stream[] = [];
    serve = (stream) => void streams.push(stream);
    await using etcd = client();
    const first = etcd.call('get', get('k'));
    await vi.waitFor(() => expect(streams).toHaveLength(1), pollOptions);
    sessions[0]!.goaway(constants.NGHTTP2_NO_ERROR, 1);
    await roundTrip();
    const second = etcd.call('get', get('k'));
    await vi.waitFor(() => expect(streams).toHaveLength(2), pollOptions);
    expect(sessions).toHaveLength(2);
    reply(streams[1]!);
    await second;
    reply(streams[0]!);
    expect((await first).header.revision).toBe(1n);
    await vi.waitFor(() => expect(sessions[0]!.destroyed).toBe(true), pollOptions);
  });

  it('is not reused after the connection to another endpoint was reset for its silence', async () => {
    serve = (stream) => reply(stream);
    const port = (server.address() as AddressInfo).port;
    const [endpoint, other] = [`http://127.0.0.1:${port}`, 'http://127.0.0.1:1']; // the other one is never dialed
    await using etcd = new Client(endpoint, { endpoints: [endpoint, other] });
    await etcd.call('get', get('k'));

    etcd.transport.reset(other);

    await etcd.call('get', get('k'));
    expect(sessions).toHaveLength(2);
    await vi.waitFor(() => expect(sessions[0]!.destroyed).toBe(true), pollOptions);
  });

  it('reports a request as never sent if the server refuses its stream', async () => {
    serve = (stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM);
    await using etcd = client();
    expect(await etcd.failure('put', put('k', ''))).toMatchObject({ status: 'unavailable', neverSent: true });
  });

  it('does not reset the stream of every rejected request, which servers treat as an attack', async () => {
    serve = (stream) => stream.respond({ ...grpc, 'grpc-status': 9 }, { endStream: true });
    await using proxy = await Proxy.start(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const sent: Buffer[] = [];
    proxy.onRequest = (_, bytes) => void sent.push(bytes);
    await using etcd = new Client(proxy.endpoint);
    for (let i = 0; i < 100; i++)
      expect(await etcd.failure('get', get('k'))).toMatchObject({ status: 'failed-precondition' });
    const types = frameTypes(Buffer.concat(sent));
    expect(types.filter((type) => type === headersFrame)).toHaveLength(100);
    // A response that overtakes the end of its request does need a reset.
    expect(types.filter((type) => type === resetFrame).length).toBeLessThan(10);
  });

  it('is not kept open by a stream that only the server has ended', async () => {
    const streams: ServerHttp2Stream[] = [];
    serve = (stream) => void streams.push(stream);
    const connection = await openHttp2(dial((server.address() as AddressInfo).port, '127.0.0.1'), {
      authority: 'etcd.test',
      runtime: systemRuntime,
      keepalive: { everyMs: 10_000, timeoutMs: 5_000 },
      onDown: () => {},
      onDraining: () => {},
      onTooManyPings: () => {},
    });
    const ignore = { headers: () => {}, data: () => {}, closed: () => {} };
    const open = connection.open({ ':path': '/' }, ignore);
    await vi.waitFor(() => expect(streams).toHaveLength(1), pollOptions);
    connection.finish();
    open.leave();
    await vi.waitFor(() => expect(sessions[0]!.destroyed).toBe(true), pollOptions);
  });

  it('reports its requests as possibly sent after a GOAWAY with REFUSED_STREAM', async () => {
    serve = (stream) => stream.session?.goaway(constants.NGHTTP2_REFUSED_STREAM, 2 ** 31 - 1);
    await using etcd = client();
    expect(await etcd.failure('put', put('k', ''))).toMatchObject({
      status: 'unavailable',
      neverSent: false,
    });
  });

  it('does not keep the process alive if no call is waiting for it', async () => {
    serve = (stream) => reply(stream);
    const { port } = server.address() as AddressInfo;
    let greet = (): void => {};
    const slow = createServerOfSockets((socket) => {
      const upstream = dial(port, '127.0.0.1');
      for (const end of [socket, upstream]) end.on('error', () => {});
      greet = () => void socket.pipe(upstream).pipe(socket);
    });
    await once(slow.listen(0, '127.0.0.1'), 'listening');
    await using etcd = new Client(`http://127.0.0.1:${(slow.address() as AddressInfo).port}`);
    const cancel = new AbortController();
    const failure = etcd.failure('get', get('k'), cancel.signal);
    await once(slow, 'connection');
    cancel.abort();
    expect(await failure).toMatchObject({ status: 'cancelled', neverSent: true });
    greet();
    await vi.waitFor(() => expect(sessions).toHaveLength(1), pollOptions);
    await roundTrip();
    const sockets = (): number =>
      process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length;
    const idle = sockets();
    await etcd.call('get', get('k'));
    await roundTrip(); // nothing is in flight
    expect(sockets()).toBe(idle);
    expect(sessions).toHaveLength(1);
    slow.close();
  });

  it('reports the error code that it was closed with', async () => {
    serve = (stream) => stream.session?.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    await using etcd = client();
    expect(await etcd.failure('put', put('k', ''))).toMatchObject({
      status: 'unavailable',
      neverSent: false,
      detail: expect.stringMatching(/\b11\b/) as string,
    });
  });

  it('does not mistake the text of a GOAWAY for a rejection by etcd', async () => {
    serve = ({ session }) =>
      session?.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM, 0, Buffer.from('too many requests'));
    await using etcd = client();
    expect(outcomeOf(await etcd.failure('put', put('k', '')))).toBe('unknown');
  });

  it('pings half as often after each GOAWAY for too many pings', async () => {
    const { runtime, clock } = manualTimers();
    await using etcd = client({}, { runtime });
    serve = ({ session }) =>
      session?.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM, 0, Buffer.from('too_many_pings'));
    for (let i = 0; i < 2; i++)
      expect((await etcd.failure('get', get('k'))).detail).toContain('too_many_pings');

    serve = () => {};
    void etcd.failure('get', get('k'));
    const [{ session }] = (await once(server, 'stream')) as [ServerHttp2Stream];
    let pings = 0;
    session!.on('ping', () => (pings += 1));
    await clock.advance(4 * pingEveryMs - 1);
    await new Promise((resolve) => session!.ping(resolve));
    expect(pings).toBe(0);
    await clock.advance(1);
    await vi.waitFor(() => expect(pings).toBe(1), pollOptions);
  });

  it('detects an unresponsive peer with a ping while a request is in flight', async () => {
    serve = () => {};
    const { runtime, clock } = manualTimers();
    await using proxy = await Proxy.start(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    await using etcd = new Client(proxy.endpoint, { runtime });
    const failure = etcd.failure('get', get('k'));
    await once(server, 'stream');
    await roundTrip();
    await proxy.set('silent');
    await clock.advance(pingEveryMs + 5_000);
    expect(await failure).toMatchObject({
      status: 'unavailable',
      neverSent: false,
      detail: expect.stringMatching(/ping.*\b5000\b/) as string,
    });
  });

  it('sends pings only while a request is in flight, because etcd treats other pings as an attack', async () => {
    serve = () => {};
    const { runtime, clock } = manualTimers();
    await using etcd = client({}, { runtime });
    const call = etcd.call('get', get('k'));
    const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream];
    let pings = 0;
    sessions[0]!.on('ping', () => (pings += 1));
    const pingsAfterInterval = async (): Promise<number> => {
      await roundTrip(); // the client has read the response to its previous ping
      await clock.advance(pingEveryMs);
      await roundTrip();
      return pings;
    };
    expect([await pingsAfterInterval(), await pingsAfterInterval()]).toEqual([1, 2]);
    reply(stream.resume());
    await call;
    expect([await pingsAfterInterval(), await pingsAfterInterval()]).toEqual([2, 2]);
  });
});

/** Resolves when each side of the first connection has read everything that the other side sent earlier. */
function roundTrip(): Promise<unknown> {
  return new Promise((resolve) => sessions[0]!.ping(resolve));
}

/** Returns the type of each HTTP/2 frame that a client sent on one connection. */
function frameTypes(bytes: Buffer): number[] {
  const [prefaceBytes, headerBytes] = [24, 9];
  const types: number[] = [];
  for (let at = prefaceBytes; at + headerBytes <= bytes.length; at += headerBytes + bytes.readUIntBE(at, 3))
    types.push(bytes.readUInt8(at + 3));
  return types;
}
