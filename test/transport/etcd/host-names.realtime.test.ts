import { once } from 'node:events';
import { createSecureServer, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';

import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';

import { AddressRotation } from '../../../src/transport/etcd/address-rotation.js';
import { get } from '../../../src/store/model/operations.js';
import { Certificates } from '../../support/rig/certificates.js';
import { pollOptions } from '../../support/rig/timeouts.js';
import { Client, manualTimers, resolveTo } from './fixture.js';

/** Two loopback addresses. A Linux container may lack `::1`, and macOS lacks `127.0.0.2`. */
const [first, second] = ['127.0.0.1', process.platform === 'linux' ? '127.0.0.2' : '::1'];
const servers: Server[] = [];
const open = new Set<Socket>();

afterEach(() => {
  for (const socket of open) socket.destroy();
  for (const server of servers.splice(0)) server.close();
});

/** Rejects every request, with the given text as the error's detail. */
function rejectWith(text: string): (stream: ServerHttp2Stream) => void {
  const fields = { 'content-type': 'application/grpc', 'grpc-status': '9', 'grpc-message': text };
  return (stream) => stream.respond(fields, { endStream: true });
}

/** Listens on both addresses, and returns an endpoint whose name resolves to them. */
async function twoMembers(...members: readonly ((socket: Socket) => void)[]): Promise<string> {
  const server = createServer((socket) => {
    open.add(socket);
    socket.on('error', () => {}).on('close', () => open.delete(socket));
    members[socket.localAddress === first ? 0 : 1]!(socket);
  });
  servers.push(server);
  await once(server.listen(0, first), 'listening');
  const { port } = server.address() as AddressInfo;
  const other = createServer((socket) => server.emit('connection', socket));
  servers.push(other);
  await once(other.listen(port, second), 'listening');
  resolveTo([first, second]);
  return `http://members.localhost:${port}`;
}

function member(name: string): (socket: Socket) => void {
  const http2 = createHttp2Server().on('stream', rejectWith(name));
  return (socket) => http2.emit('connection', socket);
}

const silent = (socket: Socket): void => void socket.resume();
const resetting = (socket: Socket): void => void socket.resetAndDestroy();

describe('a name with several addresses', () => {
  it('is reached if the first accepts connections and never responds', async () => {
    const { runtime, clock } = manualTimers();
    await using client = new Client(await twoMembers(silent, member('b')), { runtime });
    const failure = client.failure('get', get('k'));
    await vi.waitFor(() => expect(open.size).toBe(1), pollOptions);
    await clock.advance(250);
    expect(await failure).toMatchObject({ detail: 'b' });
    await vi.waitFor(() => expect(open.size).toBe(1), { timeout: 5_000 });
  });

  it('is reached by an administration call in the same situation', async () => {
    await using client = new Client(await twoMembers(silent, member('b')));
    expect(await client.adminFailure()).toMatchObject({ detail: 'b' });
  });

  it('is reached without a delay if the first fails', async () => {
    const { runtime } = manualTimers();
    await using client = new Client(await twoMembers(resetting, member('b')), { runtime });
    expect(await client.failure('get', get('k'))).toMatchObject({ detail: 'b' });
  });

  it('is reached if the first is slow and the second never responds', async () => {
    const { runtime, clock } = manualTimers();
    await using client = new Client(await twoMembers(() => {}, silent), { runtime });
    const failure = client.failure('get', get('k'));
    await vi.waitFor(() => expect(open.size).toBe(1), pollOptions);
    await clock.advance(2_000);
    await vi.waitFor(() => expect(open.size).toBe(2), pollOptions);
    member('a')([...open][0]!);
    expect(await failure).toMatchObject({ detail: 'a' });
  });

  it('reaches the next member on each reconnect', async () => {
    const { runtime } = manualTimers();
    await using client = new Client(await twoMembers(member('a'), member('b')), { runtime });
    for (const detail of ['a', 'b', 'a']) {
      expect(await client.failure('get', get('k'))).toMatchObject({ detail });
      client.transport.reset(client.endpoint);
    }
  });

  it('reports the error of every address if all fail', async () => {
    await using client = new Client(await twoMembers(resetting, resetting));
    const error = await client.failure('get', get('k'));
    expect(error).toMatchObject({ status: 'unavailable', neverSent: true });
    expect((error.cause as AggregateError).errors).toHaveLength(2);
  });

  it('leaves no attempt open when the transport is closed', async () => {
    await using client = new Client(await twoMembers(silent, silent));
    const failure = client.failure('get', get('k'));
    await vi.waitFor(() => expect(open.size).toBe(2), pollOptions);
    await client.transport.close();
    expect(await failure).toMatchObject({ neverSent: true });
    await vi.waitFor(() => expect(open.size).toBe(0), pollOptions);
  });

  it('alternates between families, and rotates even if DNS reorders the addresses', async () => {
    const addresses = ['fd00::1', 'fd00::2', '10.0.0.1'];
    resolveTo(addresses);
    const rotation = new AddressRotation('etcd.test');
    expect(await rotation.resolve()).toEqual(['fd00::1', '10.0.0.1', 'fd00::2']);
    rotation.markUsed('fd00::1');
    rotation.markUsed('10.0.0.1');
    addresses.reverse();
    expect(await rotation.resolve()).toEqual(['fd00::2', 'fd00::1', '10.0.0.1']);
  });
});

describe('the name in a TLS handshake', () => {
  let certificates: Certificates;
  beforeAll(async () => void (certificates = await Certificates.create()));
  afterAll(() => certificates[Symbol.asyncDispose]());

  /** Returns a client of a server that rejects every request, with the SNI that it received as the detail. */
  async function clientOf(host: string, serverName: string | undefined): Promise<Client> {
    const { cert, key } = certificates.server;
    const server = createSecureServer({ cert, key }).on('stream', (stream: ServerHttp2Stream) =>
      rejectWith(String((stream.session!.socket as TLSSocket).servername))(stream),
    );
    servers.push(server);
    await once(server.listen(0, first), 'listening');
    resolveTo([first]);
    const tls = { ca: certificates.authority.cert, ...(serverName !== undefined && { serverName }) };
    return new Client(`https://${host}:${(server.address() as AddressInfo).port}`, { tls });
  }

  it.each([
    ['localhost.', undefined, 'localhost'],
    ['other.localhost', 'etcd.test.', 'etcd.test'],
  ])('for %s with the serverName %s is %s, without the dot', async (host, serverName, detail) => {
    await using client = await clientOf(host, serverName);
    expect(await client.failure('get', get('k'))).toMatchObject({ detail });
    expect(await client.adminFailure()).toMatchObject({ detail });
  });

  it('is omitted if the serverName is an IP address', async () => {
    await using client = await clientOf('other.localhost', first);
    expect(await client.failure('get', get('k'))).toMatchObject({ detail: 'false' });
  });

  it.each([
    ['other.localhost.', undefined],
    ['localhost', '127.0.0.9'],
  ])('for %s with the serverName %s must be in the certificate', async (host, serverName) => {
    await using client = await clientOf(host, serverName);
    expect((await client.failure('get', get('k'))).detail).toContain('altnames');
  });
});
