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
  description: `Be an etcd for development and tests.

Nothing has to be installed. All programs on this machine can meet there, in every language: it speaks the protocol of etcd. It is one process
without a replica, reached from this machine alone. What is stored is gone when it ends, unless --data names a file.

Programs that look for an etcd at http://127.0.0.1:2379, as conclave does, find it there.
If it has another port, name its address to conclave in CONCLAVE_ENDPOINTS.`,
  examples: ['conclave dev', 'conclave dev --data dev.etcd', 'conclave dev --port 0 --json'],
  operands: [],
  options: {
    port: { value: 'PORT', description: '0 for any that is free', parse: parsePort, default: '2379' },
    data: { value: 'FILE', description: 'keeps what is stored, also if the process is killed' },
  },
  statuses: { 65: 'the data file holds something else', 69: 'the port or the data file is in use' },
} as const satisfies Description & Syntax;

/** The `dev` command. Unlike the other commands, it does not connect to etcd. */
export const dev: Command = {
  ...description,
  prepare: async (args) => Promise.resolve(read(args)),
  async run(args) {
    const { isJson, ...options } = read(args);
    const { DevServer } = await import('../../server/dev-server.js');
    const server = await DevServer.open(options).catch((error: unknown) => {
      throw refusal(error, options.port);
    });
    const { address } = server;
    const kept = options.data === undefined ? 'nothing is kept' : `kept in ${options.data}`;
    const signals = new Signals();
    // Print only after the handlers are installed, because a process that reads the address may send a
    // signal.
    await signals.untilStopped((signal) => {
      if (isJson) printJson({ address });
      else
        printLine(
          `etcd for development and tests at ${address}: one process, no replication, ${kept}. Ctrl-C ends it`,
        );
      return whenAborted(signal);
    });
    signals.exitAtOnce();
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
  const [useless] = Object.entries(common).find(([, value]) => typeof value === 'string') ?? [];
  if (useless !== undefined) throw usageError(`--${useless}: conclave dev connects to nothing. Leave it out`);
  return { ...defined(own.options), port: own.options.port, isJson: common.json };
}

function refusal(error: unknown, port: number): Failure {
  if (isConclaveError(error)) return failureOf(error, { CONFLICT: exitStatus.badData });
  const { code } = error as NodeJS.ErrnoException;
  const why =
    code === 'EADDRINUSE'
      ? `port ${port} is taken, perhaps by an etcd or another conclave dev. Use that one, or choose a port with --port`
      : `cannot listen on port ${port}: ${oneLine(error)}`;
  return new Failure(exitStatus.unavailable, why, { cause: error });
}

function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
}
