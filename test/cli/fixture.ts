import { afterAll, beforeAll, beforeEach } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { ConclaveProgram, type ExitResult } from './conclave-program.js';

/** Runs the CLI against an etcd cluster that the tests of one file share. */
export class CommandLine {
  cluster!: Cluster;
  /** A library client that stays connected. */
  other!: Conclave;
  /** A name that is unique to each test, so that leftovers from one test cannot make another pass. */
  name = '';

  start(...args: readonly string[]): ConclaveProgram {
    return new ConclaveProgram(withLongTtl(args), { CONCLAVE_ENDPOINTS: this.cluster.endpoints.join(',') });
  }

  /** Runs the CLI to completion with an empty stdin. */
  run(...args: readonly string[]): Promise<ExitResult> {
    return this.start(...args).feed().ended;
  }

  /** Returns the keys that start with `prefix`. */
  async keys(prefix: string): Promise<string[]> {
    const output = await this.cluster.etcdctl('get', '--prefix', '--keys-only', prefix);
    return output.split('\n').filter(Boolean);
  }

  /** Revokes the lease of the session that created `ticket`. */
  async revokeLeaseOf(ticket: string): Promise<void> {
    await this.cluster.etcdctl('lease', 'revoke', /([0-9a-f]+)-\d+$/.exec(ticket)![1]!);
  }
}

/** Gives a command that opens a session a TTL that outlasts any stall of the machine, unless the test chose one. */
function withLongTtl(args: readonly string[]): readonly string[] {
  const hasSession = /^(lock|rwlock|semaphore|elect|queue work) /.test(args.join(' '));
  if (!hasSession || args.some((arg) => ['--ttl', '--observe', '--resize'].includes(arg))) return args;
  return args.toSpliced(args.includes('--') ? args.indexOf('--') : args.length, 0, '--ttl', '60s');
}

/** Sets up the fixture. Call it once per file. */
export function commandLine(): CommandLine {
  const cli = new CommandLine();
  let tests = 0;
  beforeAll(async () => {
    cli.cluster = await Cluster.start();
    cli.other = await connect({ endpoints: cli.cluster.endpoints, holder: 'other', sessionTtlMs: 60_000 });
  });
  beforeEach(() => {
    cli.name = `test-${++tests}`;
  });
  afterAll(async () => {
    await cli.other.close();
    await cli.cluster.dispose();
  });
  return cli;
}

/** A command that prints `ready` when it starts and exits with 7 after reading a line from stdin. */
export const waitingCommand: readonly string[] = [
  '--',
  'sh',
  '-c',
  'echo ready $CONCLAVE_KEY $CONCLAVE_FENCING_TOKEN; read line; exit 7',
];

export function jsonLines(text: string): unknown[] {
  const lines = text.split('\n').filter((line) => line !== '');
  return lines.map((line) => JSON.parse(line) as unknown);
}
