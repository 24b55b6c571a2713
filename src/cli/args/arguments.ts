import { parseArgs } from 'node:util';
import type { NameOrPath } from '../../index.js';
import { commonOptions, type CommonValues, variables } from './connection.js';
import { oneLine, usageError } from '../failure.js';
import { warn } from '../io/printing.js';
import type { Option, Options, OptionValues } from './option.js';
import { checkLists, checkNames, type Input } from './script-mistakes.js';
import { suggestOption } from './unknown-option.js';

/** The syntax of a command: its name, operands and options. */
export interface Syntax<
  Operands extends readonly string[] = readonly string[],
  Own extends Options = Options,
> {
  /** The name as typed, such as `lock` or `kv get`. */
  readonly name: string;
  /**
   * The operand labels: `NAME` is required, `[VALUE]` is optional and `NAME...` is repeatable. If the command
   * has a `path` option, that option can replace the first operand.
   */
  readonly operands: Operands;
  readonly options: Own;
  /** Whether a child command follows `--`. @default no child command */
  readonly child?: 'required' | 'optional';
}

/** The parsed arguments of a command. */
export interface Arguments<Operands extends readonly string[], Own extends Options> {
  readonly operands: {
    readonly [I in keyof Operands]: Operand<
      Operands[I],
      I extends '0' ? ('path' extends keyof Own ? NameOrPath : string) : string
    >;
  };
  readonly options: OptionValues<Own>;
  /** The child command and its arguments, or an empty array if there is none. */
  readonly child: readonly string[];
}

type Operand<Label extends string, T> = Label extends `[${string}`
  ? T | undefined
  : Label extends `${string}...`
    ? readonly [T, ...T[]]
    : T;

export interface Parsed<Operands extends readonly string[], Own extends Options> {
  readonly common: CommonValues;
  readonly own: Arguments<Operands, Own>;
}

type Given = Readonly<Record<string, string | boolean | undefined>>;

/**
 * Parses a command line according to `syntax`.
 *
 * @throws Failure with a usage message if the arguments are invalid
 */
export function parseArguments<const Operands extends readonly string[], const Own extends Options>(
  syntax: Syntax<Operands, Own>,
  args: readonly string[],
): Parsed<Operands, Own> {
  const { options, child } = syntax;
  const end = child ? args.indexOf('--') : -1;
  const [before, command] = end < 0 ? [args, []] : [args.slice(0, end), args.slice(end + 1)];
  const known: Options = { ...commonOptions, ...options };
  const { values, positionals, followers } = scan(syntax, known, before);
  for (const [name, { excludes = [], overrides = [] }] of Object.entries(known)) {
    if (values[name] === undefined) continue;
    const other = excludes.find((each) => values[each] !== undefined);
    if (other !== undefined) throw usageError(`--${name} and --${other} cannot be used together`);
    for (const ignored of overrides)
      if (values[ignored] !== undefined) warn(`--${ignored} has no effect with --${name}`);
  }
  checkLists(inputsOf(known, values), followers);
  const isEmpty = command.length === 0 || command[0] === '';
  if (isEmpty && (end >= 0 || child === 'required'))
    throw usageError(`missing the command to run. ${usageOf(syntax)}`);
  const common = readOptions(syntax, commonOptions, values);
  const operands = readOperands(syntax, positionals, values['path']);
  const own = readOptions(syntax, options, values);
  const { namespace: _, ...checked } = known; // the library warns about the namespace
  checkNames(syntax.name, [
    ...syntax.operands.map((label, i) => {
      const source = label.replace(/\W/g, '');
      return { source, placeholder: source, value: operands[i] };
    }),
    ...inputsOf(checked, { ...common, ...own }),
  ]);
  return {
    common,
    own: { operands: operands as Arguments<Operands, Own>['operands'], options: own, child: command },
  };
}

/** Returns the value of each option, or of the environment variable that replaces it. */
function inputsOf(options: Options, values: Readonly<Record<string, unknown>>): readonly Input[] {
  const variableOf: Readonly<Record<string, string>> = variables;
  return Object.entries(options).map(([name, { value: placeholder }]) => {
    const variable = values[name] === undefined ? variableOf[name] : undefined;
    return {
      source: variable ?? `--${name}`,
      placeholder,
      value: variable ? process.env[variable] : values[name],
    };
  });
}

interface Scanned {
  readonly values: Given;
  readonly positionals: readonly string[];
  /** The operand that directly follows an option, by the option as typed. */
  readonly followers: ReadonlyMap<string, string>;
}

function scan(syntax: Syntax, known: Options, args: readonly string[]): Scanned {
  if (args.some((arg) => /^--password(=|$)/.test(arg))) {
    throw usageError(
      '--password is not supported, because other users of this machine can read command lines. Use CONCLAVE_PASSWORD or --password-file',
    );
  }
  const { values, positionals, tokens } = tokenize(syntax, known, args);
  const followers = new Map<string, string>();
  for (const [i, token] of tokens.entries()) {
    if (token.kind !== 'option' || token.value === undefined) continue;
    if (token.value !== values[token.name]) checkRepetition(token.name, known[token.name]);
    const next = tokens[i + 1];
    if (next?.kind === 'positional') followers.set(`--${token.name}`, next.value);
  }
  return { values, positionals, followers };
}

type Tokenized = Omit<Scanned, 'followers'> & {
  readonly tokens: NonNullable<ReturnType<typeof parseArgs>['tokens']>;
};

function tokenize(syntax: Syntax, known: Options, args: readonly string[]): Tokenized {
  try {
    return parseArgs({ args: [...args], options: typesOf(known), allowPositionals: true, tokens: true });
  } catch (error) {
    // Drop the rest of Node's message, whose advice does not apply here.
    const what = oneLine(error).replace(/(\. To specify .*|\.)$/, '');
    const [, unknown = ''] = /^Unknown option '(-[^']+)'/.exec(what) ?? [];
    const names = Object.keys(known).map((name) => `--${name}`);
    const advice = `See conclave ${syntax.name} --help${suggestOption(unknown, names)}`;
    throw usageError(`${what}. ${advice}`, { cause: error });
  }
}

/**
 * Only a global option with a single value may be overridden, as the caller of a wrapper script does. Omits the
 * values, because an endpoint can contain a password.
 */
function checkRepetition(name: string, option: Option | undefined): void {
  const problem = `--${name} is given more than once, with different values`;
  if (option?.value?.endsWith(',...')) throw usageError(`${problem}. Separate several values with commas`);
  if (!(name in commonOptions)) throw usageError(`${problem}. Pass only one`);
  warn(`${problem}, and only the last is used`);
}

/** Converts option definitions to the format that `parseArgs` expects. */
export function typesOf(options: Options): Record<string, { type: 'string' | 'boolean' }> {
  const typeOf = ({ value }: Option): 'string' | 'boolean' => (value === undefined ? 'boolean' : 'string');
  return Object.fromEntries(
    Object.entries(options).map(([name, option]) => [name, { type: typeOf(option) }]),
  );
}

function readOptions<Own extends Options>(syntax: Syntax, options: Own, given: Given): OptionValues<Own> {
  const values = Object.entries(options).map(([name, option]) => {
    const text = given[name] ?? option.default;
    if (option.value === undefined) return [name, text === true];
    if (text === undefined && option.isRequired)
      throw usageError(`missing required option --${name} (${option.description}). ${usageOf(syntax)}`);
    if (typeof text !== 'string' || !option.parse) return [name, text];
    return [name, option.parse(option.keepsSpaces ? text : text.trim(), `--${name}`)];
  });
  return Object.fromEntries(values) as OptionValues<Own>;
}

function readOperands(
  syntax: Syntax,
  given: readonly string[],
  path: string | boolean | undefined,
): readonly unknown[] {
  const { operands } = syntax;
  const expected = path === undefined ? operands : operands.slice(1);
  const isRepeated = operands.at(-1)?.endsWith('...') ?? false;
  const missing = expected.find((label, i) => given[i] === undefined && !label.startsWith('['));
  if (missing !== undefined) throw usageError(`missing ${missing.replace('...', '')}. ${usageOf(syntax)}`);
  const isTooMany = given.length > expected.length;
  if (isTooMany && path !== undefined)
    throw usageError(`--path and NAME cannot be used together. Remove ${JSON.stringify(given[0])}`);
  if (isTooMany && !isRepeated) {
    const what = expected.length === 1 ? `one ${expected[0]}` : expected.join(' ') || 'no arguments';
    const got = given.map((each) => JSON.stringify(each)).join(', ');
    throw usageError(`expected ${what}, got ${given.length}: ${got}. ${usageOf(syntax)}`);
  }
  const all = path === undefined ? given : [{ path }, ...given];
  return isRepeated ? [all] : all;
}

/** Returns the usage line, such as `Usage: conclave kv get KEY [OPTIONS]`. */
export function usageOf({ name, operands, options, child }: Syntax): string {
  const required = Object.entries(options).flatMap(([option, { isRequired, value = '' }]) =>
    isRequired ? [`--${option} ${value}`] : [],
  );
  const command = { required: ['-- CMD'], optional: ['[-- CMD]'], none: [] }[child ?? 'none'];
  return ['Usage: conclave', name, ...operands, ...required, '[OPTIONS]', ...command].join(' ');
}
