import { once } from 'node:events';
import { createServer as createHttpServer, type Server as HttpServer } from 'node:http';
import { createServer as createHttp2Server, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, connect, type Socket } from 'node:net';

import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';

import { get } from '../../../src/store/model/operations.js';
import { pollOptions } from '../../support/rig/timeouts.js';
import { Client, failLookups, manualTimers, resolveTo } from './fixture.js';

afterEach(() => vi.restoreAllMocks());

describe('a request to another machine', () => {
  let proxy: HttpServer;
  let etcd: Http2Server;
  let received: (string | undefined)[];
  let status: number;

  beforeEach(async () => {
    [received, status] = [[], 200];
    etcd = createHttp2Server().on('stream', (stream: ServerHttp2Stream) =>
      stream.respond({ 'content-type': 'application/grpc', 'grpc-status': '9' }, { endStream: true }),
    );
    proxy = createHttpServer().on('connect', ({ url, headers }, client: Socket) => {
      received.push(url, headers['proxy-authorization']);
      client.on('error', () => {});
      client.write(`HTTP/1.1 ${status} said\r\n\r\n`);
      if (status !== 200) return void client.end();
      const server = connect((etcd.address() as AddressInfo).port, '127.0.0.1');
      server.on('error', () => {});
      client.pipe(server).pipe(client);
    });
    for (const server of [proxy, etcd]) await once(server.listen(0, '127.0.0.1'), 'listening');
    failLookups();
    for (const name of ['grpc_proxy', 'https_proxy', 'no_grpc_proxy', 'no_proxy', 'NO_PROXY'])
      vi.stubEnv(name, '');
    vi.stubEnv('http_proxy', `http://ann:secret@127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  });

  afterEach(() => {
    vi.unstubAllEnvs();
    proxy.closeAllConnections();
    for (const server of [proxy, etcd]) server.close();
  });

  it('goes through the proxy', async () => {
    await using client = new Client('http://etcd.test:2379');
    expect(await client.failure('get', get('k'))).toMatchObject({ status: 'failed-precondition' });
    expect(received).toEqual(['etcd.test:2379', `Basic ${Buffer.from('ann:secret').toString('base64')}`]);
  });

  it('fails with an error that names the proxy, but not its password, if the proxy rejects it', async () => {
    status = 407;
    await using client = new Client('http://etcd.test:2379');
    const { port } = proxy.address() as AddressInfo;
    expect(await client.failure('get', get('k'))).toMatchObject({
      status: 'unavailable',
      neverSent: true,
      detail: expect.stringMatching(`^(?!.*secret).*127.0.0.1:${port}.*http_proxy.*407`) as string,
    });
  });

  it('leaves no proxy tunnel open when the server behind it never responds', async () => {
    const tunnels = new Set<Socket>();
    proxy.removeAllListeners('connect').on('connect', (_, socket: Socket) => {
      tunnels.add(socket);
      socket.on('error', () => {}).on('end', () => tunnels.delete(socket));
      socket.resume().write('HTTP/1.1 200 said\r\n\r\n');
    });
    await using closed = new Client('http://etcd.test:2379');
    const failure = closed.failure('get', get('k'));
    await vi.waitFor(() => expect(tunnels.size).toBe(1), pollOptions);
    await closed.transport.close();
    expect(await failure).toMatchObject({ neverSent: true });
    await vi.waitFor(() => expect(tunnels.size).toBe(0), pollOptions);

    const { runtime, clock } = manualTimers();
    await using shortTimeout = new Client('http://etcd.test:2379', { runtime, dialTimeoutMs: 100 });
    const timedOut = shortTimeout.failure('get', get('k'));
    await vi.waitFor(() => expect(tunnels.size).toBe(1), pollOptions);
    await clock.advance(100);
    expect(await timedOut).toMatchObject({ status: 'unavailable', neverSent: true });
    await vi.waitFor(() => expect(tunnels.size).toBe(0), pollOptions);
  });

  it('bypasses the proxy for an excluded host, and so does an administration call', async () => {
    vi.restoreAllMocks();
    resolveTo(['127.0.0.1']);
    vi.stubEnv('NO_PROXY', '*.test');
    await using client = new Client(`http://etcd.test:${(etcd.address() as AddressInfo).port}`);
    expect(await client.failure('get', get('k'))).toMatchObject({ status: 'failed-precondition' });
    expect(await client.adminFailure()).toMatchObject({ status: 'failed-precondition' });
    expect(received).toEqual([]);
  });

  it('bypasses the proxy if the options disable it', async () => {
    const etcd3 = { hosts: 'http://etcd.invalid:2379', grpcOptions: { 'grpc.enable_http_proxy': 0 } };
    await using client = new Client('http://etcd.invalid:2379', { endpoints: undefined, etcd3 });
    expect(await client.failure('get', get('k'))).toMatchObject({ neverSent: true });
    expect(received).toEqual([]);
  });
});
