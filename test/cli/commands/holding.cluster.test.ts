import { describe, expect, it } from 'vitest';
import { mentioning } from '../../support/mentioning.js';
import { until } from '../conclave-program.js';
import { commandLine, waitingCommand } from '../fixture.js';

const cli = commandLine();

async function keysOf(folder: string): Promise<string[]> {
  return (await cli.keys(`conclave/${folder}/`)).filter((key) => key.includes(`/${cli.name}/`));
}

describe('conclave rwlock', () => {
  it('admits readers concurrently and exits with the status of the command', async () => {
    await using one = cli.start('rwlock', cli.name, '--read', ...waitingCommand);
    await using two = cli.start('rwlock', cli.name, '--read', ...waitingCommand);
    await Promise.all([one.printed('ready'), two.printed('ready')]);
    const writer = await cli.run('rwlock', cli.name, '--write', '--try', '--', 'echo', 'ran');
    expect(writer).toMatchObject({ status: 75, stdout: '' });
    expect(writer.stderr).toMatch(mentioning(cli.name));
    expect(writer.stderr).toMatch(new RegExp(`:(${one.child.pid}|${two.child.pid})\\b`));
    expect([(await one.feed('\n').ended).status, (await two.feed('\n').ended).status]).toEqual([7, 7]);
    expect(await keysOf('rw')).toEqual([]);
  });

  it('excludes readers and other writers while it holds the write lock', async () => {
    await using writer = cli.start('rwlock', cli.name, '--write', ...waitingCommand);
    await writer.printed('ready');
    for (const mode of ['--read', '--write'])
      expect((await cli.run('rwlock', cli.name, mode, '--try', '--', 'echo', 'ran')).status).toBe(75);
    await using reader = cli.start('rwlock', cli.name, '--read', '--timeout', '60s', '--', 'echo', 'my turn');
    await until(async () => (await keysOf('rw')).length === 2, 'the reader is queued');
    writer.feed('\n');
    expect(await reader.ended).toMatchObject({ status: 0, stdout: 'my turn\n' });
  });

  it('kills the command when its lease is revoked', async () => {
    await using reader = cli.start('rwlock', cli.name, '--read', ...waitingCommand);
    await reader.printed('ready');
    await cli.revokeLeaseOf((await keysOf('rw'))[0]!);
    const { status, stderr } = await reader.ended;
    expect(status).toBe(76);
    expect(stderr).toMatch(mentioning('SIGKILL', 'sh'));
  });
});

describe('conclave semaphore', () => {
  it('admits holders up to the limit, and the next waiter when permits are released', async () => {
    const args = [cli.name, '--limit', '3'];
    await using one = cli.start('semaphore', ...args, '--permits', '2', ...waitingCommand);
    await one.printed('ready');
    await using two = cli.start('semaphore', ...args, ...waitingCommand);
    await two.printed('ready');
    const rejected = await cli.run('semaphore', ...args, '--try', '--', 'echo', 'ran');
    expect(rejected).toMatchObject({ status: 75, stdout: '' });
    expect(rejected.stderr).toMatch(mentioning(cli.name, one.child.pid!));
    await using three = cli.start('semaphore', ...args, '--timeout', '60s', '--', 'echo', 'my turn');
    await until(async () => (await keysOf('semaphore')).length === 3, 'the third is queued');
    expect((await two.feed('\n').ended).status).toBe(7);
    expect(await three.ended).toMatchObject({ status: 0, stdout: 'my turn\n' });
  });

  it('--resize changes the limit, including for existing waiters', async () => {
    expect(await cli.run('semaphore', cli.name, '--resize', '1')).toMatchObject({ status: 0, stdout: '' });
    await using one = cli.start('semaphore', cli.name, ...waitingCommand);
    await one.printed('ready');
    await using two = cli.start('semaphore', cli.name, '--timeout', '60s', '--', 'echo', 'my turn');
    await until(
      async () => (await keysOf('semaphore')).filter((key) => key.includes('/t/')).length === 2,
      'waits',
    );
    expect(await cli.run('semaphore', cli.name, '--resize', '2')).toEqual({
      status: 0,
      stdout: '',
      stderr: '',
    });
    expect(await two.ended).toMatchObject({ status: 0, stdout: 'my turn\n' });
    expect(one.child.exitCode).toBeNull();
  });

  it('exits with 64 if the limit is missing, differs from the stored limit or is below --permits', async () => {
    const rejections = [
      [[], mentioning(cli.name, 'limit')],
      [['--limit', '3'], undefined],
      [['--limit', '2'], undefined],
      'resize',
      [['--limit', '2'], undefined],
      [['--limit', '3'], mentioning('limit', 2, 3)],
      [['--permits', '3'], mentioning('permits', 2, 3)],
    ] as const;
    for (const step of rejections) {
      if (step === 'resize') {
        await cli.other.semaphore(cli.name).resize(2);
        continue;
      }
      const [options, reason] = step;
      const { status, stderr } = await cli.run('semaphore', cli.name, ...options, '--', 'true');
      expect([options, status]).toEqual([options, reason === undefined ? 0 : 64]);
      expect(stderr).toMatch(reason ?? /^$/);
    }
  });

  it('kills the command when its permits are lost', async () => {
    await using one = cli.start('semaphore', cli.name, '--limit', '1', ...waitingCommand);
    await one.printed('ready');
    await cli.revokeLeaseOf((await keysOf('semaphore')).find((key) => key.includes('/t/'))!);
    const { status, stderr } = await one.ended;
    expect(status).toBe(76);
    expect(stderr).toMatch(mentioning('SIGKILL', 'sh'));
  });
});

describe('conclave lock with several names', () => {
  it('acquires all locks or none, and releases all of them', async () => {
    const [a, b, c] = [`${cli.name}/a`, `${cli.name}/b`, `${cli.name}/c`];
    await using both = cli.start('lock', a, b, ...waitingCommand);
    await both.printed('ready');
    const other = await cli.run('lock', c, b, '--try', '--', 'echo', 'ran');
    expect(other).toMatchObject({ status: 75, stdout: '' });
    expect(other.stderr).toMatch(mentioning(c, b, both.child.pid!));
    expect((await cli.run('lock', c, '--try', '--', 'echo', 'ran')).stdout).toBe('ran\n');
    expect((await cli.run('lock', a, '--try', '--', 'echo', 'ran')).status).toBe(75);
    expect((await both.feed('\n').ended).status).toBe(7);
    expect((await cli.run('lock', a, b, c, '--try', '--', 'echo', 'ran')).stdout).toBe('ran\n');
  });
});
