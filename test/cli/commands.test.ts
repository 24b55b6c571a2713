import { describe, expect, it } from 'vitest';
import { commands, findCommand } from '../../src/cli/commands.js';
import { helpOf, overviewOf } from '../../src/cli/args/help.js';
import { didYouMean } from '../../src/base/did-you-mean.js';

describe('each command', () => {
  it.each(commands)('$name has examples that parse', async (command) => {
    expect(command.examples.length).toBeGreaterThan(0);
    for (const example of command.examples) {
      const [, ...args] = wordsOf(example);
      const { command: found, args: own } = findCommand(args);
      expect(found).toBe(command);
      if (!own.includes('-')) await command.prepare(own); // "-" would read stdin
    }
  });

  it.each(commands)('$name has help that fits a terminal', (command) => {
    const lines = helpOf(command).split('\n');
    const examples = command.examples.map((each) => `  ${each}`);
    expect(lines.filter((line) => line.length > 80 && !examples.includes(line))).toEqual([]);
  });
});

/** Splits an example into words as a shell would, ignoring everything from the first `&&` or `<`. */
function wordsOf(example: string): string[] {
  const [command = ''] = example.split(/ (?:&&|<) /);
  return [...command.matchAll(/'([^']*)'|"([^"]*)"|(\S+)/g)].map(([, a, b, c]) => a ?? b ?? c ?? '');
}

it('the command overview has one line per command', () => {
  const lines = overviewOf(commands).split('\n');
  expect(lines.filter((line) => line.startsWith('  '))).toHaveLength(commands.length);
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
});

describe('a two-word command', () => {
  it('accepts options before the second word', () => {
    const { command, args } = findCommand(['barrier', '--parties', '3', 'meet', 'build', '--json']);
    expect(command?.name).toBe('barrier meet');
    expect(args).toEqual(['--parties', '3', 'build', '--json']);
  });

  it('does not match if the second word is unknown', () => {
    const { command, group, second } = findCommand(['kv', 'frob', 'get']);
    expect([command, second]).toEqual([undefined, 'frob']);
    expect(group.map(({ name }) => name)).toContain('kv get');
  });
});

it('suggests no name if none is similar', () => {
  expect(
    didYouMean(
      'bogus',
      commands.map(({ name }) => name),
    ),
  ).toBe('');
});
