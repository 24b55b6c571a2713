import { execFileSync } from 'node:child_process';
import crypto, { createPrivateKey, X509Certificate } from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { checkedPassword } from '../../../src/transport/etcd/secret.js';
import { checkedTls, type TlsOptions } from '../../../src/transport/etcd/tls.js';
import { mentioning } from '../../support/mentioning.js';
import { Certificates } from '../../support/rig/certificates.js';

const certificates = await Certificates.create();
afterAll(() => certificates[Symbol.asyncDispose]());

const { cert, key, certFile, keyFile } = certificates.client;
const privateKey = createPrivateKey(key);
const encrypted = { format: 'pem', cipher: 'aes-128-cbc', passphrase: 'open sesame' } as const;
const pfx = execFileSync('openssl', [
  'pkcs12',
  '-export',
  '-in',
  certFile,
  '-inkey',
  keyFile,
  '-passout',
  'pass:',
]);
const withoutSecondLine = (pem: string): string => pem.split('\n').toSpliced(1, 1).join('\n');

it.each<[string, object, readonly string[]]>([
  ['a DER certificate', { ca: new X509Certificate(cert).raw }, ['tls.ca', 'DER', 'openssl x509']],
  [
    'a DER key',
    { cert, key: privateKey.export({ type: 'pkcs8', format: 'der' }) },
    ['tls.key', 'DER', 'openssl pkey'],
  ],
  ['a PKCS #12 file', { cert: pfx, key }, ['tls.cert', 'openssl pkcs12']],
  [
    'an encrypted key',
    { cert, key: privateKey.export({ type: 'pkcs8', ...encrypted }) },
    ['tls.key', 'encrypted'],
  ],
  [
    'a legacy encrypted key',
    { cert, key: privateKey.export({ type: 'sec1', ...encrypted }) },
    ['tls.key', 'encrypted'],
  ],
  ['the key of another certificate', { cert, key: certificates.server.key }, ['tls.key', 'tls.cert']],
  ['an empty file', { ca: Buffer.alloc(0) }, ['tls.ca', 'empty']],
  ['a path', { ca: certFile }, ['tls.ca', 'path']],
  ['base64', { ca: Buffer.from(cert).toString('base64') }, ['tls.ca', 'base64']],
  ['PEM on one line', { ca: cert.replaceAll('\n', ' ') }, ['tls.ca', 'line breaks']],
  ['a truncated file', { ca: cert.slice(0, 200) }, ['tls.ca', 'truncated']],
  ['a damaged certificate', { cert: withoutSecondLine(cert), key }, ['tls.cert']],
  ['a damaged key', { cert, key: withoutSecondLine(key) }, ['tls.key']],
  ['literal \\n', { ca: JSON.stringify(cert) }, ['tls.ca', 'literal']],
  ['literal \\r\\n', { cert, key: key.replaceAll('\n', '\\r\\n') }, ['tls.key', 'line breaks']],
  ['a damaged CA', { ca: withoutSecondLine(cert) }, ['tls.ca has no readable certificate']],
  ['a CA that is commented out', { ca: `# ${cert}` }, ['tls.ca has no readable certificate']],
  ['an array', { ca: [cert] }, ['tls.ca', 'string']],
])('the error for %s names the option and the cause', (_what, tls, parts) => {
  expect(() => checkedTls(tls)).toThrow(mentioning(...parts));
});

it('does not trust a certificate that is commented out', () => {
  const { authority } = certificates;
  expect(checkedTls({ ca: `#${cert}${authority.cert}` }).ca).toBe(authority.cert);
});

it('keeps ignoring an indented block beside a usable identity', () => {
  const disabled = (pem: string): string => `${pem.replaceAll(/^/gm, '  ')}\n`;
  const { server } = certificates;
  for (const tls of [
    { cert: disabled(server.cert) + cert, key },
    { cert: disabled(server.cert) + cert, key: disabled(server.key) + key },
    { cert: cert + disabled(server.cert.slice(0, 200)), key },
  ])
    expect(checkedTls(tls)).toEqual(tls);
});

it('sends an indented intermediate certificate', () => {
  const { authority } = certificates;
  expect(checkedTls({ cert: `${cert}  ${authority.cert}`, key }).cert).toBe(cert + authority.cert);
});

it('parses a CA only once, because every connection attempt checks it', () => {
  const ca = `${cert}# parsed once\n`;
  checkedTls({ ca });
  const parse = vi.spyOn(crypto, 'X509Certificate');
  syncBuiltinESMExports();
  onTestFinished(() => {
    parse.mockRestore();
    syncBuiltinESMExports();
  });
  expect(checkedTls({ ca }).ca).toBe(ca);
  expect(parse).not.toHaveBeenCalled();
});

it('rejects an option that it would ignore', () => {
  expect(() => checkedTls({ servername: 'etcd.test' } as TlsOptions)).toThrow(
    mentioning('servername', 'serverName'),
  );
});

it('rejects a password that is not a string, without revealing it', () => {
  expect(() => checkedPassword(undefined)).toThrow(mentioning('password', 'undefined'));
  expect(() => checkedPassword(Buffer.from('hunter2'))).toThrow(/^(?!.*hunter2).*utf8/);
});
