import { describe, expect, it } from 'vitest';
import { type Command, command } from '../../../src/cli/command.js';
import { parseCount } from '../../../src/cli/args/option-values.js';
import { mentioning } from '../../support/mentioning.js';
import { usageErrorOf } from '../usage-error.js';

const common = { description: 'Paint.', examples: [], run: async () => {} };

const paint: Command = command({
  ...common,
  name: 'paint',
  operands: ['NAME', '[COLOR]'],
  options: {
    coats: { value: 'N', description: 'how many', parse: parseCount, default: '2' },
    width: { value: 'N', description: 'of the brush', parse: parseCount },
    glossy: { description: 'shines', excludes: ['matt'] },
    matt: { description: 'does not' },
    path: { value: 'KEY', description: 'instead of NAME' },
  },
});

describe('a command', () => {
  it('uses defaults for omitted options', async () => {
    expect(await paint.prepare(['wall'])).toEqual({
      operands: ['wall'],
      options: { coats: 2, width: undefined, glossy: false, matt: false, path: undefined },
      child: [],
    });
  });

  it('parses option values before or after the name', async () => {
    const args = ['--coats', '1', 'wall', '--width=3', '--glossy', 'red', '--namespace', 'n'];
    expect(await paint.prepare(args)).toMatchObject({
      operands: ['wall', 'red'],
      options: { coats: 1, width: 3, glossy: true },
    });
  });

  it('accepts a number padded with spaces, as wc prints it', async () => {
    expect(await paint.prepare(['wall', '--coats', '       3'])).toMatchObject({ options: { coats: 3 } });
  });

  it('accepts --path instead of the name', async () => {
    expect(await paint.prepare(['--path', '/p', 'red'])).toMatchObject({
      operands: [{ path: '/p' }, 'red'],
    });
  });

  it.each([
    [[], ['NAME', 'conclave paint NAME [COLOR] [OPTIONS]']],
    [
      ['a', 'b', 'c'],
      ['"a"', '"b"', '"c"', 'conclave paint NAME [COLOR]'],
    ],
    [
      ['--path', 'p', 'a', 'b'],
      ['--path', 'NAME', '"a"'],
    ],
    [
      ['a', '--glossy', '--matt'],
      ['--glossy', '--matt'],
    ],
    [
      ['a', '--coats', '0'],
      ['--coats', '"0"'],
    ],
    [
      ['a', '--coat', '1'],
      ['--coat', '--coats', 'conclave paint --help'],
    ],
    [['a', '--coats'], ['--coats <value>']],
    [
      ['a', '--password=secret'],
      ['CONCLAVE_PASSWORD', '--password-file'],
    ],
    [
      ['a', '--password', 'secret'],
      ['CONCLAVE_PASSWORD', '--password-file'],
    ],
  ])('rejects %j with a message that mentions %j', async (args, parts) => {
    expect(await usageErrorOf(paint, args)).toMatch(mentioning(...parts));
    expect(await usageErrorOf(paint, args)).not.toContain('secret');
  });

  it('reports a missing required option with its description', async () => {
    const size = { value: 'N', description: 'how large', isRequired: true } as const;
    const cut = command({ ...common, name: 'cut', operands: ['NAME'], options: { size } });
    expect(await usageErrorOf(cut, ['a'])).toMatch(
      mentioning('--size', 'how large', 'conclave cut NAME --size N [OPTIONS]'),
    );
  });
});

describe('a command that runs a child command', () => {
  const watched = { ...common, name: 'watch', operands: ['NAME'], options: {} } as const;

  it('passes everything after "--" to the child command', async () => {
    const args = ['a', '--', 'make', '--help', '--', '--json'];
    expect(await command({ ...watched, child: 'optional' }).prepare(args)).toMatchObject({
      operands: ['a'],
      child: ['make', '--help', '--', '--json'],
    });
  });

  it.each([
    ['optional', ['a', '--']],
    ['optional', ['a', '--', '']],
    ['required', ['a']],
    ['required', ['a', '--']],
  ] as const)('reports that the %s child command is missing in %j', async (child, args) => {
    expect(await usageErrorOf(command({ ...watched, child }), args)).toMatch(mentioning('-- CMD'));
  });

  it('is the only kind that reads a child command after "--"; other commands read operands there', async () => {
    expect(await command(watched).prepare(['--', '-a'])).toMatchObject({ operands: ['-a'], child: [] });
  });
});
