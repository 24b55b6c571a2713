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
  ['status --only a --only b --only c', ['--only', 'last', 'commas']],
  ['lock a --ttl 5s --ttl 9s', ['--ttl', 'last']],
  ['kv get a --prefix --count-only --limit 5', ['--limit', '--count-only']],
  ['kv get color --namespace shop', ['--namespace', '"color"', '"shop/color"']],
  ['kv put color red --namespace shop', ['--namespace', '"shop/color"']],
  ['kv del old/ --prefix --namespace shop', ['--namespace', '"shop/old/"']],
  ['kv watch a --end b --namespace shop', ['--namespace', '"shop/a"']],
  ['snapshot save backup.db --namespace shop', ['--namespace', 'all keys']],
])('conclave %s warns once about what it ignores', async (line, parts) => {
  expect(await warningsOf(line)).toEqual([expect.stringMatching(mentioning(...parts))]);
});

it.each([
  'lock a --ttl 5s --ttl 5s --json --json',
  'lock a --ttl 5s -- make --ttl 9s',
  'kv get a --prefix --keys-only --limit 5',
  'kv get shop/color --namespace shop',
  'queue dead mails',
])('conclave %s does not warn', async (line) => {
  expect(await warningsOf(line)).toEqual([]);
});
