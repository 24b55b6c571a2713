import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';

import { DevServer } from '../../src/dev-server/dev-server.js';
import { guardMs } from '../support/rig/timeouts.js';

let server: DevServer;
beforeAll(async () => {
  server = await DevServer.open();
});
afterAll(() => server.close());

const restricted = ['--permission', `--allow-fs-read=${process.cwd()}`];

/** Opens a client or a server in a new process, and returns `opened` or the error. */
async function outcomeOf(opening: string, flags: readonly string[]): Promise<string> {
  const program = `
    import { connect } from 'conclave';
    import { devServer } from 'conclave/testing';
    const endpoints = '${server.address}';
    console.log(await ${opening}.then((it) => it.close()).then(() => 'opened', String));`;
  const args = [...flags, '--input-type=module', '-e', program];
  return (await promisify(execFile)(process.execPath, args, { timeout: guardMs })).stdout.trim();
}

it.each([
  'connect({ endpoints, connectTimeoutMs: Infinity })',
  "connect({ endpoints: endpoints.replace('127.0.0.1', 'localhost'), connectTimeoutMs: Infinity })",
  'devServer()',
])('without --allow-net, %s fails without waiting and names the flag', async (opening) => {
  expect(await outcomeOf(opening, restricted)).toMatch(/^UnsupportedError: .* --allow-net$/);
});

it('without --allow-worker, the error of the keep-alive thread names the flag and does not blame a bundler', async () => {
  const outcome = await outcomeOf("connect({ endpoints, keepAlive: 'thread' })", [
    ...restricted,
    '--allow-net',
  ]);

  expect(outcome).toMatch(/^UnsupportedError: .* --allow-worker/);
  expect(outcome).not.toContain('bundle');
});

it.each([
  ["connect('memory:')", 'no other permission', restricted],
  ['connect(endpoints)', '--allow-net', [...restricted, '--allow-net']],
  [
    "connect({ endpoints, keepAlive: 'thread' })",
    'both flags',
    [...restricted, '--allow-net', '--allow-worker'],
  ],
  ['connect(endpoints)', '--permission-audit', ['--permission-audit']],
])('%s works with %s', async (opening, _, flags) => {
  expect(await outcomeOf(opening, flags)).toBe('opened');
});
