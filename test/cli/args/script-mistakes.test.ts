import { afterEach, describe, expect, it, vi } from 'vitest';
import { parseArguments } from '../../../src/cli/args/arguments.js';
import { commonOptions, variables } from '../../../src/cli/args/connection.js';
import type { Option } from '../../../src/cli/args/option.js';
import type { Command } from '../../../src/cli/command.js';
import { commands, findCommand } from '../../../src/cli/commands.js';
import { Failure } from '../../../src/cli/failure.js';

afterEach(() => vi.unstubAllEnvs());

/** Returns the warnings of `parse`, followed by its usage error. */
function messagesOf(parse: () => unknown): string[] {
  using write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const errors: string[] = [];
  try {
    parse();
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    errors.push(`${error.status}: ${error.message}`);
  }
  return [...write.mock.calls.map(([text]) => String(text).replace(/^conclave: |\n$/g, '')), ...errors];
}

function messagesOfLine(...words: string[]): string[] {
  const { command, args } = findCommand(words);
  return messagesOf(() => parseArguments(command!, args));
}

/** Returns a valid command line, whose operands and options are replaced by those in `given`. */
function lineOf({ name, operands, options, child }: Command, given: Record<string, string>): string[] {
  const required = Object.entries(options).flatMap(([option, { isRequired }]) =>
    isRequired ? [`--${option}=1`] : [],
  );
  return [
    ...name.split(' '),
    ...operands.slice('--path' in given ? 1 : 0).map((label) => given[label] ?? 'a'),
    ...required,
    ...Object.entries(given).flatMap((entry) => (entry[0].startsWith('--') ? entry : [])),
    ...(child ? ['--', 'true\r'] : []),
  ];
}

function optionsOf(command: Command): [string, Option][] {
  return Object.entries<Option>({ ...commonOptions, ...command.options })
    .filter(([, { value }]) => value !== undefined)
    .map(([name, option]) => [`--${name}`, option]);
}

describe('a name with stray characters', () => {
  const warning = (source: string, shown: string): string =>
    `${source} ${shown} has control characters, a byte order mark, or surrounding spaces or quotes, so it differs from the name without them. Check the line endings and quotes of your script or env file`;
  /** Data, and the two options that the library checks. */
  const unchecked = /VALUE|JSON|^--(reason|search|after|namespace|endpoints)$/;

  const rejected = [
    ...['lock', 'rwlock', 'semaphore', 'elect', 'queue push', 'queue pause', 'config set'],
    ...['meet', 'arrive', 'await', 'close', 'wait'].map((each) => `barrier ${each}`),
  ];

  it.each(commands)('causes one warning or error in each operand and option of $name', (command) => {
    const verbatim = optionsOf(command).filter(([, { parse, keepsSpaces }]) => !parse || keepsSpaces);
    for (const input of [...command.operands, ...verbatim.map(([name]) => name)]) {
      const status = rejected.includes(command.name) && /^(NAME|--group$|--id$)/.test(input) ? '64: ' : '';
      const expected = unchecked.test(input)
        ? []
        : [status + warning(input.replace(/[[\].]/g, ''), '"b\\r"')];
      expect(messagesOfLine(...lineOf(command, { [input]: 'b\r' })), input).toEqual(expected);
      expect(messagesOfLine(...lineOf(command, { [input]: "eu/o'b c" })), input).toEqual([]);
    }
  });

  it.each([
    ['\ufeffa', '"\\ufeffa"'],
    ['a ', '"a "'],
    ['"a"', '"\\"a\\""'],
  ])('is shown for %j, and is not changed', (name, shown) => {
    const { command, args } = findCommand(['queue', 'clear', name]);
    const parse = (): void => expect(parseArguments(command!, args).own.operands).toEqual([name]);
    expect(messagesOf(parse)).toEqual([warning('NAME', shown)]);
  });

  it.each([
    ["Dunkin'", ''],
    ['monitor 27"', ''],
    [`'90s "hits"`, ''],
    ['a ', ''],
    ['"a"', '64: '],
    ["'a'", '64: '],
    ['\ufeffa', '64: '],
  ])('is rejected only if it cannot be intended: %j', (name, status) => {
    expect(messagesOfLine('queue', 'push', 'q', 'v', '--group', name)).toEqual([
      expect.stringMatching(new RegExp(`^${status}--group `)),
    ]);
  });

  it('is not shown if it is a private key', () => {
    expect(messagesOfLine('ls', '--key=-----BEGIN PRIVATE KEY-----\nsecret')).toEqual([]);
  });

  it('is found in a list, whose items are trimmed', () => {
    expect(messagesOfLine('status', '--only', "a, 'b', c\r")).toEqual([warning('--only', `"'b'"`)]);
  });

  it.each(Object.entries(variables))('is found in the variable of --%s if that is used', (name, variable) => {
    vi.stubEnv(variable, 'b\r');
    expect(messagesOfLine('ls')).toEqual(unchecked.test(`--${name}`) ? [] : [warning(variable, '"b\\r"')]);
    expect(messagesOfLine('ls', `--${name}`, 'b')).toEqual([]);
  });
});

describe('a list that the shell split', () => {
  const advice = 'If the shell split the list at a space, remove the space or quote the list';
  const trailing = (source: string): string =>
    `${source} ends with a comma. ${advice}. Otherwise, remove the comma`;
  const leading = `64: the argument after --endpoints starts with a comma. ${advice}`;

  it.each([
    ['lock x --endpoints a:1, b:1', [`64: ${trailing('--endpoints')}`]],
    ['queue push q --endpoints=a:1, b:1', [`64: ${trailing('--endpoints')}`]],
    ['ls --endpoints a:1,\r', [trailing('--endpoints')]],
    ['lock x --endpoints a:1 ,b:1', [leading]],
    ['lock x --endpoints=a:1 , b:1', [leading]],
    ['status --only a, b', [`64: ${trailing('--only')}`]],
    ['ui --only a,', [trailing('--only')]],
    ['kv put --endpoints a:1,b:1 k, ,v', []],
    ['lock x -- other --endpoints a:1, b:1', []],
  ])('is detected in %j', (line, expected) => {
    expect(messagesOfLine(...line.split(' '))).toEqual(expected);
  });

  it('is detected in CONCLAVE_ENDPOINTS if that is used', () => {
    vi.stubEnv('CONCLAVE_ENDPOINTS', 'a:1,');
    expect(messagesOfLine('ls')).toEqual([trailing('CONCLAVE_ENDPOINTS')]);
    expect(messagesOfLine('ls', '--endpoints', 'a:1, b:1')).toEqual([]);
  });
});

describe('a duration with a capital M', () => {
  const rejection = (option: string, text: string, minutes: string, days: string): string =>
    `64: ${option}: ${text} is ambiguous. Use ${minutes} for minutes, or ${days} for months`;

  it('is rejected where months are plausible', () => {
    const found = commands.flatMap((command) =>
      optionsOf(command).flatMap(([name, { value, parse }]) => {
        const text = value === 'RATE' ? '5/' : '';
        if (!parse || messagesOf(() => parse(`${text}1m`, name)).length > 0) return [];
        if (messagesOf(() => parse(`${text}1x`, name)).length === 0) return []; // it accepts any word
        return [
          [`${command.name} ${name}`, messagesOfLine(...lineOf(command, { [name]: `${text}1M` }))] as const,
        ];
      }),
    );
    const rate = '5/1M is ambiguous. Use m for minutes, or a duration of at most 7d instead of months';
    // These are timeouts and TTLs of sessions. Any other duration must be listed below.
    const isBrief =
      /--(timeout|deadline|lock-delay)$|^(lock|rwlock|semaphore|elect|queue work|doctor) --ttl$/;
    expect(found.filter(([name]) => isBrief.test(name)).flatMap(([, messages]) => messages)).toEqual([]);
    expect(Object.fromEntries(found.filter(([name]) => !isBrief.test(name)))).toEqual({
      'queue clear --older-than': [rejection('--older-than', '1M', '1m', '30d')],
      'queue clear-finished --older-than': [rejection('--older-than', '1M', '1m', '30d')],
      'queue work --keep-dead': [rejection('--keep-dead', '1M', '1m', '30d')],
      'kv put --ttl': [rejection('--ttl', '1M', '1m', '30d')],
      'queue push --delay': [rejection('--delay', '1M', '1m', '30d')],
      'queue pause --for': [rejection('--for', '1M', '1m', '30d')],
      'queue work --group-rate': [`64: --group-rate: ${rate}`],
      'queue set-limits --rate': [`64: --rate: ${rate}`],
    });
  });

  it.each([
    ['6 M', '6m', '180d'],
    ['1.1M', '1.1m', '33d'],
    ['1M15d', '1m15d', '30d15d'],
  ])('is rejected as %j', (text, minutes, days) => {
    expect(messagesOfLine('queue', 'clear', 'q', '--older-than', text)).toEqual([
      rejection('--older-than', text, minutes, days),
    ]);
  });

  it.each(['1m', '1MIN', '1Min', '250MS', '1H30M', '1M30S', '1M500ms', '0M'])(
    'is not ambiguous as %j',
    (text) => {
      expect(messagesOfLine('queue', 'clear', 'q', '--older-than', text)).toEqual([]);
    },
  );
});
