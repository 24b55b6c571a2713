import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { findCommand } from '../../../../src/cli/commands.js';
import { queueRetry } from '../../../../src/cli/commands/queue/dead.js';
import { queuePush } from '../../../../src/cli/commands/queue/push.js';
import { queueWork } from '../../../../src/cli/commands/queue/work.js';
import { mentioning } from '../../../support/mentioning.js';
import { usageErrorOf } from '../../usage-error.js';

describe('queue push', () => {
  it('defaults to an empty string as the value', async () => {
    const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true); // it warns if stdin is a pipe
    onTestFinished(() => write.mockRestore());
    expect(await queuePush.prepare(['q'])).toMatchObject({ name: 'q', value: '', jobFor: { options: {} } });
  });

  it('parses the job options', async () => {
    const args = ['q', '7', '--as=json', '--id', 'a', '--priority', '9', '--delay', '5m', '--group', 'g'];
    expect(await queuePush.prepare([...args, '--attempts', '1'])).toMatchObject({
      value: 7,
      jobFor: { options: { id: 'a', priority: 9, delayMs: 300_000, group: 'g', attempts: 1 } },
    });
  });

  it('reads the values from stdin for "-"', async () => {
    expect(await queuePush.prepare(['q', '-'])).toMatchObject({ value: undefined });
  });

  it.each([
    [['{"to":"dan"}'], mentioning('VALUE', '--as json', '--as text')],
    [['{"to":"dan"}', '--as', 'text'], /^$/],
    [['{"to":"dan"}', '--as', 'json'], /^$/],
    [['dan {admin}'], /^$/],
  ])('with %j warns only if JSON may be enqueued as a string by accident', async (args, expected) => {
    const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    await queuePush.prepare(['q', ...args]);
    const output = write.mock.calls.join('');
    write.mockRestore();
    expect(output).toMatch(expected);
  });

  async function readerOf(...options: string[]): Promise<(line: string, what: string) => unknown> {
    const request = await queuePush.prepare(['q', '-', ...options]);
    return (request as { jobFor: { read: (line: string, what: string) => unknown } }).jobFor.read;
  }

  it.each(['{', '[', '[{', ' [ [\r'])('rejects %j, which starts indented JSON', async (line) => {
    const [read, readText] = [await readerOf(), await readerOf('--as', 'text')];
    expect(() => read(line, 'line 1')).toThrow(mentioning('jq -c', '--as json', '--as text'));
    expect(readText(line, 'line 1')).toBe(line);
  });

  it.each([
    ['["ann","bob"]\n["eve"]', 1],
    ['[1, 2]', 1],
    ['["a"] was seen', 1],
    [' ', 0],
    ['[info] started\n[1] done\n{name} joined', 0],
  ])('reads the lines of %j with %i warnings about JSON', async (input, count) => {
    using write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    const read = await readerOf();
    for (const line of input.split('\n')) expect(read(line, 'line 1')).toBe(line);
    expect(write.mock.calls).toEqual(Array(count).fill([expect.stringContaining('--as json')]));
  });

  it.each([
    [['q', '-', '--id', 'a'], ['--id']],
    [
      ['q', 'a', '--as', 'xml'],
      ['--as', 'text', 'json', '"xml"'],
    ],
    [
      ['q', 'a', '--as', 'json'],
      ['VALUE', 'JSON'],
    ],
    [
      ['q', 'a', '--priority', '10'],
      ['--priority', '0', '9', '"10"'],
    ],
  ])('rejects %j with a message that mentions %j', async (args, parts) => {
    expect(await usageErrorOf(queuePush, args)).toMatch(mentioning(...parts));
  });
});

it.each([[['q']], [['q', 'a', '--all']]])(
  'queue retry %j is rejected, because it needs either ID or --all',
  async (args) => {
    expect(await usageErrorOf(queueRetry, args)).toMatch(mentioning('ID', '--all'));
  },
);

it.each(['stat', 'jobs', 'clear', 'dead', 'retry', 'drop', 'pause', 'resume', 'limits', 'set-limits'])(
  'queue %s rejects an empty group',
  async (name) => {
    const { command, args } = findCommand(['queue', name, 'q', '--group', '']);
    expect(await usageErrorOf(command!, args)).toMatch(mentioning('--group', 'empty'));
  },
);

it.each([
  ['drop q --group g', '--all'],
  ['drop q id --group g', '--group'],
  ['retry q id --group g', '--group'],
  ...['--all', '--retry id', '--drop id'].map((option) => [`dead q ${option}`, 'conclave queue dead --help']),
  ['recent q --state waiting', '--state'],
  ['recent q --limit 0', '--limit'],
  ['recent q --limit 101', '--limit'],
  ['clear-finished q --older-than 5', '--older-than'],
  ['work q --keep-recent 10001 -- true', '--keep-recent'],
  ['work q --keep-recent 1.5 -- true', '--keep-recent'],
  ['pause q --for 0', '--for'],
  ['pause q --for 1m --until 2999-01-01T00:00Z', '--until'],
  ...['2001-01-01T00:00Z', '2999-01-01T00:00', '2999-02-30T00:00Z', '2999-13-01T00:00Z', '5'].map((time) => [
    `pause q --until ${time}`,
    '--until',
  ]),
  ['set-limits q', '--rate'],
  ['set-limits q --concurrency 0', '--concurrency'],
  ...['10', '0/s', '1.5/s', '10/0', '10/5', '10/8d', '10/month', '10/.5s'].map((rate) => [
    `set-limits q --rate ${rate}`,
    '--rate',
  ]),
])('queue %s is rejected with a message that mentions %s', async (line, option) => {
  const { command, args } = findCommand(['queue', ...line.split(' ')]);
  expect(await usageErrorOf(command!, args)).toMatch(mentioning(option));
});

it('queue work runs one command at a time by default', async () => {
  expect(await queueWork.prepare(['q', '--', 'make', '-j'])).toEqual({
    operands: ['q'],
    options: { concurrency: 1, ttl: 15_000, 'until-empty': false },
    child: ['make', '-j'],
  });
});
