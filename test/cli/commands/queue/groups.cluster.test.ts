import { expect, it } from 'vitest';
import { commandLine, jsonLines } from '../../fixture.js';
import { byFormat } from '../../../support/queue-format.js';

const cli = commandLine();

/** Runs a command that must succeed, and returns its output. */
async function run(command: string, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await cli.run('queue', command, cli.name, ...args);
  expect(status, stderr).toBe(0);
  return stdout;
}

async function json(command: string, ...args: readonly string[]): Promise<unknown[]> {
  return jsonLines(await run(command, ...args, '--json'));
}

it('shows, retries, drops and clears the jobs of one group, whose name is not trimmed', async () => {
  const queue = cli.other.queue(cli.name);
  for (const group of ['a', 'a ', 'b']) {
    await queue.enqueue('value', { id: group, group });
    await (await queue.receive()).fail('no');
  }
  await queue.enqueue(0, { id: 'other', group: 'a' });

  expect(await json('stat', '--group', 'a ')).toMatchObject([{ group: 'a ', ready: 0, dead: 1 }]);
  expect(await json('dead', '--group', 'a ')).toMatchObject([{ id: 'a ' }]);
  expect(await json('retry', '--all', '--group', 'a ')).toEqual([{ retried: 1 }]);
  expect(await json('drop', '--all', '--group', 'b')).toEqual([{ dropped: 1 }]);
  expect(await json('clear', '--group', 'a ')).toMatchObject([{ removed: 1 }]);

  expect(await json('show', 'a', '--details')).toMatchObject([{ state: 'dead', group: 'a', value: 'value' }]);
  expect(await queue.get('other')).toMatchObject({ state: byFormat('ready', 'grouped') });
});

it('sets, lists and removes limits and pauses', async () => {
  const { name } = cli;
  const until = new Date(Date.now() + 3_600_000).toISOString();
  await run('set-limits', '--rate', '10/s');
  await run('set-limits', '--group', 'a', '--concurrency', '4', '--rate', '100/5m');
  await run('pause', '--group', 'b', '--until', until);

  expect(await run('pause', '--group', 'b', '--for', '1m')).toBe(`paused until ${until}\n`);
  expect(
    (await run('limits'))
      .trim()
      .split('\n')
      .slice(1)
      .map((line) => line.split(/ {2,}/)),
  ).toEqual([
    ['queue', name, 'default', '10/1s', 'no'],
    ['group', 'a', '4', '100/5m', 'no'],
    ['group', 'b', 'default', 'default', `until ${until}`],
  ]);

  await run('set-limits', '--group', 'a', '--rate', 'default');
  await run('resume', '--group', 'b');
  expect(await json('limits')).toEqual([
    { name, rate: { max: 10, perMs: 1_000 } },
    { name, group: 'a', concurrency: 4 },
  ]);
});

it('works with the defaults for groups, and passes the group to the command', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueueAll(['first', 'second'].map((id) => ({ id, value: 0, group: 'a' })));
  const worker = cli
    .start('queue', 'work', cli.name, '--group-rate', '1/h', '--', 'sh', '-c', 'echo "[$CONCLAVE_JOB_GROUP]"')
    .feed();
  await queue.waitFor('first');
  await queue.enqueue(0, { id: 'no group' });
  await queue.waitFor('no group');
  expect(await queue.get('second')).toMatchObject({ state: 'grouped' });

  await run('set-limits', '--group', 'a', '--rate', '2/h');
  await queue.waitFor('second');

  worker.child.kill('SIGTERM');
  expect(await worker.ended).toMatchObject({ status: 0, stdout: '[a]\n[]\n[a]\n' });
});
