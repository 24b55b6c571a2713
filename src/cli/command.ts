import type { Conclave, ConnectOptions } from '../index.js';
import { type Arguments, parseArguments, type Parsed, type Syntax } from './args/arguments.js';
import { type CommonValues, type Outage, withConclave } from './args/connection.js';
import { exitStatus, type StatusByCode } from './failure.js';
import type { Description } from './args/help.js';
import type { Options } from './args/option.js';
import { printJson, printLine, warn } from './io/printing.js';
import type { Signals } from './signals.js';
import { namespaceHint } from './hints/other-namespaces.js';

/** The output and signal helpers that a running command uses. */
export interface Context {
  readonly isJson: boolean;
  /** Prints `json` if `--json` is set, and `lines` otherwise. */
  readonly print: (json: unknown, ...lines: readonly string[]) => void;
  /**
   * Explains an empty result on stderr: what was not found, where the command searched, and which other
   * namespaces have data.
   */
  readonly reportEmpty: (nothing: string) => Promise<void>;
  readonly signals: Signals;
  /** The etcd user name. */
  readonly username: string | undefined;
  readonly tls: ConnectOptions['tls'];
  /** Set if etcd was unreachable at startup, which only a command with `startsWithoutEtcd` tolerates. */
  readonly outage: Outage | undefined;
}

/** The complete definition of a command. Parsing, usage errors and `--help` are derived from it. */
interface Definition<Operands extends readonly string[], Own extends Options, Request>
  extends Syntax<Operands, Own>, Pick<Command, 'description' | 'examples' | 'statuses' | 'holdsLease'> {
  /** Overrides for the default mapping from error codes to exit statuses. */
  readonly failures?: StatusByCode;
  /**
   * Validates the arguments and reads stdin before connecting.
   *
   * @param common the global options as typed, without the environment
   * @default no further validation
   */
  readonly prepare?: (args: Arguments<Operands, Own>, common: CommonValues) => Request | Promise<Request>;
  /** Returns the session TTL to connect with. @default the library's default TTL */
  readonly sessionTtlMs?: (request: Request) => number;
  /** Whether the command may compact etcd as a last resort, as a client does. @default holdsLease */
  readonly mayCompact?: boolean;
  /** Runs the command even if etcd is unreachable. @default false */
  readonly startsWithoutEtcd?: boolean;
  /** Runs the command even if its endpoints are not a single etcd cluster. @default false */
  readonly allowsConflictingClusters?: boolean;
  /** Runs the command. Resolves to the exit status, or to nothing for status 0. */
  readonly run: (conclave: Conclave, request: Request, context: Context) => Promise<number> | Promise<void>;
}

export interface Command extends Description {
  /**
   * Whether other processes rely on the command's lease, so that writing output must never block it. Its results then
   * wait in memory, so they must be few. @default false
   */
  readonly holdsLease?: boolean;
  /** Parses and validates the arguments without running the command. @throws Failure if they are invalid */
  readonly prepare: (args: readonly string[]) => Promise<unknown>;
  /** Runs the command and resolves to its exit status. @param withClient lets a test supply the client */
  readonly run: (args: readonly string[], withClient?: typeof withConclave) => Promise<number>;
}

export function command<
  const Operands extends readonly string[],
  const Own extends Options,
  Request = Arguments<Operands, Own>,
>(definition: Definition<Operands, Own, Request>): Command {
  const {
    prepare,
    run,
    sessionTtlMs,
    failures,
    mayCompact = definition.holdsLease ?? false,
    startsWithoutEtcd,
    allowsConflictingClusters,
    ...description
  } = definition;
  const requestOf = async ({ own, common }: Parsed<Operands, Own>): Promise<Request> =>
    prepare ? await prepare(own, common) : (own as Request); // without `prepare`, Request defaults to Arguments
  return {
    ...description,
    prepare: async (args) => requestOf(parseArguments(definition, args)),
    run: async (args, withClient = withConclave) => {
      const parsed = parseArguments(definition, args);
      const { common } = parsed;
      const request = await requestOf(parsed);
      let outage: Outage | undefined;
      const settings = {
        failures,
        autoCompact: mayCompact && !common['no-auto-compact'],
        allowsConflictingClusters,
        ...(sessionTtlMs && { sessionTtlMs: sessionTtlMs(request) }),
        ...(startsWithoutEtcd && {
          onUnreachable: (reported: Outage) => {
            outage = reported;
          },
        }),
      };
      const isJson = common.json;
      const print = (json: unknown, ...lines: readonly string[]): void => {
        if (isJson) printJson(json);
        else lines.forEach(printLine);
      };
      const status = await withClient<unknown>(common, settings, (conclave, signals, login) => {
        const { username, tls } = login.options;
        const reportEmpty = async (nothing: string): Promise<void> =>
          warn(`${nothing} ${await namespaceHint(conclave)}`);
        return run(conclave, request, { isJson, print, reportEmpty, signals, username, tls, outage });
      });
      return typeof status === 'number' ? status : exitStatus.ok;
    },
  };
}
