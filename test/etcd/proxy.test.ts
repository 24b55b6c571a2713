import { once } from 'node:events';
import { createServer as createHttpServer, type Server as HttpServer } from 'node:http';
import { createServer as createHttp2Server, type Http2Server } from 'node:http2';
import { type AddressInfo, connect as dial, type Socket } from 'node:net';

import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';

import { throughProxy } from '../../src/etcd/dial.js';
import { proxyFor } from '../../src/etcd/proxy.js';
import { get } from '../../src/store/operations.js';
import { Client } from './fixture.js';

describe('the proxy on the way to a host', () => {
  const proxy = 'http://proxy.test:3128';
  afterEach(() => void vi.unstubAllEnvs());

  it.each([
    ['etcd.test', {}, undefined],
    ['etcd.test', { http_proxy: proxy }, 'http_proxy'],
    ['etcd.test', { http_proxy: proxy, https_proxy: proxy }, 'https_proxy'],
    ['etcd.test', { http_proxy: proxy, grpc_proxy: proxy }, 'grpc_proxy'],
    ['10.1.2.3', { http_proxy: proxy }, 'http_proxy'],
    ['etcd.test', { http_proxy: 'https://proxy.test' }, undefined],
    ['etcd.test', { http_proxy: 'nonsense' }, undefined],
    ['etcd.test', { http_proxy: proxy, no_proxy: 'other.test' }, 'http_proxy'],
    ['etcd.test', { http_proxy: proxy, no_proxy: 'other.test, .test' }, undefined],
    ['etcd.test', { http_proxy: proxy, no_proxy: '.test', no_grpc_proxy: 'other.test' }, 'http_proxy'],
    ['10.1.2.3', { http_proxy: proxy, no_proxy: '10.0.0.0/8' }, undefined],
    ['11.1.2.3', { http_proxy: proxy, no_proxy: '10.0.0.0/8' }, 'http_proxy'],
    ['10.1.2.3', { http_proxy: proxy, no_proxy: '0.0.0.0/0' }, undefined],
    ['10.1.2.3', { http_proxy: proxy, no_proxy: '10.0.0.0/99,10.0.0.0/x,/8' }, 'http_proxy'],
    ['localhost', { http_proxy: proxy }, undefined],
    ['127.0.0.1', { grpc_proxy: proxy }, undefined],
    ['127.8.9.10', { https_proxy: proxy }, undefined],
    ['::1', { http_proxy: proxy }, undefined],
  ])('to %s with %j is named by %s #etcd-6', (host, environment, variable) => {
    expect(proxyFor(host, environment)?.variable).toBe(variable);
  });

  it('is none to a unix socket', async () => {
    vi.stubEnv('http_proxy', proxy);
    const { signal } = new AbortController();
    expect(await throughProxy('unix:///run/etcd.sock', signal)).toBeUndefined();
    expect(await throughProxy('unix://name:0', signal)).toBeUndefined();
  });

  it('may want a login', () => {
    const environment = { http_proxy: 'http://ann:p%40ss@[fd00::1]' };
    expect(proxyFor('etcd.test', environment)).toEqual({
      host: 'fd00::1',
      port: 80,
      credentials: 'ann:p@ss',
      variable: 'http_proxy',
    });
  });
});

describe('a request to another machine', () => {
  let proxy: HttpServer;
  let etcd: Http2Server;
  let asked: (string | undefined)[];
  let status: number;

  beforeEach(async () => {
    [asked, status] = [[], 200];
    etcd = createHttp2Server().on('stream', (stream) =>
      stream.respond({ 'content-type': 'application/grpc', 'grpc-status': '9' }, { endStream: true }),
    );
    proxy = createHttpServer().on('connect', ({ url, headers }, client: Socket) => {
      asked.push(url, headers['proxy-authorization']);
      client.on('error', () => {});
      client.write(`HTTP/1.1 ${status} said\r\n\r\n`);
      if (status !== 200) return void client.end();
      const server = dial((etcd.address() as AddressInfo).port, '127.0.0.1');
      server.on('error', () => {});
      client.pipe(server).pipe(client);
    });
    for (const server of [proxy, etcd]) await once(server.listen(0, '127.0.0.1'), 'listening');
    vi.stubEnv('no_proxy', '');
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
    expect(asked).toEqual(['etcd.test:2379', `Basic ${Buffer.from('ann:secret').toString('base64')}`]);
  });

  it('names the proxy if that refuses it, without its password', async () => {
    status = 407;
    await using client = new Client('http://etcd.test:2379');
    const { port } = proxy.address() as AddressInfo;
    expect(await client.failure('get', get('k'))).toMatchObject({
      status: 'unavailable',
      neverSent: true,
      detail: `no connection: the proxy 127.0.0.1:${port}, which http_proxy names, has answered with status 407`,
    });
  });

  it('leaves no way through the proxy, though nobody answers at its end', async () => {
    const ways = new Set<Socket>();
    proxy.removeAllListeners('connect').on('connect', (_, way: Socket) => {
      ways.add(way);
      way.on('error', () => {}).on('end', () => ways.delete(way));
      way.resume().write('HTTP/1.1 200 said\r\n\r\n');
    });
    const patience = { timeout: 5_000 };
    await using closed = new Client('http://etcd.test:2379');
    const failure = closed.failure('get', get('k'));
    await vi.waitFor(() => expect(ways.size).toBe(1), patience);
    await closed.transport.close();
    expect(await failure).toMatchObject({ neverSent: true });
    await vi.waitFor(() => expect(ways.size).toBe(0), patience);

    await using hasty = new Client('http://etcd.test:2379', { dialTimeoutMs: 100 });
    expect(await hasty.failure('get', get('k'))).toMatchObject({ status: 'unavailable', neverSent: true });
    await vi.waitFor(() => expect(ways.size).toBe(0), patience);
  });

  it('does not, if the options say so', async () => {
    const etcd3 = { hosts: 'http://etcd.invalid:2379', grpcOptions: { 'grpc.enable_http_proxy': 0 } };
    await using client = new Client('http://etcd.invalid:2379', { endpoints: undefined as never, etcd3 });
    expect(await client.failure('get', get('k'))).toMatchObject({ neverSent: true });
    expect(asked).toEqual([]);
  });
});
