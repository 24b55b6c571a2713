import { expect, it } from 'vitest';
import type { ReleaseRequest } from '../../../src/index.js';
import { mentioning } from '../../support/mentioning.js';
import { type ExitResult, until } from '../conclave-program.js';
import { commandLine } from '../fixture.js';

const cli = commandLine();

function release(...options: readonly string[]): Promise<ExitResult> {
  return cli.run('release', cli.name, ...options);
}

const linePattern = (kind: string): RegExp =>
  new RegExp(`^${kind}: other \\(.+:\\d+\\), token \\d+, conclave/.+-\\d+\n`);

// runbooks.md: runbooks
it('requests a release, prints the holder and exits with 0 once the lock is released', async () => {
  const hold = await cli.other.mutex(cli.name).acquire();
  hold.releaseRequested.addEventListener('abort', () => void hold.release());
  const { status, stdout, stderr } = await release('--reason', 'deploy', '--deadline', '60s');
  expect([status, stderr]).toEqual([0, '']);
  expect(stdout).toMatch(linePattern('release requested'));
  expect(stdout).toMatch(/\nreleased\n$/);
  const request = hold.releaseRequested.reason as ReleaseRequest;
  expect([request.reason, request.deadlineMs]).toEqual(['deploy', 60_000]);
});

it('exits with 75 and names the holder if the lock is still held after the deadline', async () => {
  await using hold = await cli.other.mutex(cli.name).acquire();
  const { status, stdout, stderr } = await release('--deadline', '200ms');
  expect(status).toBe(75);
  expect(stdout).toMatch(linePattern('release requested'));
  expect(stderr).toMatch(mentioning('other', process.pid, '--force', '--ticket', '--token'));
  await until(() => hold.releaseRequested.aborted, 'the release is requested');
  expect([hold.isHeld(), hold.releaseRequested.aborted]).toEqual([true, true]);
  expect(
    (await cli.cluster.etcdctl('get', '--prefix', '--keys-only', 'conclave/session/')).includes('/ask/'),
  ).toBe(false);
});

it('exits with 0 if the lock is free', async () => {
  const expected = { status: 0, stdout: 'free\n', stderr: expect.stringContaining(cli.name) as string };
  expect(await release()).toEqual(expected);
  expect(await release('--force')).toEqual(expected);
});

it('sends the request to all holders, for every kind of resource', async () => {
  await using reader = await cli.other.rwLock(cli.name).read.acquire();
  await using other = await cli.other.rwLock(cli.name).read.acquire();
  expect(
    (await release('--kind', 'rwlock', '--deadline', '0')).stdout.match(/^release requested: /gm),
  ).toHaveLength(2);
  await using permit = await cli.other.semaphore(cli.name, { limit: 1 }).acquire();
  await release('--kind', 'semaphore', '--deadline', '0');
  await using leader = await cli.other.election(cli.name).campaign('me');
  await release('--kind', 'election', '--deadline', '0');
  for (const { releaseRequested } of [reader, other, permit, leader])
    await until(() => releaseRequested.aborted, 'the release is requested');
});

it('prints JSON with --json', async () => {
  const hold = await cli.other.mutex(cli.name).acquire();
  const held = await release('--json', '--deadline', '0');
  expect(held.status).toBe(75);
  const ticket = { key: hold.key, fencingToken: String(hold.fencingToken) };
  expect(JSON.parse(held.stdout)).toMatchObject({
    kind: 'mutex',
    name: cli.name,
    asked: [ticket],
    held: [ticket],
  });
  expect(JSON.parse((await release('--json', '--force')).stdout)).toMatchObject({
    kind: 'mutex',
    name: cli.name,
    hit: ticket,
  });
  expect(JSON.parse((await release('--json', '--force')).stdout)).toEqual({
    kind: 'mutex',
    name: cli.name,
    hit: null,
  });
  expect(JSON.parse((await release('--json')).stdout)).toEqual({
    kind: 'mutex',
    name: cli.name,
    asked: [],
    held: [],
  });
});

// runbooks.md: runbooks
it('--force force-releases the lock, prints the holder and passes the reason to it', async () => {
  const hold = await cli.other.mutex(cli.name).acquire();
  const { status, stdout, stderr } = await release('--force', '--reason', 'stuck since noon');
  expect([status, stderr]).toEqual([0, '']);
  expect(stdout).toMatch(linePattern('force-released'));
  await until(() => hold.signal.aborted, 'the holder is notified');
  expect((hold.signal.reason as Error).message).toContain('stuck since noon');
});

it('--ticket force-releases only that ticket', async () => {
  await using hold = await cli.other.mutex(cli.name).acquire();
  await using other = await cli.other.withSession();
  const waiting = other.mutex(cli.name).acquire();
  waiting.catch(() => {});
  await until(async () => (await cli.other.mutex(cli.name).inspect()).waiters.length === 1, 'one waits');
  const [waiter] = (await cli.other.mutex(cli.name).inspect()).waiters;
  const { key, fencingToken } = waiter!;
  expect((await release('--force', '--ticket', key, '--token', `${fencingToken + 1n}`)).stdout).toBe(
    'unchanged\n',
  );
  expect((await release('--force', '--ticket', key, '--token', `${fencingToken}`)).stdout).toContain(key);
  await expect(waiting).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(hold.isHeld()).toBe(true);
});

it('exits with 75 for a holder that is not a Conclave client, which --force can still release', async () => {
  await cli.cluster.etcdctl('put', `/raw/${cli.name}/694d`, '');
  const { status, stderr } = await cli.run('release', '--path', `/raw/${cli.name}`);
  expect(status).toBe(75);
  expect(stderr).toContain('--force');
  const forced = await cli.run('release', '--path', `/raw/${cli.name}`, '--force');
  expect(forced.stdout).toMatch(/^force-released: .+, token \d+, .+\/694d\n/);
});

it('exits on a signal and leaves no lease behind', async () => {
  await using hold = await cli.other.mutex(cli.name).acquire();
  await using program = cli.start('release', cli.name, '--deadline', '60s');
  await program.printed('release requested');
  program.child.kill('SIGTERM');
  expect(await program.ended).toMatchObject({ status: 143, stderr: '' });
  expect((await cli.cluster.etcdctl('lease', 'list')).match(/found \d+ leases/)?.[0]).toBe('found 1 leases');
  expect(hold.isHeld()).toBe(true);
});

it('exits with 64 for arguments that the library rejects', async () => {
  for (const args of [['a', '--force', '--ticket', 'elsewhere'], ['a', '--reason', ''], ['x'.repeat(600)]]) {
    const { status, stdout, stderr } = await cli.run('release', ...args);
    expect([args, status, stdout]).toEqual([args, 64, '']);
    expect(stderr).toMatch(/^conclave: .+\n$/);
  }
});

it('a release request sends one SIGTERM to the command under the lock, and conclave exits with its status', async () => {
  const script = 'trap "echo asked to stop; exit 9" TERM; echo ready; while :; do sleep 0.05; done';
  await using program = cli.start('lock', cli.name, '--', 'sh', '-c', script);
  await program.printed('ready');
  expect(await release('--reason', 'deploy\u001b[31m', '--deadline', '30s')).toMatchObject({ status: 0 });
  const { status, stdout, stderr } = await program.ended;
  expect([status, stdout]).toEqual([9, 'ready\nasked to stop\n']);
  expect(stderr).toMatch(mentioning(cli.name, 'deploy\\u{1b}[31m', 'SIGTERM', 'sh'));
});

it('a command that ignores the release request keeps its lock', async () => {
  const script = 'trap "echo asked to stop" TERM; echo ready; while :; do sleep 0.05; done';
  await using program = cli.start('lock', cli.name, '--', 'sh', '-c', script);
  await program.printed('ready');
  expect(await release('--deadline', '300ms')).toMatchObject({ status: 75 });
  await program.printed('asked to stop');
  expect(program.child.exitCode).toBeNull();
  expect((await release('--force', '--reason', 'it hangs')).status).toBe(0);
  expect((await program.ended).status).toBe(76);
  expect(program.stderr).toContain('it hangs');
});

it('a lock without a command is released on request', async () => {
  await using program = cli.start('lock', cli.name);
  await program.printed('token');
  expect(await release('--reason', 'deploy', '--deadline', '30s')).toMatchObject({ status: 0 });
  const { status, stderr } = await program.ended;
  expect(status).toBe(0);
  expect(stderr).toMatch(mentioning(cli.name, 'deploy'));
});

it('a leader handles a release request in the same way', async () => {
  await using program = cli.start('elect', cli.name, 'me', '--', 'sleep', '60');
  await until(async () => (await cli.other.election(cli.name).leader()) !== undefined, 'it leads');
  expect(await release('--kind', 'election', '--deadline', '30s')).toMatchObject({ status: 0 });
  expect((await program.ended).status).toBe(143);
});

it('every command names the owner of a reservation, with its control characters escaped', async () => {
  const owner = 'run-7\u001b[31m\u009b\u202e';
  await cli.other.mutex(cli.name).tryReserve({ owner, ttlMs: 600_000 });
  const [json, ...results] = await Promise.all([
    cli.run('inspect', cli.name, '--json'),
    cli.run('status'),
    cli.run('ls'),
    cli.run('lock', cli.name, '--try'),
    release(),
  ]);
  results.push(await release('--force'));

  expect(JSON.parse(json.stdout)).toMatchObject({ holders: [{ owner }] });
  expect(results.map(({ status }) => status)).toEqual([0, 0, 75, 75, 0]);
  for (const { stdout, stderr } of results) {
    expect(stdout + stderr).toMatch(/^(?=.*reserv).*run-7/m);
    expect(stdout + stderr).not.toMatch(/another program|(?!\n)[\p{Cc}\p{Cf}]/u);
  }
});
