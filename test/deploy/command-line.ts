import { join } from 'node:path';

import { expect } from 'vitest';
import { root } from '../project/program.js';
import { guardMs } from '../support/rig/patience.js';
import { eventually } from '../support/eventually.js';
import type { Hosts } from './hosts.js';

/** The command line of Conclave, on a host beside the members. */
export class CommandLine {
  readonly #hosts: Hosts;
  readonly #host: number;
  readonly #login: readonly string[];

  /** @param folder where `certificates.sh` has run */
  constructor(hosts: Hosts, host: number, folder: string, endpoints: readonly string[]) {
    const file = (name: string): string => join(folder, 'certificates', name);
    this.#hosts = hosts;
    this.#host = host;
    this.#login = [
      ...['--endpoints', endpoints.join(',')],
      ...['--ca', file('ca.crt'), '--cert', file('client.crt'), '--key', file('client.key')],
    ];
  }

  /** Resolves with what it prints; rejects if it fails. */
  run(command: string, ...args: readonly string[]): Promise<string> {
    const program = [process.execPath, join(root, 'dist/cli/main.js')];
    return this.#hosts.program(this.#host, [...program, command, ...this.#login, ...args]).done();
  }

  /**
   * Waits until the doctor reports no warning and no problem. It also measures delays and looks for a leader, which a
   * stall of the machine upsets for a moment; a fault of the configuration stays.
   */
  async expectHealthy(): Promise<void> {
    await eventually(async () => {
      const report = await this.run('doctor');
      expect(report).toMatch(/^ok +members +3\b/m);
      expect(report.match(/^(problem|warning).*/gm)).toBeNull();
    }, guardMs);
  }

  /** The fencing token of a lock that is taken for a moment. */
  async token(): Promise<bigint> {
    return BigInt(await this.run('lock', 'm', '--ttl', '60s', '--', 'printenv', 'CONCLAVE_FENCING_TOKEN'));
  }
}
