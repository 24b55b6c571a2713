// One peer in a comparison: a set of worker processes that run the same task concurrently.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

/**
 * @typedef {object} Figures
 * @property {number} rate operations per second
 * @property {number} cpuMs client CPU time per operation
 * @property {number} [serverCpuMs]
 * @property {number} [commits] etcd commits per operation
 * @property {number} [requests] etcd requests per operation
 */

/**
 * Subclasses implement `measure(task, processes)`, which resolves to `Figures`, or rejects if the run was
 * invalid.
 */
export class Side {
  #command;
  #workers = [];
  server;

  /**
   * @param {string[]} command the command that starts a worker process
   * @param {import('./server.js').Server} server
   */
  constructor(command, server) {
    this.#command = command;
    this.server = server;
  }

  /**
   * Sends the same request to the given number of worker processes. @returns {Promise<any[]>} their responses
   */
  askAll(processes, order) {
    while (this.#workers.length < processes) this.#workers.push(new Worker(this.#command));
    return Promise.all(this.#workers.slice(0, processes).map((worker) => worker.ask(order)));
  }

  async close() {
    await Promise.all(this.#workers.map((worker) => worker.close()));
  }
}

class Worker {
  #process;
  #answers;
  #ended;

  constructor([program, ...args]) {
    this.#process = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#answers = createInterface({ input: this.#process.stdout })[Symbol.asyncIterator]();
    this.#ended = once(this.#process, 'exit');
  }

  async ask(order) {
    this.#process.stdin.write(`${JSON.stringify(order)}\n`);
    const { done, value } = await this.#answers.next();
    if (done) throw new Error(`${this.#process.spawnargs.join(' ')} exited without responding`);
    return JSON.parse(value);
  }

  async close() {
    this.#process.stdin.end();
    await this.#ended;
  }
}
