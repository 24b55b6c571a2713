import { describe, expect, it } from 'vitest';
import { type Command, command } from '../../src/cli/command.js';
import { parseCount } from '../../src/cli/args/option-values.js';
import { mentioning } from '../support/mentioning.js';
import { refusalOf } from './refusal.js';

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
  it('gets defaults for what is not given', async () => {
    expect(await paint.prepare(['wall'])).toEqual({
      operands: ['wall'],
      options: { coats: 2, width: undefined, glossy: false, matt: false, path: undefined },
      child: [],
    });
  });

  it('gets options as what they stand for, on either side of the name', async () => {
    const args = ['--coats', '1', 'wall', '--width=3', '--glossy', 'red', '--namespace', 'n'];
    expect(await paint.prepare(args)).toMatchObject({
      operands: ['wall', 'red'],
      options: { coats: 1, width: 3, glossy: true },
    });
  });

  it('gets a number that has spaces around it, as wc prints it', async () => {
    expect(await paint.prepare(['wall', '--coats', '       3'])).toMatchObject({ options: { coats: 3 } });
  });

  it('gets a path in the place of the name', async () => {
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
  ])('rejects %j and names %j', async (args, parts) => {
    expect(await refusalOf(paint, args)).toMatch(mentioning(...parts));
    expect(await refusalOf(paint, args)).not.toContain('secret');
  });

  it('says which option is missing, and what for', async () => {
    const size = { value: 'N', description: 'how large', isRequired: true } as const;
    const cut = command({ ...common, name: 'cut', operands: ['NAME'], options: { size } });
    expect(await refusalOf(cut, ['a'])).toMatch(
      mentioning('--size', 'how large', 'conclave cut NAME --size N [OPTIONS]'),
    );
  });
});

describe('a command that runs another', () => {
  const watched = { ...common, name: 'watch', operands: ['NAME'], options: {} } as const;

  it('leaves to it what stands behind "--"', async () => {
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
  ] as const)('misses it, if it is %s, in %j', async (child, args) => {
    expect(await refusalOf(command({ ...watched, child }), args)).toMatch(mentioning('-- CMD'));
  });

  it('is not meant by "--" elsewhere: an operand may begin with a dash', async () => {
    expect(await command(watched).prepare(['--', '-a'])).toMatchObject({ operands: ['-a'], child: [] });
  });
});
