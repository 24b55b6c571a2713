import { expect, it, vi } from 'vitest';
import { findCommand } from '../../../src/cli/commands.js';
import { mentioning } from '../../support/mentioning.js';

async function warningsOf(line: string): Promise<string[]> {
  const { command, args } = findCommand(line.split(' '));
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    await command!.prepare(args);
    return write.mock.calls.map(([text]) => String(text));
  } finally {
    write.mockRestore();
  }
}

it.each([
  ['kv get a --prefix --count-only --limit 5', ['--limit', '--count-only']],
  ['ls --holder a --holder b', ['--holder', 'last']],
  ['kv get color --namespace shop', ['--namespace', '"color"', '"shop/color"']],
  ['kv watch a --end b --namespace shop', ['--namespace', '"shop/a"']],
])('conclave %s warns once about what it ignores', async (line, parts) => {
  expect(await warningsOf(line)).toEqual([expect.stringMatching(mentioning(...parts))]);
});

it.each([
  ['status --only a --only b --only c', ['--only', 'commas']],
  ['queue pause q --group a --group b', ['--group', 'more than once']],
  ['kv put color red --namespace shop', ['--namespace', '"shop/color"']],
  ['kv del  --prefix --namespace shop', ['--namespace', '"shop/"']],
  ['kv del shop --prefix --namespace shop', ['--namespace', '"shop"']],
  ['kv del shop/a --from-key --namespace shop', ['--namespace', 'range']],
  ['kv del shop/a --end z --namespace shop', ['--namespace', 'range']],
  ['snapshot save backup.db --namespace shop', ['--namespace', 'all keys']],
  ['queue push q a --delay 1800000000s', ['--delay', 'timestamp']],
  ['kv put k v --ttl 1800000000s', ['--ttl', 'timestamp']],
])('conclave %s is rejected before it connects', async (line, parts) => {
  await expect(warningsOf(line)).rejects.toMatchObject({
    status: 64,
    message: expect.stringMatching(mentioning(...parts)) as string,
  });
});

it.each([
  'kv del shop/a --end shop/b --namespace shop',
  'kv del  --prefix',
  'lock a --ttl 5s --ttl 5s --json --json',
  'lock a --ttl 5s -- make --ttl 9s',
  'kv get a --prefix --keys-only --limit 5',
  'kv get shop/color --namespace shop',
  'queue dead mails',
])('conclave %s does not warn', async (line) => {
  expect(await warningsOf(line)).toEqual([]);
});
