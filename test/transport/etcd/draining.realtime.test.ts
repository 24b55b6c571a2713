import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import {
  constants,
  createSecureServer,
  createServer,
  type Http2SecureServer,
  type Http2Server,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import { type AddressInfo, connect, createServer as createListener, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { describe, expect, it, onTestFinished, vi } from 'vitest';

import { put } from '../../../src/store/model/operations.js';
import type { TransportError } from '../../../src/store/transport.js';
import type { EtcdTransportOptions } from '../../../src/transport/etcd/options.js';
import { eventually } from '../../support/eventually.js';
import { Certificates } from '../../support/rig/certificates.js';
import { Client, failLookups, manualTimers, resolveTo } from './fixture.js';

/** A gRPC message with only a header, which is a valid response to every call. */
const response = Buffer.from([0, 0, 0, 0, 4, 0x0a, 2, 0x18, 1]);

/** A stub that responds to each message of a stream, and completes a call when its test says so. */
class Server {
  readonly sessions: ServerHttp2Session[] = [];
  readonly calls: ServerHttp2Stream[] = [];
  /** Every accepted socket. */
  readonly sockets: Socket[] = [];
  /** Handles a new connection. */
  accept: (socket: Socket) => void;
  readonly listener = createListener((socket) => {
    this.sockets.push(socket.on('error', () => {}));
    this.accept(socket);
  });

  constructor(http2: Http2Server | Http2SecureServer) {
    this.accept = (socket) => void http2.emit('connection', socket);
    http2.on('session', (session: ServerHttp2Session) => this.sessions.push(session.on('error', () => {})));
    http2.on('stream', (stream: ServerHttp2Stream) => {
      this.calls.push(stream.on('error', () => {}));
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }));
      stream.on('data', () => stream.write(response));
    });
    onTestFinished(() => {
      this.listener.close();
      for (const session of this.sessions) session.destroy();
      for (const socket of this.sockets) socket.destroy();
    });
  }

  static async start(http2: Http2Server | Http2SecureServer = createServer()): Promise<Server> {
    const server = new Server(http2);
    await once(server.listener.listen(0, '127.0.0.1'), 'listening');
    return server;
  }

  get port(): number {
    return (this.listener.address() as AddressInfo).port;
  }

  /** Sends the two GOAWAY frames of a graceful shutdown on the first connection. */
  async drain(): Promise<void> {
    for (const lastStream of [2 ** 31 - 1, 2 * this.calls.length - 1]) {
      this.sessions[0]!.goaway(constants.NGHTTP2_NO_ERROR, lastStream);
      await new Promise((resolve) => this.sessions[0]!.ping(resolve));
    }
  }
}

/** Connects with an open watch stream. Time stands still unless the test advances `clock`. */
async function watching(endpoint: string, options: Partial<EtcdTransportOptions> = {}) {
  const { runtime, clock } = manualTimers();
  const etcd = new Client(endpoint, { runtime: { ...runtime, now: () => clock.now() }, ...options });
  onTestFinished(() => etcd.transport.close());
  const watch = etcd.watch();
  const expectOpen = async (): Promise<void> => {
    const count = watch.messages.length;
    watch.stream.send({ kind: 'progress' });
    await eventually(() => expect(watch.messages.length + watch.endErrors.length).toBeGreaterThan(count));
    expect(watch.endErrors).toEqual([]);
  };
  await expectOpen();
  const ended = () => eventually(() => expect(watch.endErrors).toMatchObject([{ status: 'unavailable' }]));
  return { etcd, clock, expectOpen, ended };
}

const closed = (server: Server, connection: number): Promise<void> =>
  eventually(() => expect(server.sockets[connection]?.destroyed).toBe(true));

describe('after a GOAWAY from a server that is stopping,', () => {
  it('streams end and a write in flight completes', async () => {
    const server = await Server.start();
    const { etcd, ended } = await watching(`http://127.0.0.1:${server.port}`);
    const write = etcd.call('put', put('k', 'v'));
    await eventually(() => expect(server.calls[1]?.readableEnded).toBe(true));

    server.listener.close();
    await server.drain();

    await ended();
    server.calls[1]!.end();
    expect((await write).header.revision).toBe(1n);
    await closed(server, 0);
  });

  it('streams on a Unix socket end', async () => {
    const server = new Server(createServer());
    const path = join(tmpdir(), `draining-${process.pid}.sock`);
    await once(server.listener.listen(path), 'listening');
    const { ended } = await watching(`unix://${path}`);

    server.listener.close();
    await server.drain();

    await ended();
  });

  it('streams end although another address of its name accepts connections', async () => {
    const server = await Server.start();
    const other = new Server(createServer());
    await once(other.listener.listen(server.port, '127.0.0.2'), 'listening');
    resolveTo(['127.0.0.1', '127.0.0.2']);
    const { ended } = await watching(`http://etcd.test:${server.port}`);

    server.listener.close();
    await server.drain();

    await ended();
  });

  it('a stream that asks for it gets the responses to its last commands', async () => {
    const server = await Server.start();
    await using etcd = new Client(`http://127.0.0.1:${server.port}`);
    const events: string[] = [];
    const stream = etcd.transport.keepAliveStream(etcd.endpoint, {
      message: () => events.push('response'),
      ended: ({ status }: TransportError) => events.push(status),
      stopping: () => stream.send({ lease: 1n }),
    });
    await eventually(() => expect(server.calls).toHaveLength(1));
    server.calls[0]!.on('end', () => server.calls[0]!.end());

    server.listener.close();
    await server.drain();

    await closed(server, 0);
    expect(events).toEqual(['response', 'unavailable']);
  });

  it('closing the transport also closes a connection attempt that is waiting', async () => {
    const server = await Server.start();
    const { etcd, clock } = await watching(`http://127.0.0.1:${server.port}`);
    server.accept = (socket) => socket.resume();
    await server.drain();
    await eventually(() => expect(server.sockets).toHaveLength(2));

    await etcd.transport.close();

    await closed(server, 1);
    await eventually(() => expect(clock.pendingTimers).toBe(0));
  });
});

describe('after a routine GOAWAY,', () => {
  it('streams continue, at the cost of one handshake', async () => {
    const server = await Server.start();
    const { clock, expectOpen } = await watching(`http://127.0.0.1:${server.port}`);

    await server.drain();
    await closed(server, 1);
    await clock.advance(5_000);

    await expectOpen();
    expect(server.sockets).toHaveLength(2);
    expect(server.calls).toHaveLength(1);
  });

  it('a connection without streams costs no handshake', async () => {
    const server = await Server.start();
    await using etcd = new Client(`http://127.0.0.1:${server.port}`);
    const write = etcd.call('put', put('k', 'v'));
    await eventually(() => expect(server.calls[0]?.readableEnded).toBe(true));

    await server.drain();
    server.calls[0]!.end();

    await write;
    await closed(server, 0);
    expect(server.sockets).toHaveLength(1);
  });

  it.each<[string, Server['accept']]>([
    ['closes', (socket) => socket.resume().end()],
    ['resets', (socket) => socket.resetAndDestroy()],
    ['sends an HTTP/1 error on', (socket) => socket.resume().end('HTTP/1.1 503 Service Unavailable\r\n\r\n')],
  ])('streams continue if a full proxy %s new connections', async (_, accept) => {
    const server = await Server.start();
    const { clock, expectOpen } = await watching(`http://127.0.0.1:${server.port}`);
    const { pendingTimers } = clock;
    server.accept = accept;

    await server.drain();
    await closed(server, 1);
    await eventually(() => expect(clock.pendingTimers).toBe(pendingTimers));

    await expectOpen();
  });

  it('streams continue if a full proxy keeps new connections waiting', async () => {
    const server = await Server.start();
    const { clock, expectOpen } = await watching(`http://127.0.0.1:${server.port}`, { dialTimeoutMs: 2_000 });
    server.accept = (socket) => socket.resume();

    await server.drain();
    await eventually(() => expect(server.sockets).toHaveLength(2));
    await clock.advance(2_000);
    await closed(server, 1);

    await expectOpen();
  });

  it('streams in a tunnel continue although the HTTP proxy refuses connections', async () => {
    const server = await Server.start();
    const proxy = createHttpServer().on('connect', (_, client: Socket) => {
      client.on('error', () => {}).write('HTTP/1.1 200 OK\r\n\r\n');
      client.pipe(connect(server.port, '127.0.0.1').on('error', () => {})).pipe(client);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    failLookups();
    vi.stubEnv('grpc_proxy', `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
    for (const name of ['no_grpc_proxy', 'no_proxy', 'NO_PROXY']) vi.stubEnv(name, '');
    onTestFinished(() => void vi.unstubAllEnvs());
    const { expectOpen } = await watching('http://etcd.invalid:2379');

    proxy.close();
    await server.drain();

    await expectOpen();
  });

  it.each(['server', 'client'])("streams continue if the %s's certificate is now rejected", async (side) => {
    await using ours = await Certificates.create();
    await using theirs = await Certificates.create();
    const serving = (identity: Certificates, trusted: Certificates) => {
      const { cert, key } = identity.server;
      return createSecureServer({ cert, key, ca: trusted.authority.cert, requestCert: true });
    };
    const server = await Server.start(serving(ours, ours));
    const tls = { ca: ours.authority.cert, cert: ours.client.cert, key: ours.client.key };
    const { expectOpen } = await watching(`https://127.0.0.1:${server.port}`, { tls });
    /** A fatal TLS alert, `unknown_ca`. Node's server would close the connection without one. */
    const alert = Buffer.from([21, 3, 3, 0, 2, 2, 48]);
    const replaced = serving(theirs, ours);
    server.accept = (socket) =>
      side === 'server' ? replaced.emit('connection', socket) : socket.resume().write(alert);

    await server.drain();
    await closed(server, 1);

    await expectOpen();
  });
});
