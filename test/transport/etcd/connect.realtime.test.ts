import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { connect } from '../../../src/index.js';
import { pollOptions } from '../../support/rig/timeouts.js';
import { refusingEndpoint } from '../../support/rig/ports.js';
import { errorMatching } from '../../support/error-matching.js';

const pem = rootCertificates[0]!;
const utf16 = Buffer.from(`\ufeff${pem}`, 'utf16le');

it.each([
  ['in UTF-16', utf16, /tls.ca.*UTF-16/],
  ['in UTF-16, read as UTF-8', utf16.toString(), /tls.ca.*UTF-16/],
  ['on one line of an env file', pem.replaceAll('\n', '\\n'), /tls.ca.*(backslash|\\n)/],
])('connect({ tls: { ca } }) explains what is wrong with a certificate %s', async (_, ca, cause) => {
  const endpoints = (await refusingEndpoint()).replace('http:', 'https:');
  await expect(connect({ endpoints, tls: { ca } })).rejects.toThrow(errorMatching(TypeError, cause));
});

describe.concurrent('connect explains why it cannot connect', () => {
  const empty = mkdtempSync(join(tmpdir(), 'conclave-connect-'));
  afterAll(() => rmSync(empty, { recursive: true }));

  /** Keeps connecting until the error matches: in a stalled process, an attempt may time out before it has learned anything. */
  async function expectReported(endpoints: string, pattern: RegExp): Promise<void> {
    const stop = new AbortController();
    let reported = '';
    const connecting = connect({
      endpoints,
      dialTimeoutMs: 1_000,
      connectTimeoutMs: Infinity,
      signal: stop.signal,
      onUnavailable: ({ message }) => (reported = message),
    }).catch(() => {});
    try {
      await vi.waitFor(() => expect(reported).toMatch(pattern), pollOptions);
    } finally {
      stop.abort();
      await connecting;
    }
  }

  it('names the file of a unix socket that does not exist', () =>
    expectReported(`unix://${empty}/etcd.sock`, /ENOENT .*etcd\.sock.*\bfile\b/));

  it('accepts several unix sockets in one string', async () => {
    const connecting = connect({
      endpoints: `unix://${empty}/a.sock,${empty}/b.sock,unix:c.sock`,
      dialTimeoutMs: 100,
    });
    await expect(connecting).rejects.toThrow(`unix://${empty}/a.sock, unix:${empty}/b.sock, unix:c.sock`);
  });

  it.each([
    ['https', '', /http:\/\//],
    ['https', 'HTTP/1.1 400 Bad Request\r\n\r\n', /SSL routines: wrong version number.*http:\/\//],
    ['http', '', /https:\/\//],
  ])(
    'suggests the other scheme if a server reached over %s:// responds with %j',
    async (scheme, response, advice) => {
      await using other = createServer(
        (socket) => void socket.on('error', () => {}).once('data', () => socket.end(response)),
      );
      await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
      await expectReported(`${scheme}://127.0.0.1:${(other.address() as AddressInfo).port}`, advice);
    },
  );
});
