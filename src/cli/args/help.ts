import { wrapWords } from '../io/wrap.js';
import { type Syntax, usageOf } from './arguments.js';
import { commonOptions, variables } from './connection.js';
import type { Option, Options } from './option.js';

/** The syntax of a command, plus the text that `--help` shows for it. */
export interface Description extends Syntax {
  /**
   * A one-sentence summary for the command list, followed by paragraphs. Indented paragraphs are not wrapped.
   */
  readonly description: string;
  readonly examples: readonly string[];
  /** The exit statuses that are specific to this command. */
  readonly statuses?: Readonly<Record<string, string>>;
}

/** The width of a standard terminal. */
const lineWidth = 80;

const commonStatuses = {
  0: 'success',
  64: 'invalid command line',
  69: 'etcd is unreachable or over quota',
  70: 'unexpected error',
  77: 'authentication failed or permission denied',
};

export function helpOf(command: Description): string {
  const { description, examples, options, statuses = {} } = command;
  const [summary = '', ...paragraphs] = description.split('\n\n');
  return [
    wrap(summary),
    usageOf(command),
    ...paragraphs.map((each) => (each.startsWith(' ') ? each : wrap(each))),
    `Examples:\n${examples.map((each) => `  ${each}`).join('\n')}`,
    ...(Object.keys(options).length > 0 ? [`Options:\n${table(describe(options))}`] : []),
    `Global options:\n${table(describe(withVariables(commonOptions)))}`,
    `Exit status:\n${table(Object.entries({ ...commonStatuses, ...statuses }))}\n`,
  ].join('\n\n');
}

/** @param group the first word that the command names share, if any */
export function overviewOf(commands: readonly Description[], group?: string): string {
  const rows = commands.map(({ name, operands, description }) => {
    const [summary = ''] = description.split('\n\n');
    return [[name, ...operands].join(' '), summary] as const;
  });
  const prefix = group === undefined ? '' : `${group} `;
  return `${group === undefined ? 'Distributed locks, leader election, barriers and job queues on etcd.\n\n' : ''}Usage: conclave ${prefix}COMMAND [OPTIONS]

${table(rows)}

Run "conclave ${prefix}COMMAND --help" for more information about a command.
`;
}

function describe(options: Options): readonly (readonly [string, string])[] {
  return Object.entries(options).map(([name, option]) => [
    `--${name}${option.value === undefined ? '' : ` ${option.value}`}`,
    `${option.description}${defaultOf(option)}`,
  ]);
}

/** Appends the fallback environment variable to the description of each option that has one. */
function withVariables(options: Options): Options {
  const variableOf: Readonly<Record<string, string>> = variables;
  const described = Object.entries(options).map(([name, option]) => {
    const variable = variableOf[name] === undefined ? '' : ` [env: ${variableOf[name]}]`;
    return [name, { ...option, description: option.description + variable }];
  });
  return Object.fromEntries(described) as Options;
}

function defaultOf({ default: value }: Option): string {
  return value === undefined ? '' : ` (default ${value})`;
}

/** Formats rows as two aligned columns. */
function table(rows: readonly (readonly [string, string])[]): string {
  const width = Math.max(...rows.map(([label]) => label.length)) + 4;
  return rows.map(([label, text]) => `  ${label}`.padEnd(width) + wrap(text, width)).join('\n');
}

/** @param indent the indentation of every line after the first */
function wrap(text: string, indent = 0): string {
  return wrapWords(text.split(/\s+/), lineWidth - indent).join(`\n${' '.repeat(indent)}`);
}
