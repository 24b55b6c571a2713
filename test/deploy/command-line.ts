import { join } from 'node:path';

import { expect } from 'vitest';
import { root } from '../project/program.js';
import { checkSameHashes } from '../support/rig/member-hashes.js';
import { guardMs } from '../support/rig/timeouts.js';
import { eventually } from '../support/eventually.js';
import type { Hosts, Running } from './hosts.js';

/** Runs the Conclave CLI on a host in the members' network. */
export class CommandLine {
  readonly #hosts: Hosts;
  readonly #host: number;
  readonly #login: readonly string[];
  readonly #endpoints: readonly string[];
  readonly #etcdctlLogin: readonly string[];

  /** @param folder the directory in which `certificates.sh` was run */
  constructor(hosts: Hosts, host: number, folder: string, endpoints: readonly string[]) {
    const file = (name: string): string => join(folder, 'certificates', name);
    this.#hosts = hosts;
    this.#host = host;
    this.#endpoints = endpoints;
    this.#etcdctlLogin = [
      `--cacert=${file('ca.crt')}`,
      `--cert=${file('client.crt')}`,
      `--key=${file('client.key')}`,
      '--user=root:secret',
    ];
    this.#login = [
      ...['--endpoints', endpoints.join(',')],
      ...['--ca', file('ca.crt'), '--cert', file('client.crt'), '--key', file('client.key')],
    ];
  }

  /** Resolves with the command's output, or rejects if the command fails. */
  run(command: string, ...args: readonly string[]): Promise<string> {
    const program = [process.execPath, join(root, 'dist/cli/main.js')];
    return this.#hosts.program(this.#host, [...program, command, ...this.#login, ...args]).done();
  }

  /**
   * Waits until `conclave doctor` reports no warnings or problems. The doctor also measures latency and
   * checks for a leader, so a stall of the machine can cause a transient finding. A configuration error
   * persists.
   */
  async expectHealthy(): Promise<void> {
    await eventually(async () => {
      const report = await this.run('doctor');
      expect(report).toMatch(/^ok +members +3\b/m);
      expect(report).toMatch(/^ok +consistency +all 3\b/m);
      expect(report.match(/^(problem|warning).*/gm)).toBeNull();
    }, guardMs);
  }

  /** Throws unless the running members have the same hash at one revision. They are in the order of the endpoints. */
  checkSameHashes(members: readonly Running[]): Promise<void> {
    const quietly = ['sh', '-c', 'exec etcdctl "$@" 2>/dev/null', 'sh', ...this.#etcdctlLogin];
    return checkSameHashes(
      (...args) => this.#hosts.program(this.#host, [...quietly, ...args]).done(),
      this.#endpoints.filter((_, i) => members[i]?.isRunning),
    );
  }

  /** Briefly acquires a lock and returns its fencing token. */
  async token(): Promise<bigint> {
    return BigInt(await this.run('lock', 'm', '--ttl', '60s', '--', 'printenv', 'CONCLAVE_FENCING_TOKEN'));
  }
}
