import { once } from 'node:events';
import { createSecureServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { get } from '../../../src/store/model/operations.js';
import { Certificates } from '../../support/rig/certificates.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Proxy } from '../../support/rig/proxy.js';
import { Client } from './fixture.js';

let ours: Certificates;
let theirs: Certificates;
let cluster: Cluster;
let endpoint: string;

beforeAll(async () => {
  [ours, theirs] = await Promise.all([Certificates.create(), Certificates.create()]);
  cluster = await Cluster.start({ certificates: ours, clientCertificates: true });
  endpoint = cluster.endpoints[0]!;
});

afterAll(async () => {
  await cluster.dispose();
  await Promise.all([ours[Symbol.asyncDispose](), theirs[Symbol.asyncDispose]()]);
});

const identity = () => ({ cert: ours.client.cert, key: ours.client.key });

const failsWith = (text: string): object => ({
  status: 'unavailable',
  neverSent: true,
  detail: expect.stringContaining(text) as string,
});

describe('with TLS', () => {
  it('a client with the correct CA and certificate can make calls', async () => {
    await using client = new Client(endpoint, { tls: { ca: ours.authority.cert, ...identity() } });
    expect(await client.call('get', get('k'))).toMatchObject({ count: 0 });
  });

  it('certificates can be passed as bytes or as etcd3 credentials', async () => {
    const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
    const credentials = {
      rootCertificate: bytes(ours.authority.cert),
      certChain: bytes(ours.client.cert),
      privateKey: bytes(ours.client.key),
    };
    await using client = new Client(endpoint, {
      endpoints: undefined,
      etcd3: { hosts: endpoint, credentials },
    });
    expect(await client.call('get', get('k'))).toMatchObject({ count: 0 });
  });

  it.each<[string, (pem: string) => string]>([
    ['indented', (pem) => `\n${pem}`.replaceAll('\n', '\n    ')],
    ['indented with tabs and CRLF', (pem) => `\t${pem.replaceAll('\n', '\r\n\t')}`],
    ['indented with no-break spaces', (pem) => pem.replaceAll(/^/gm, '\u00a0')],
    ['in double quotes', (pem) => `"${pem.trim()}"`],
    ['in single quotes', (pem) => `'${pem}'`],
    ['double-spaced', (pem) => pem.replaceAll('\n', '\n\n')],
    ['with CRLF and a byte order mark', (pem) => `\ufeff${pem.replaceAll('\n', '\r\n')}`],
    ['with comments', (pem) => `# the team's\nBag Attributes\n    localKeyID: 01\n${pem}# end`],
    ['joined without a line break', (pem) => pem.trim() + theirs.authority.cert],
    ['with the key and the certificate in one file', (pem) => ours.client.key + pem + ours.client.cert],
  ])('PEM works %s', async (_, paste) => {
    const tls = {
      ca: paste(ours.authority.cert),
      cert: paste(ours.client.cert),
      key: paste(ours.client.key),
    };
    await using client = new Client(endpoint, { tls });
    expect(await client.call('get', get('k'))).toMatchObject({ count: 0 });
  });

  it('a damaged certificate in a bundle causes one warning, and does not hide the later ones', async () => {
    using emit = vi.spyOn(process, 'emitWarning').mockReturnValue();
    const ca = `${theirs.authority.cert}${theirs.server.cert.slice(0, 200)}\n${ours.authority.cert}`;
    await using client = new Client(endpoint, { tls: { ca, ...identity() } });
    expect(await client.call('get', get('k'))).toMatchObject({ count: 0 });
    expect(emit.mock.calls.map(([message]) => message)).toEqual([
      'tls.ca: certificate 2 of 3 is damaged and is ignored. Replace or remove it',
    ]);
  });

  it('a new connection uses a certificate that was replaced in the options object', async () => {
    const tls = { ca: theirs.authority.cert, ...identity() };
    await using client = new Client(endpoint, { tls });
    tls.ca = ours.authority.cert;
    expect(await client.call('get', get('k'))).toMatchObject({ count: 0 });
  });

  it('an environment variable can specify the CAs, and requests use the https scheme', async () => {
    const received: unknown[] = [];
    const { cert, key } = ours.server;
    const server = createSecureServer({ cert, key }).on('stream', (stream: ServerHttp2Stream, headers) => {
      received.push(headers[':scheme']);
      stream.respond({ 'content-type': 'application/grpc', 'grpc-status': '9' }, { endStream: true });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    vi.stubEnv('GRPC_DEFAULT_SSL_ROOTS_FILE_PATH', ours.authority.certFile);
    await using client = new Client(`https://127.0.0.1:${(server.address() as AddressInfo).port}`);
    expect(await client.failure('get', get('k'))).toMatchObject({ status: 'failed-precondition' });
    expect(received).toEqual(['https']);
    vi.unstubAllEnvs();
    server.close();
  });

  it('a server certificate from another CA is rejected with a descriptive error', async () => {
    await using client = new Client(endpoint, { tls: { ca: theirs.authority.cert, ...identity() } });
    expect(await client.failure('get', get('k'))).toMatchObject(failsWith('unable to verify'));
    await using noAuthority = new Client(endpoint);
    expect(await noAuthority.failure('get', get('k'))).toMatchObject(failsWith('unable to verify'));
  });

  it('a client without a trusted certificate is rejected with a descriptive error', async () => {
    const ca = ours.authority.cert;
    await using none = new Client(endpoint, { tls: { ca } });
    expect(await none.failure('get', get('k'))).toMatchObject(failsWith('alert'));
    await using foreign = new Client(endpoint, {
      tls: { ca, cert: theirs.client.cert, key: theirs.client.key },
    });
    expect(await foreign.failure('get', get('k'))).toMatchObject(failsWith('alert'));
  });

  it('the server certificate is checked against serverName if it is set', async () => {
    const tls = { ca: ours.authority.cert, ...identity() };
    await using good = new Client(endpoint, { tls: { ...tls, serverName: 'etcd.test' } });
    await good.call('get', get('k'));
    await using bad = new Client(endpoint, { tls: { ...tls, serverName: 'elsewhere.test' } });
    expect(await bad.failure('get', get('k'))).toMatchObject(
      failsWith("does not match certificate's altnames"),
    );
  });

  it('a login works together with serverName', async () => {
    await using secured = await Cluster.start({ certificates: ours, rootPassword: 'secret' });
    await using client = new Client(secured.endpoints[0]!, {
      tls: { ca: ours.authority.cert, serverName: 'etcd.test' },
      username: 'root',
      password: 'secret',
    });
    expect(await client.call('get', get('k'))).toMatchObject({ count: 0 });
  });

  // security.md: credentials
  it('a tls function is called for each new connection, so that certificates can be rotated', async () => {
    await using proxy = await Proxy.start(endpoint);
    const authorities = [theirs.authority.cert, ours.authority.cert, ours.authority.cert];
    await using client = new Client(proxy.endpoint, {
      tls: async () => ({ ca: authorities.shift()!, ...identity() }),
    });
    await client.failure('get', get('k'));
    await client.call('get', get('k'));
    await client.call('get', get('k'));
    expect(authorities).toHaveLength(1);
    client.transport.reset(proxy.endpoint);
    await client.call('get', get('k'));
    expect(authorities).toHaveLength(0);
  });

  it('a tls function that returns an invalid certificate is invoked again by the next call', async () => {
    const authorities = ['no certificate', ours.authority.cert];
    await using client = new Client(endpoint, { tls: () => ({ ca: authorities.shift()!, ...identity() }) });
    expect(await client.failure('get', get('k'))).toMatchObject(failsWith('tls.ca'));
    await client.call('get', get('k'));
  });

  it('a tls function that never settles is bounded by the dial timeout', async () => {
    await using client = new Client(endpoint, { tls: () => new Promise(() => {}), dialTimeoutMs: 50 });
    expect(await client.failure('get', get('k'))).toMatchObject(failsWith('50 ms'));
  });
});
