import { expect, it } from 'vitest';
import { commandLine, jsonLines } from '../../fixture.js';

const cli = commandLine();
const time = expect.stringMatching(/Z$/) as string;
const times = { enqueuedAt: time, startedAt: time, finishedAt: time };

async function show(id: string): Promise<unknown> {
  const { status, stdout, stderr } = await cli.run('queue', 'show', cli.name, id, '--json');
  expect(status, stderr).toBe(0);
  return jsonLines(stdout)[0];
}

it('shows the newest record of a job that has no outcome', async () => {
  const queue = cli.other.queue(cli.name, { keepRecent: 100 });
  const { id } = await queue.enqueue({ to: 'ada' }, { group: 'acme' });
  await (await queue.receive()).fail('no such user');
  await queue.deadLetters.retry(id);
  await (await queue.receive()).ack();

  const job = { id, state: 'completed', group: 'acme', value: { to: 'ada' }, attempts: 1, ...times };
  expect(await show(id)).toEqual({ ...job, isRecordOnly: true });
});

it('adds the record to an outcome', async () => {
  const queue = cli.other.queue(cli.name, { keepRecent: 100 });
  await queue.enqueue('value', { id: 'a' });
  await (await queue.receive()).ack('r'.repeat(40_000));

  const job = { id: 'a', state: 'completed', value: 'value', result: 'r'.repeat(40_000), ...times };
  expect(await show('a')).toEqual({ ...job, attempts: 1, attemptsMade: 1 });
});
