import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Certificates } from '../../support/rig/certificates.js';
import { Cluster } from '../../support/rig/cluster.js';
import { mentioning } from '../../support/mentioning.js';
import { conclave, type ExitResult } from '../conclave-program.js';
import { Terminal } from '../terminal.js';

const password = 'correct horse';
let certificates: Certificates;
let cluster: Cluster;
let passwordFile: string;
let folder: string;

beforeAll(async () => {
  certificates = await Certificates.create();
  cluster = await Cluster.start({ certificates, rootPassword: password });
  await cluster.etcdctl('user', 'add', 'guest:guest');
  folder = mkdtempSync(join(tmpdir(), 'conclave-cli-'));
  passwordFile = join(folder, 'password');
  writeFileSync(passwordFile, `${password}\n`);
});
afterAll(async () => {
  rmSync(folder, { recursive: true, force: true });
  await cluster.dispose();
  await certificates[Symbol.asyncDispose]();
});

function tlsOptions(): readonly string[] {
  const { authority, client } = certificates;
  return ['--ca', authority.certFile, '--cert', client.certFile, '--key', client.keyFile];
}

function ls(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<ExitResult> {
  return conclave(
    ['ls', '--json', '--endpoints', cluster.endpoints.join(','), ...tlsOptions(), ...args],
    env,
  );
}

it('presents its client certificate and reads the password from a file or the environment', async () => {
  expect(await ls(['--username', 'root', '--password-file', passwordFile])).toMatchObject({
    status: 0,
    stdout: '',
  });
  expect(await ls(['--username', 'root'], { CONCLAVE_PASSWORD: password })).toMatchObject({
    status: 0,
    stdout: '',
  });
});

it.each([
  ['a line end', (text: string) => `${text}\r\n`],
  ['a byte order mark', (text: string) => `\ufeff${text}`],
])('accepts a password that was saved with %s', async (_what, saved) => {
  const file = join(folder, 'saved');
  writeFileSync(file, saved(password));
  const fromFile = await ls(['--username', 'root', '--password-file', file]);
  const fromVariable = await ls(['--username', 'root'], { CONCLAVE_PASSWORD: saved(password) });
  expect([fromFile.status, fromVariable.status]).toEqual([0, 0]);
});

it('does not prompt for a password without a terminal', async () => {
  const { status, stderr } = await ls(['--username', 'root']);
  expect(status).toBe(64);
  expect(stderr).toMatch(mentioning('CONCLAVE_PASSWORD', '--password-file'));
});

it('prompts for a password on a terminal, and does not show it', async () => {
  await using terminal = new Terminal(`ls --username root ${tlsOptions().join(' ')}`, cluster.endpoints);
  await terminal.shows('root: ');
  terminal.type(`${password}\r`);
  expect(await terminal.ended).toBe(0);
  expect(terminal.shown).not.toContain(password);
});

it('exits with 77 for a wrong password, missing credentials or a user without permission', async () => {
  const wrong = await ls(['--username', 'root'], { CONCLAVE_PASSWORD: 'wrong' });
  expect(wrong.status).toBe(77);
  expect(wrong.stderr).toMatch(mentioning('--username', 'password'));
  expect((await ls([])).status).toBe(77);
  const guest = await ls(['--username', 'guest'], { CONCLAVE_PASSWORD: 'guest' });
  expect(guest.status).toBe(77);
  expect(guest.stderr).toContain('permission denied');
});

it('mentions a carriage return in a rejected password, without printing the password', async () => {
  const { status, stderr } = await ls(['--username', 'root'], { CONCLAVE_PASSWORD: `${password}\r` });
  expect(status).toBe(77);
  expect(stderr).toContain(
    'wrong user name or password. The password contains a carriage return (\\r), so check the line endings of the file that sets it',
  );
  expect(stderr).not.toContain(password);
  // This line ending is removed, so it is not the cause.
  const wrong = await ls(['--username', 'root'], { CONCLAVE_PASSWORD: 'wrong\r\n' });
  expect(wrong.stderr).not.toContain('carriage return');
});

it('exits with 77 for an untrusted certificate', async () => {
  const { status, stderr } = await conclave(['ls', '--endpoints', cluster.endpoints.join(',')]);
  expect(status).toBe(77);
  expect(stderr).toContain('--ca');
});

it('reports which file cannot be read', async () => {
  const { status, stderr } = await ls(['--username', 'root', '--password-file', join(folder, 'missing')]);
  expect(status).toBe(64);
  expect(stderr).toMatch(mentioning('--password-file', 'ENOENT'));
});

it('names the file that is in DER format, encrypted or empty', async () => {
  const saved = (name: string, content: string | Buffer): string => {
    writeFileSync(join(folder, name), content);
    return join(folder, name);
  };
  const { authority, client } = certificates;
  const encrypted = createPrivateKey(client.key).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-128-cbc',
    passphrase: 'open sesame',
  });
  const [der, locked, empty] = await Promise.all([
    ls(['--ca', saved('ca.cer', new X509Certificate(authority.cert).raw)]),
    ls(['--key', saved('locked.key', encrypted)]),
    ls(['--username', 'root', '--password-file', saved('nothing', '\n')]),
  ]);
  expect([der.status, locked.status, empty.status]).toEqual([65, 64, 77]);
  expect(der.stderr).toMatch(mentioning('ca.cer', 'DER', 'openssl x509'));
  expect(locked.stderr).toMatch(mentioning('locked.key', 'encrypted', 'openssl pkey'));
  expect(empty.stderr).toMatch(mentioning('--password-file', 'nothing', 'empty'));
});

it('warns about a password without a user name', async () => {
  const { stderr } = await ls([], { CONCLAVE_PASSWORD: password });
  expect(stderr).toMatch(mentioning('CONCLAVE_PASSWORD', 'ignored'));
});
