import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { refusingEndpoint } from '../support/rig/ports.js';
import { mentioning } from '../support/mentioning.js';
import { conclave, ConclaveProgram } from './conclave-program.js';

// Nothing listens on this endpoint, because usage errors are detected before the CLI connects.
const env = { CONCLAVE_ENDPOINTS: await refusingEndpoint() };

describe('an invalid command line exits with 64', () => {
  it.each([
    [['--json', 'ls'], ['conclave --help']],
    [
      ['queue', 'pull', 'q'],
      ['"queue pull"', 'conclave queue --help', 'queue push'],
    ],
    [
      ['lcok', 'a'],
      ['"lcok"', 'conclave --help', 'lock'],
    ],
    [
      ['lock', 'a', '--tll', '5s'],
      ['--tll', 'conclave lock --help', '--ttl'],
    ],
    [
      ['ls', '--password-file', 'x'],
      ['--password-file', '--username'],
    ],
  ])('the error for %j mentions %j', async (args, parts) => {
    const { status, stdout, stderr } = await conclave(args, env);
    expect([status, stdout]).toEqual([64, '']);
    expect(stderr).toMatch(/^conclave: .+\n$/);
    expect(stderr).toMatch(mentioning(...parts));
  });

  it.each([[[]], [['barrier', '--json']]])('%j prints the usage', async (args) => {
    const { status, stdout, stderr } = await conclave(args, env);
    expect([status, stdout]).toEqual([64, '']);
    expect(stderr).toContain('Usage: conclave');
  });
});

it.each([
  [['help'], 'Usage: conclave COMMAND'],
  [['help', 'lock'], 'Usage: conclave lock NAME...'],
  [['lock', 'a', '-h'], 'Usage: conclave lock NAME...'],
  [['queue', '--help'], 'Usage: conclave queue COMMAND'],
  [['queue', 'push', 'q', '--help'], 'Usage: conclave queue push NAME'],
])('%j prints help', async (args, usage) => {
  const { status, stdout, stderr } = await conclave(args, env);
  expect([status, stderr]).toEqual([0, '']);
  expect(stdout).toContain(usage);
});

it('handles a signal while it connects if it is PID 1, which has no default action', async () => {
  const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  onTestFinished(() => void silent.close());
  await once(silent, 'listening');
  await using worker = new ConclaveProgram(['queue', 'work', 'q', '--', 'true'], {
    CONCLAVE_ENDPOINTS: `127.0.0.1:${(silent.address() as AddressInfo).port}`,
    NODE_OPTIONS: "--import=data:text/javascript,Object.defineProperty(process,'pid',{value:1})",
  });
  await once(silent, 'connection');
  worker.child.kill('SIGTERM');
  expect((await worker.ended).status).toBe(143);
});

it('prints its version', async () => {
  expect((await conclave(['--version'])).stdout).toMatch(/^\d+\.\d+\.\d+\n$/);
});

it.each([
  [{ CONCLAVE_NAMESPACE: '' }, ['CONCLAVE_NAMESPACE', 'empty']],
  [{ CONCLAVE_NAMESPACE: '/shop' }, ['CONCLAVE_NAMESPACE', '"/shop"']],
  [{ CONCLAVE_ENDPOINTS: env.CONCLAVE_ENDPOINTS.replace('http', 'ftp') }, ['CONCLAVE_ENDPOINTS']],
  [{ CONCLAVE_CA_FILE: './missing' }, ['CONCLAVE_CA_FILE', 'ENOENT']],
  [{ CONCLAVE_PASSWORD_FILE: './missing' }, ['CONCLAVE_PASSWORD_FILE', '--username']],
  [{ CONCLAVE_USERNAME: 'a', CONCLAVE_PASSWORD_FILE: './missing' }, ['CONCLAVE_PASSWORD_FILE', 'ENOENT']],
])('conclave ls with %j names the invalid environment variable', async (variables, parts) => {
  const { status, stderr } = await conclave(['ls'], { ...env, ...variables });
  expect(stderr).toMatch(mentioning(...parts));
  expect(status).toBe(64);
});
