import { afterEach, beforeEach, expect, it } from 'vitest';
import { Cluster } from '../../support/rig/cluster.js';
import { mentioning } from '../../support/mentioning.js';
import { ConclaveProgram, until } from '../conclave-program.js';

let cluster: Cluster;

beforeEach(async () => {
  cluster = await Cluster.start();
});
afterEach(() => cluster.dispose());

function hold(ttl: string, command: readonly string[] = [], env = {}): ConclaveProgram {
  const endpoints = cluster.endpoints.join(',');
  return new ConclaveProgram(['lock', 'a', '--ttl', ttl, '--endpoints', endpoints, ...command], env);
}

interface Held extends AsyncDisposable {
  readonly program: ConclaveProgram;
  /** The pid of the child command. */
  readonly pid: number;
  readonly key: string;
}

/** Holds a lock for a command that prints its pid and key, and runs `onTerm` on SIGTERM. */
async function holdUnder(onTerm: string, ttl = '60s', env = {}): Promise<Held> {
  const script = `trap '${onTerm}' TERM; echo pid $$ key $CONCLAVE_KEY ready; while :; do sleep 0.05; done`;
  const program = hold(ttl, ['--', 'sh', '-c', script], env);
  await program.printed('ready');
  const [, pid = '', key = ''] = /pid (\d+) key (\S+)/.exec(program.stdout) ?? [];
  return {
    program,
    pid: Number(pid),
    key,
    [Symbol.asyncDispose]: () => program[Symbol.asyncDispose](),
  };
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

const ignoreSignal = 'echo asked to stop';
const exitOnSignal = 'echo asked to stop; exit 0';

async function revokeLeaseOf(key: string): Promise<void> {
  await cluster.etcdctl('lease', 'revoke', /([0-9a-f]+)-\d+$/.exec(key)![1]!);
}

// guarantees.md: force-release
// runbooks.md: runbooks
it('kills the command immediately when its lease is revoked, because another process may hold the lock', async () => {
  await using held = await holdUnder(ignoreSignal);
  const { program, pid, key } = held;
  await revokeLeaseOf(key);
  const { status, stdout, stderr } = await program.ended;
  expect(status).toBe(76);
  expect(stdout).not.toContain('asked to stop');
  expect(stderr).toMatch(mentioning('SIGKILL', 'sh'));
  expect(isRunning(pid)).toBe(false);
});

// guarantees.md: force-release
it('kills the command as soon as it detects that its ticket was deleted', async () => {
  // The holder reads its ticket once per TTL, but at most every 10 s.
  await using held = await holdUnder(ignoreSignal, '10s');
  const { program, key } = held;
  await cluster.etcdctl('del', key);
  const { status, stdout, stderr } = await program.ended;
  expect(status).toBe(76);
  expect(stdout).not.toContain('asked to stop');
  expect(stderr).toMatch(mentioning('SIGKILL', key));
});

// Whether SIGTERM comes first depends on how late conclave notices the expiry: child.realtime.test.ts covers that.
// guarantees.md: network-partition
it('kills a command that ignores SIGTERM when etcd is unresponsive for too long', async () => {
  await using held = await holdUnder(ignoreSignal, '3s');
  const { program, pid } = held;
  cluster.stop(0);
  const { status, stderr } = await program.ended;
  expect(status).toBe(76);
  expect(stderr).toMatch(mentioning('SIGKILL', 'sh'));
  expect(isRunning(pid)).toBe(false);
});

/** A module that pauses conclave as soon as it has spawned the command. */
const pauseOnSpawn = `
  import processes from 'node:child_process';
  import { syncBuiltinESMExports } from 'node:module';
  const { spawn } = processes;
  processes.spawn = (program, ...rest) => {
    const child = spawn(program, ...rest);
    if (program === 'sh') process.kill(process.pid, 'SIGSTOP');
    return child;
  };
  syncBuiltinESMExports();`;

// guarantees.md: process-pause
it.each([
  ['runs', {}],
  ['starts', { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(pauseOnSpawn)}` }],
])('kills the command after a pause past the TTL while the command %s', async (phase, env) => {
  await using held = await holdUnder(ignoreSignal, '3s', env);
  const { program, pid, key } = held;
  if (phase === 'runs') program.child.kill('SIGSTOP');
  await until(async () => (await cluster.etcdctl('get', key)) === '', 'another client acquires the lock');
  expect(isRunning(pid)).toBe(true); // The paused conclave could not stop it, so its writes must be fenced.
  program.child.kill('SIGCONT');
  await until(() => !isRunning(pid), 'the command is killed');
  const { status, stdout } = await program.ended;
  expect(status).toBe(76);
  expect(stdout).not.toContain('asked to stop');
});

it('also exits with 76 without a command', async () => {
  await using program = hold('60s');
  await program.printed('token');
  await revokeLeaseOf(/key\s+(\S+)/.exec(program.stdout)![1]!);
  expect(await program.ended).toMatchObject({
    status: 76,
    stderr: expect.stringContaining('"a"') as string,
  });
});

it('exits on a signal even if etcd is unavailable and the lock cannot be released', async () => {
  await using held = await holdUnder(exitOnSignal);
  const { program, pid } = held;
  cluster.stop(0);
  program.child.kill('SIGTERM');
  await until(() => !isRunning(pid), 'the command exits');
  // Until conclave has seen the command exit, it forwards signals instead of exiting.
  await until(() => !program.child.kill('SIGTERM'), 'conclave exits');
  const { status } = await program.ended;
  expect([143, 'SIGTERM']).toContain(status ?? program.child.signalCode);
});
