import { describe, expect, it } from 'vitest';
import { refusingEndpoint } from '../../support/rig/ports.js';
import { eventually } from '../../support/eventually.js';
import { mentioning } from '../../support/mentioning.js';
import { conclave, type ConclaveProgram, type ExitResult, until } from '../conclave-program.js';
import { commandLine } from '../fixture.js';

const cli = commandLine();

function lock(options: readonly string[], ...command: readonly string[]): ConclaveProgram {
  const rest = command.length > 0 ? ['--', ...command] : [];
  return cli.start('lock', cli.name, ...options, ...rest);
}

function run(options: readonly string[], ...command: readonly string[]): Promise<ExitResult> {
  return lock(options, ...command).feed().ended;
}

function keysOf(): Promise<string[]> {
  return cli.keys(`conclave/lock/${cli.name}/`);
}

/**
 * Asserts that the lock is already free. No TTL has elapsed yet, so the lock was released and did not expire.
 */
async function expectFreeSoon(): Promise<void> {
  expect(await keysOf()).toEqual([]);
}

describe('conclave lock', () => {
  it('exits with the status of the command and leaves no keys or leases behind', async () => {
    expect(await run([], 'sh', '-c', 'exit 7')).toMatchObject({ status: 7, stderr: '' });
    expect(await run([], 'true')).toMatchObject({ status: 0, stdout: '', stderr: '' });
    expect(await cli.keys('')).toEqual([]);
    expect(await cli.cluster.etcdctl('lease', 'list')).toContain('found 0 leases');
  });

  it('exits with 128 + n if signal n terminated the command', async () => {
    expect((await run([], 'sh', '-c', 'kill -9 $$')).status).toBe(137);
    await expectFreeSoon();
  });

  it('passes stdin, stdout and stderr to the command', async () => {
    const program = lock([], 'sh', '-c', 'cat; echo oops >&2').feed('one\ntwo\n');
    expect(await program.ended).toEqual({ status: 0, stdout: 'one\ntwo\n', stderr: 'oops\n' });
  });

  it('passes the key and an increasing fencing token to the command', async () => {
    const script = 'echo $CONCLAVE_KEY $CONCLAVE_FENCING_TOKEN';
    const [first, second] = [await run([], 'sh', '-c', script), await run([], 'sh', '-c', script)];
    expect(first.stdout).toMatch(new RegExp(`^conclave/lock/${cli.name}/[0-9a-f]+-1 \\d+\n$`));
    const token = (ended: ExitResult): bigint => BigInt(ended.stdout.trim().split(' ')[1]!);
    expect(token(second)).toBeGreaterThan(token(first));
  });

  it('holds the lock while the command runs', async () => {
    await using holder = lock([], 'sh', '-c', 'echo ready; read line; echo done');
    await holder.printed('ready');
    const contended = await run(['--try'], 'echo', 'ran');
    expect(contended).toMatchObject({ status: 75, stdout: '' });
    expect(contended.stderr).toMatch(mentioning(cli.name, holder.child.pid!));
    holder.feed('\n');
    expect((await holder.ended).status).toBe(0);
    expect(await run(['--try'], 'echo', 'ran')).toMatchObject({ status: 0, stdout: 'ran\n' });
  });

  it('honors --lock-delay after a crash, and ends the delay although every run exits', async () => {
    const hold = await cli.other.mutex(cli.name, { lockDelayMs: 2_000 }).acquire();
    await cli.other.store.remove(hold.key); // leaves the marker, as a crash does
    const inspected = await cli.run('inspect', cli.name, '--json');
    expect(JSON.parse(inspected.stdout)).toMatchObject({ lockDelay: { previousKey: hold.key } });

    const options = ['--lock-delay', '2s', '--try'];
    expect(await run(options, 'echo', 'ran')).toMatchObject({ status: 75, stdout: '' });

    await eventually(async () => expect(await cli.keys('conclave/delay/')).toEqual([]));
    expect(await run(options, 'echo', 'ran')).toMatchObject({ status: 0, stdout: 'ran\n' });
    await cli.revokeLeaseOf(hold.key);
  });

  it('gives up after --timeout, names the lock and leaves the wait queue', async () => {
    await using holder = lock([], 'sh', '-c', 'echo ready; read line');
    await holder.printed('ready');
    const late = await run(['--timeout', '300ms'], 'echo', 'ran');
    expect(late).toMatchObject({ status: 75, stdout: '' });
    expect(late.stderr).toMatch(mentioning(cli.name));
    expect(await keysOf()).toHaveLength(1);
  });

  it('waits until the holder releases the lock', async () => {
    await using holder = lock([], 'sh', '-c', 'echo ready; read line');
    await holder.printed('ready');
    await using next = lock(['--timeout', '60s'], 'echo', 'my turn');
    await until(async () => (await keysOf()).length === 2, 'the next one is queued');
    holder.feed('\n');
    expect(await next.ended).toMatchObject({ status: 0, stdout: 'my turn\n' });
  });

  // guarantees.md: process-crash
  it('forwards signals to the command, exits with its status and releases immediately', async () => {
    const script = 'trap "echo asked to stop; exit 9" TERM; echo ready; while :; do sleep 0.05; done';
    await using program = lock([], 'sh', '-c', script);
    await program.printed('ready');
    program.child.kill('SIGTERM');
    expect(await program.ended).toMatchObject({ status: 9, stdout: 'ready\nasked to stop\n' });
    await expectFreeSoon();
  });

  for (const signal of ['SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const) {
    it(`forwards ${signal}`, async () => {
      const script = `trap "exit 9" ${signal.slice(3)}; echo ready; while :; do sleep 0.05; done`;
      await using program = lock([], 'sh', '-c', script);
      await program.printed('ready');
      program.child.kill(signal);
      expect((await program.ended).status).toBe(9);
      await expectFreeSoon();
    });
  }

  it('leaves the wait queue immediately if it receives a signal while waiting', async () => {
    await using holder = lock([], 'sh', '-c', 'echo ready; read line');
    await holder.printed('ready');
    await using waiter = lock([], 'echo', 'ran');
    await until(async () => (await keysOf()).length === 2, 'it is queued');
    waiter.child.kill('SIGINT');
    expect(await waiter.ended).toMatchObject({ status: 130, stdout: '', stderr: '' });
    expect(await keysOf()).toHaveLength(1);
  });

  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    it(`without a command, holds the lock until ${signal}, even with stdin closed`, async () => {
      await using program = lock([]).feed();
      await program.printed('token');
      const [key] = await keysOf();
      expect(program.stdout).toMatch(new RegExp(`^key    ${key!}\ntoken  \\d+\n$`));
      program.child.kill(signal);
      expect((await program.ended).status).toBe(0);
      await expectFreeSoon();
    });
  }

  it('without a command, prints JSON with --json', async () => {
    await using program = lock(['--json']);
    await program.printed('}');
    const printed = JSON.parse(program.stdout) as Record<string, unknown>;
    expect(printed).toEqual({
      key: (await keysOf())[0],
      fencingToken: expect.stringMatching(/^\d+$/) as string,
    });
  });

  it('accepts a raw prefix, as Go clients use', async () => {
    await using program = cli.start('lock', '--path', `/raw/${cli.name}`);
    await program.printed('token');
    expect(await cli.keys(`/raw/${cli.name}/`)).toHaveLength(1);
  });

  it('isolates namespaces', async () => {
    await using holder = lock([]);
    await holder.printed('token');
    expect((await run(['--namespace', 'other', '--try'], 'echo', 'ran')).stdout).toBe('ran\n');
  });

  it('exits with 127 if the command does not exist and with 126 if it cannot be executed', async () => {
    expect(await run([], './nowhere')).toMatchObject({
      status: 127,
      stderr: expect.stringContaining('./nowhere') as string,
    });
    const rejected = await run([], '/');
    expect(rejected.status).toBe(126);
    expect(rejected.stderr).toContain('EACCES');
    await expectFreeSoon();
  });
});

it('exits with 69 if etcd is unreachable and names the endpoint that it tried', async () => {
  const endpoint = await refusingEndpoint();
  const args = ['lock', 'a', '--endpoints', endpoint, '--', 'echo', 'ran'];
  const { status, stdout, stderr } = await conclave(args);
  expect([status, stdout]).toEqual([69, '']);
  expect(stderr).toMatch(
    mentioning(endpoint, 'ECONNREFUSED', '--endpoints', 'CONCLAVE_ENDPOINTS', 'conclave dev'),
  );
});
