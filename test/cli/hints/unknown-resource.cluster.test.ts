import { beforeAll, expect, it } from 'vitest';
import { mentioning } from '../../support/mentioning.js';
import { commandLine } from '../fixture.js';

const cli = commandLine();

beforeAll(async () => {
  await cli.other.queue('mails').enqueue(1);
  await cli.other.mutex('backup').acquire();
});

it.each([
  ['queue pause mails', 'paused\n'],
  ['queue resume mails --json', '{"name":"mails","isPaused":false}\n'],
  ['queue set-limits mails --concurrency 1 --json', '{"name":"mails","concurrency":1}\n'],
  ['queue clear mails', '0 removed\n'],
  ['queue clear-finished mails', '0 outcomes removed, not counting recent records\n'],
  ['queue recent mails --json', '{"name":"mails","jobs":[],"total":0}\n'],
  ['queue retry mails --all', '0 retried\n'],
  ['queue drop mails --all', '0 dropped\n'],
  ['semaphore mails --resize 1', ''],
  ['barrier reset mails --count 1', ''],
  ['barrier open mails', ''],
  ['config delete mails', ''],
])('conclave %s succeeds in the wrong namespace, with a warning', async (command, stdout) => {
  expect(await cli.run(...command.split(' '), '--namespace', 'elsewhere')).toEqual({
    status: 0,
    stdout,
    stderr: expect.stringMatching(mentioning('"mails"', 'elsewhere', '--namespace')) as string,
  });
});

it.each([
  ['queue pause mails --group acme', '"acme"', 0],
  ['queue cancel mail a', 'mails?', 66],
  ['release bakcup', 'backup?', 0],
  ['release --path /raw --force', '/raw', 0],
  ['kv del missing', 'no key', 0],
])('conclave %s reports what is unknown', async (command, text, status) => {
  expect(await cli.run(...command.split(' '))).toMatchObject({
    status,
    stderr: expect.stringContaining(text) as string,
  });
});

it('a queue can be paused before its first job', async () => {
  expect((await cli.run('queue', 'pause', cli.name)).status).toBe(0);
  expect(await cli.other.queue(cli.name).inspect()).toMatchObject({ isPaused: true });
});
