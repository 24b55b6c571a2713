import type { Conclave } from '../index.js';
import { type Arguments, parseArguments, type Syntax } from './args/arguments.js';
import { withConclave, withEnvironment } from './args/connection.js';
import { exitStatus, type StatusByCode } from './failure.js';
import type { Description } from './args/help.js';
import type { Options } from './args/option.js';
import { printJson, printLine, warn } from './io/printing.js';
import type { Signals } from './signals.js';
import { whereabouts } from './hints/other-namespaces.js';

/** How a command speaks with its caller. */
export interface Context {
  readonly isJson: boolean;
  /** Prints the object with --json, else the lines. */
  readonly print: (json: unknown, ...lines: readonly string[]) => void;
  /** After an empty answer: says on stderr what is not there, where it was looked for, and where there is something. */
  readonly tellWhere: (nothing: string) => Promise<void>;
  readonly signals: Signals;
  /** User of etcd. */
  readonly username: string | undefined;
}

/** All there is to a command: parsing, usage errors and --help come from it. */
interface Definition<Operands extends readonly string[], Own extends Options, Request>
  extends Syntax<Operands, Own>, Pick<Description, 'description' | 'examples' | 'statuses'> {
  /** Exit statuses of errors, where they differ from the usual ones. */
  readonly failures?: StatusByCode;
  /** Checks the arguments and reads stdin, before anything is opened. @default nothing is left to check */
  readonly prepare?: (args: Arguments<Operands, Own>) => Request | Promise<Request>;
  /** @default that of the library */
  readonly sessionTtlMs?: (request: Request) => number;
  /** @returns the exit status, if it is not 0 */
  readonly run: (conclave: Conclave, request: Request, context: Context) => Promise<number> | Promise<void>;
}

export interface Command extends Description {
  /** What it makes of its arguments. @throws Failure for what cannot be understood */
  readonly prepare: (args: readonly string[]) => Promise<unknown>;
  /** @returns the exit status */
  readonly run: (args: readonly string[]) => Promise<number>;
}

export function command<
  const Operands extends readonly string[],
  const Own extends Options,
  Request = Arguments<Operands, Own>,
>(definition: Definition<Operands, Own, Request>): Command {
  const { prepare, run, sessionTtlMs, failures, ...description } = definition;
  const requestOf = async (own: Arguments<Operands, Own>): Promise<Request> =>
    prepare ? await prepare(own) : (own as Request); // as the default of the type parameter says
  return {
    ...description,
    prepare: async (args) => requestOf(parseArguments(definition, args).own),
    run: async (args) => {
      const { common, own } = parseArguments(definition, args);
      const request = await requestOf(own);
      const settings = { failures, ...(sessionTtlMs && { sessionTtlMs: sessionTtlMs(request) }) };
      const isJson = common.json;
      const print = (json: unknown, ...lines: readonly string[]): void =>
        isJson ? printJson(json) : lines.forEach(printLine);
      const { username } = withEnvironment(common);
      const status = await withConclave<unknown>(common, settings, (conclave, signals) => {
        const tellWhere = async (nothing: string): Promise<void> =>
          warn(`${nothing} ${await whereabouts(conclave)}`);
        return run(conclave, request, { isJson, print, tellWhere, signals, username });
      });
      return typeof status === 'number' ? status : exitStatus.ok;
    },
  };
}
