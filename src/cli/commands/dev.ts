import { untilAborted } from '../../base/cancellation.js';
import { errorCode } from '../../base/thrown.js';
import { isConclaveError } from '../../index.js';
import { parseArguments, type Syntax } from '../args/arguments.js';
import type { Command } from '../command.js';
import { exitStatus, Failure, failureOf, oneLine, usageError } from '../failure.js';
import type { Description } from '../args/help.js';
import { defined } from '../args/option.js';
import { parsePort } from '../args/option-values.js';
import { printJson, printLine } from '../io/printing.js';
import { Signals } from '../signals.js';

const description = {
  name: 'dev',
  description: `Run a local etcd-compatible development server.

The server is meant for development and tests, and requires no etcd installation. It implements the etcd protocol, so
clients in any language can use it. It runs as a single process without replication, and accepts only connections from
this machine. Data is lost on exit unless you pass --data.

The default address is http://127.0.0.1:2379, which is also the default endpoint of conclave. If you use another port,
set CONCLAVE_ENDPOINTS for the other conclave commands.`,
  examples: ['conclave dev', 'conclave dev --data dev.etcd', 'conclave dev --port 0 --json'],
  operands: [],
  options: {
    port: {
      value: 'PORT',
      description: 'port to listen on; 0 selects a free port',
      parse: parsePort,
      default: '2379',
    },
    data: { value: 'FILE', description: 'persist data in FILE; it survives even if the process is killed' },
  },
  statuses: {
    65: 'the --data file is not a valid data file',
    69: 'the port or the data file is already in use',
  },
} as const satisfies Description & Syntax;

/** The `dev` command. Unlike the other commands, it does not connect to etcd. */
export const dev: Command = {
  ...description,
  prepare: async (args) => Promise.resolve(read(args)),
  async run(args) {
    const { isJson, ...options } = read(args);
    const { DevServer } = await import('../../dev-server/dev-server.js');
    const server = await DevServer.open(options).catch((error: unknown) => {
      throw startupFailure(error, options.port);
    });
    const { address } = server;
    const persistence =
      options.data === undefined ? 'data is not persisted' : `data is persisted in ${options.data}`;
    const signals = new Signals();
    // Print only after the handlers are installed, because a process that reads the address may send a
    // signal.
    await signals.untilStopped((signal) => {
      if (isJson) printJson({ address });
      else
        printLine(
          `etcd for development and tests at ${address}: one process, no replication, ${persistence}. Press Ctrl-C to stop`,
        );
      return untilAborted(signal);
    });
    signals.exitOnNextSignal();
    await server.close();
    return exitStatus.ok;
  },
};

interface Request {
  readonly port: number;
  readonly data?: string;
  readonly isJson: boolean;
}

function read(args: readonly string[]): Request {
  const { common, own } = parseArguments(description, args);
  const [unsupported] = Object.entries(common).find(([, value]) => typeof value === 'string') ?? [];
  if (unsupported !== undefined)
    throw usageError(
      `--${unsupported} does not apply to conclave dev, which does not connect to etcd. Remove the option`,
    );
  return { ...defined(own.options), port: own.options.port, isJson: common.json };
}

function startupFailure(error: unknown, port: number): Failure {
  if (isConclaveError(error)) return failureOf(error, { CONFLICT: exitStatus.badData });
  const why =
    errorCode(error) === 'EADDRINUSE'
      ? `port ${port} is already in use, possibly by etcd or another conclave dev. Use that server, or choose another port with --port`
      : `cannot listen on port ${port}: ${oneLine(error)}`;
  return new Failure(exitStatus.unavailable, why, { cause: error });
}
