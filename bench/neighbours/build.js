import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { builds, loadConclave } from '../comparison/builds.js';

export const queueName = 'large';

/** The library and the CLI of one version of Conclave, pointed at one etcd. It owns the clients that it opens. */
export class Build {
  #address;
  #cli;
  #clients = [];
  #library;

  /** @param {string} version a key of `builds` */
  constructor(version, address) {
    this.#address = address;
    this.#cli = join(builds[version].folder, 'dist/cli/main.js');
    this.#library = loadConclave(version);
  }

  async connect() {
    const client = await this.#library.connect(this.#address);
    this.#clients.push(client);
    return client;
  }

  /** Returns the queue on a new client, which has cached nothing. */
  async queue(options) {
    return (await this.connect()).queue(queueName, options);
  }

  /** Runs the CLI. @returns {Promise<string>} its output */
  async run(...args) {
    const running = promisify(execFile)(process.execPath, [this.#cli, ...args, '--endpoints', this.#address]);
    // `status` exits with 1 if it finds a problem, such as a queue without workers.
    return (await running.catch((error) => (error.code === 1 ? error : Promise.reject(error)))).stdout;
  }

  /** Runs `conclave ui` until `work` settles. @param {(url: string) => Promise<unknown>} work */
  async withDashboard(work) {
    const args = [this.#cli, 'ui', '--port', '0', '--json', '--endpoints', this.#address];
    const server = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = once(server, 'exit');
    try {
      const { value } = await createInterface({ input: server.stdout })[Symbol.asyncIterator]().next();
      if (value === undefined) throw new Error('conclave ui exited before it printed its URL');
      return await work(JSON.parse(value).url);
    } finally {
      server.kill();
      await exited;
    }
  }

  async close() {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
  }
}
