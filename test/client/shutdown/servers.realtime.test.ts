import { spawn } from 'node:child_process';
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import net from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import tls from 'node:tls';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { serverConnections } from '../../../src/client/shutdown/connections.js';
import { drainConnections } from '../../../src/client/shutdown/servers.js';
import { connect } from '../../../src/index.js';
import { Certificates } from '../../support/rig/certificates.js';
import { pollOptions } from '../../support/rig/timeouts.js';

const certificates = await Certificates.create();
afterAll(() => certificates[Symbol.asyncDispose]());

const host = '127.0.0.1';
const ca = certificates.authority.cert;
const identity = { cert: certificates.server.cert, key: certificates.server.key };
/** More than the kernel buffers for a client that is not reading. */
const large = 'x'.repeat(16_000_000);

function echo(request: Readable & { url?: string | undefined }, response: Writable): void {
  if (request.url === '/large') response.end(large);
  else
    void text(request).then(
      (body) => response.end(body),
      () => {},
    );
}

async function listen(server: net.Server, protocol = 'http/1.1') {
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as net.AddressInfo;
  const accepted = async (socket: net.Socket, event: string) => {
    socket.on('error', () => {});
    await once(server, event);
    return socket;
  };
  const openTcp = () => accepted(net.connect(port, host), 'connection');
  const openTls = () =>
    accepted(tls.connect({ port, host, ca, ALPNProtocols: [protocol] }), 'secureConnection');
  const isTls = server instanceof tls.Server;
  const open = isTls ? openTls : openTcp;
  /** Opens a connection in each state before the first request. */
  const openUnused = async () => {
    if (!isTls) return [await open()];
    const stalled = await openTcp();
    stalled.write(Buffer.from([22, 3, 1])); // the start of a ClientHello
    return [stalled, await openTcp(), await open()];
  };
  return { open, openUnused, url: `${isTls ? 'https' : 'http'}://${host}:${port}` };
}

const closed = (socket: net.Socket) => new Promise((resolve) => socket.resume().on('close', resolve));

async function shutDown(onDrain: () => unknown): Promise<void> {
  await (await connect('memory:')).shutdown({ onDrain, drainTimeoutMs: 600_000 });
}

describe.concurrent('the drain of a server', { timeout: 30_000 }, () => {
  async function drainHttp1(server: net.Server): Promise<void> {
    Object.assign(server, { keepAliveTimeout: 600_000 });
    const { open, openUnused } = await listen(server);
    const send = async (request: string) => {
      const socket = await open();
      socket.write(request);
      if (request.includes('\r\n\r\n')) await once(server, 'request');
      return socket;
    };
    const head = 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n';
    const inHead = await send(head);
    const inBody = await send(`${head}\r\ndo`);
    const idle = await send(`${head}\r\ndone`);
    const download = await send('GET /large HTTP/1.1\r\nHost: a\r\n\r\n');
    const unused = await openUnused();
    const late = await open();

    const done = shutDown(() => {
      late.write(`${head}\r\ndone`);
      return server;
    });
    await Promise.all(unused.map(closed));
    inHead.write('\r\ndone');
    inBody.write('ne');

    const [downloaded, ...responses] = await Promise.all([download, inHead, inBody, idle, late].map(text));
    expect(downloaded?.length).toBeGreaterThan(large.length);
    for (const response of responses) expect(response).toMatch(/done$/);
    await done;
  }

  it('closes unused HTTP connections, and completes requests in every stage', () =>
    drainHttp1(http.createServer(echo)));

  it('does the same for HTTPS, including unfinished handshakes', () =>
    drainHttp1(https.createServer(identity, echo)));

  it('does the same for the HTTP/1 clients of an HTTP/2 server', () =>
    drainHttp1(http2.createSecureServer({ ...identity, allowHTTP1: true }, echo)));

  async function drainHttp2(server: net.Server): Promise<void> {
    const { openUnused, url } = await listen(server, 'h2');
    const idle = http2.connect(url, { ca });
    await once(server, 'session');
    const busy = http2.connect(url, { ca });
    const upload = busy.request({ ':method': 'POST' });
    const download = busy.request({ ':path': '/large' });
    await once(download, 'response');
    const unused = await openUnused();

    const done = shutDown(() => (server.close(), server));
    await Promise.all([once(idle, 'close'), ...unused.map(closed)]);

    const [uploaded, downloaded] = await Promise.all([text(upload.end('done')), text(download)]);
    expect([uploaded, downloaded.length]).toEqual(['done', large.length]);
    await done;
  }

  it('closes idle HTTP/2 sessions, and completes open streams', () => drainHttp2(http2.createServer(echo)));

  it('does the same for HTTP/2 over TLS', () => drainHttp2(http2.createSecureServer(identity, echo)));

  it('waits for a silent client of another protocol', async () => {
    const [server, web] = [net.createServer((socket) => socket.pipe(socket)), http.createServer()];
    const silent = await (await listen(server)).open();
    const unused = await (await listen(web)).open();
    const done = shutDown(() => [server, web]);
    await closed(unused);
    expect(await text(silent.end('done'))).toBe('done');
    await done;
  });

  it('forgets connections that were sent to another process', async (test) => {
    const child = spawn(
      process.execPath,
      ['-e', "process.on('message', (_, socket) => socket.pipe(socket))"],
      {
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      },
    );
    test.onTestFinished(() => void child.kill());
    const server = http.createServer();
    const { open } = await listen(server);
    const sent: net.Socket[] = [];
    const unused = await open();
    server.on('connection', (socket) => {
      sent.push(socket);
      child.send('socket', socket, () => server.emit('sent'));
    });
    for (let i = 0; i < 20; i++) {
      const [client] = await Promise.all([open(), once(server, 'sent')]);
      await text(client.end('done'));
    }
    expect(serverConnections.get(server)?.sockets.size).toBeLessThan(10);

    drainConnections(server);
    await closed(unused);
    // Destroying one would make the server count it twice, and close while a request is running.
    expect(sent.filter(({ destroyed }) => destroyed)).toHaveLength(0);
    server.close();
  });

  it('keeps no reference to closed connections', async () => {
    const server = http2.createSecureServer(identity);
    for (const socket of await (await listen(server, 'h2')).openUnused()) socket.destroy();
    const none = { handshakes: new Set(), sockets: new Set(), sessions: new Set() };
    await vi.waitFor(() => expect(serverConnections.get(server)).toEqual(none), pollOptions);
    server.close();
  });
});
