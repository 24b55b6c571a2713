import { execFile, execFileSync } from 'node:child_process';
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { loginOf } from '../../../src/cli/args/login.js';
import type { ConnectOptions } from '../../../src/index.js';
import { Certificates } from '../../support/rig/certificates.js';

let certificates: Certificates;
let passwordFile: string;

beforeEach(async () => {
  certificates = await Certificates.create();
  passwordFile = join(dirname(certificates.client.keyFile), 'password');
  writeFileSync(passwordFile, 'old\n');
});
afterEach(() => certificates[Symbol.asyncDispose]());

async function login(files: Readonly<Record<string, string>> = {}): Promise<ConnectOptions> {
  const { authority, client } = certificates;
  const tls = { ca: authority.certFile, cert: client.certFile, key: client.keyFile };
  const values = { username: 'app', 'password-file': passwordFile, ...tls, ...files };
  return (await loginOf(values, (name) => `--${name}`)).options;
}

const call = (option: unknown): unknown => (option as () => unknown)();

function pipeFrom(file: string): string {
  execFileSync('mkfifo', [`${file}.pipe`]);
  execFile('sh', ['-c', 'cat "$0" > "$0.pipe"', file]);
  return `${file}.pipe`;
}

it('rereads the files, and keeps their contents while they are missing or half renewed', async () => {
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const { client } = certificates;
  const renewed = await certificates.issue('renewed');
  const { password, tls } = await login();

  rmSync(passwordFile);
  copyFileSync(renewed.certFile, client.certFile);
  expect([password, password, tls].map(call)).toMatchObject(['old', 'old', { cert: client.cert }]);
  expect(stderr.mock.calls).toEqual([
    [expect.stringContaining('ENOENT')],
    [expect.stringContaining('--key')],
  ]);

  writeFileSync(passwordFile, 'new\n');
  copyFileSync(renewed.keyFile, client.keyFile);
  expect([password, tls].map(call)).toMatchObject(['new', { cert: renewed.cert, key: renewed.key }]);
});

it('reads a pipe once, and still rereads the other files', async () => {
  const { authority, client } = certificates;
  const pipes = { 'password-file': pipeFrom(passwordFile), key: pipeFrom(client.keyFile) };
  const { password, tls } = await login(pipes);
  rmSync(pipes.key);
  const ca = authority.cert.repeat(2);
  writeFileSync(authority.certFile, ca);
  expect([password, call(tls)]).toEqual(['old', { ca, cert: client.cert, key: client.key }]);
});
