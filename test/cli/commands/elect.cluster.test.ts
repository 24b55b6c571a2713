import { expect, it } from 'vitest';
import { mentioning } from '../../support/mentioning.js';
import { type ConclaveProgram, type ExitResult, until } from '../conclave-program.js';
import { commandLine, waitingCommand } from '../fixture.js';

const cli = commandLine();

function elect(...args: readonly string[]): ConclaveProgram {
  return cli.start('elect', ...args);
}

async function candidates(): Promise<number> {
  return (await cli.keys(`conclave/election/${cli.name}/`)).length;
}

/** Returns the lines that an observer printed, without tokens and keys. */
function seenBy({ stdout }: ConclaveProgram): string[] {
  return stdout.split('\n').flatMap((line) => (line === '' ? [] : [line.split('  ')[0]!]));
}

const token = (program: ConclaveProgram): bigint => BigInt(/ready \S+ (\d+)/.exec(program.stdout)![1]!);

it('runs the command as leader and resigns when it exits, and an observer sees both changes', async () => {
  await using observer = elect('--observe', cli.name);
  await observer.printed('no leader');
  await using leader = elect(cli.name, 'host-7', ...waitingCommand);
  await observer.printed('host-7');
  await leader.printed('ready');
  expect(leader.stdout).toMatch(new RegExp(`^ready conclave/election/${cli.name}/[0-9a-f]+-1 \\d+\n$`));
  const another = await cli.run('elect', cli.name, '--try', '--', 'echo', 'ran');
  expect(another).toMatchObject({ status: 75, stdout: '' });
  expect(another.stderr).toMatch(mentioning(cli.name, leader.child.pid!));
  expect((await leader.feed('\n').ended).status).toBe(7);
  await until(() => seenBy(observer).length === 3, 'the observer has seen it');
  expect(seenBy(observer)).toEqual(['no leader', 'host-7', 'no leader']);
  expect(observer.stdout).toContain(`(token ${token(leader)}, conclave/election/${cli.name}/`);
  observer.child.kill('SIGINT');
  expect(await observer.ended).toMatchObject({ status: 0, stderr: '' });
});

it('a waiting candidate becomes leader as soon as the lease of a killed leader is revoked', async () => {
  await using observer = elect('--observe', cli.name);
  await using leader = elect(cli.name, 'first', ...waitingCommand);
  await leader.printed('ready');
  await using standby = elect(cli.name, 'second', '--timeout', '60s', ...waitingCommand);
  await until(async () => (await candidates()) === 2, 'the second one campaigns');
  await observer.printed('first');
  leader.child.kill('SIGKILL');
  await cli.revokeLeaseOf(/ready (\S+)/.exec(leader.stdout)![1]!);
  await standby.printed('ready');
  expect(token(standby)).toBeGreaterThan(token(leader));
  await observer.printed('second');
  // The standby was already queued, so there was never a moment without a leader.
  expect(seenBy(observer).filter((each) => each !== 'no leader')).toEqual(['first', 'second']);
  expect(seenBy(observer).lastIndexOf('no leader')).toBeLessThan(seenBy(observer).indexOf('first'));
  expect((await standby.feed('\n').ended).status).toBe(7);
});

it('kills the command when the leadership is lost', async () => {
  await using leader = elect(cli.name, ...waitingCommand);
  await leader.printed('ready');
  await cli.cluster.etcdctl('lease', 'revoke', /([0-9a-f]+)-\d+ /.exec(leader.stdout)![1]!);
  const { status, stderr } = await leader.ended;
  expect(status).toBe(76);
  expect(stderr).toMatch(mentioning('SIGKILL', 'sh'));
});

it('a candidate yields to a candidate with higher priority', async () => {
  await using leader = elect(cli.name, 'first', ...waitingCommand);
  await leader.printed('ready');
  await using low = elect(cli.name, 'low', ...waitingCommand);
  await until(async () => (await candidates()) === 2, 'low campaigns');
  await using high = elect(cli.name, 'high', '--priority', '5', ...waitingCommand);
  await until(async () => (await candidates()) === 3, 'high campaigns');
  const inspect = (): Promise<ExitResult> => cli.run('inspect', cli.name, '--kind', 'election', '--json');
  await until(async () => {
    const { waiters } = JSON.parse((await inspect()).stdout) as { waiters: { value: string }[] };
    return waiters.map(({ value }) => value).join() === 'high,low';
  }, 'low is queued behind high');
  leader.feed('\n');
  await high.printed('ready');
  expect(low.stdout).toBe('');
  high.feed('\n');
  await low.printed('ready');
});

it('gives up after --timeout, and leaves the wait queue immediately on a signal', async () => {
  await using leader = elect(cli.name, ...waitingCommand);
  await leader.printed('ready');
  const late = await cli.run('elect', cli.name, '--timeout', '300ms', '--', 'echo', 'ran');
  expect(late).toMatchObject({ status: 75, stdout: '' });
  expect(late.stderr).toMatch(mentioning(cli.name));
  await using waiter = elect(cli.name, ...waitingCommand);
  await until(async () => (await candidates()) === 2, 'it campaigns');
  waiter.child.kill('SIGTERM');
  expect(await waiter.ended).toMatchObject({ status: 143, stdout: '', stderr: '' });
  expect(await candidates()).toBe(1);
});

it('without a command, prints the key and token and stays leader until it receives a signal', async () => {
  await using leader = elect(cli.name, 'host-7').feed();
  await leader.printed('token');
  expect(leader.stdout).toMatch(
    new RegExp(`^key    conclave/election/${cli.name}/[0-9a-f]+-1\ntoken  \\d+\n$`),
  );
  leader.child.kill('SIGTERM');
  expect((await leader.ended).status).toBe(0);
  expect(await candidates()).toBe(0);
});

it('--observe --json prints one object per line and accepts a raw prefix', async () => {
  await using observer = elect('--observe', '--path', `/raw/${cli.name}`, '--json');
  await observer.printed('}');
  await cli.cluster.etcdctl('put', `/raw/${cli.name}/694d`, 'of Go');
  await observer.printed('of Go');
  const [none, leader] = observer.stdout.split('\n').map((line) => line && (JSON.parse(line) as unknown));
  const revision = expect.stringMatching(/^\d+$/) as string;
  expect(none).toEqual({ leader: null, revision });
  expect(leader).toEqual({
    leader: { value: 'of Go', fencingToken: revision, key: `/raw/${cli.name}/694d` },
    revision,
  });
});

it('an observer exits when its stdout is closed', async () => {
  await using observer = elect('--observe', cli.name);
  await observer.printed('no leader');
  observer.child.stdout!.destroy();
  await cli.run('elect', cli.name, '--', 'true');
  expect((await observer.ended).status).toBe(0);
});
