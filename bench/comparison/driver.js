// One peer in a comparison: a set of worker processes that run the same task concurrently.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';

const exitTimeoutMs = 10_000;

/**
 * @typedef {object} Figures
 * @property {number} [rate] operations per second
 * @property {number} [elapsedMs] the duration of one operation
 * @property {number} [cpuMs] client CPU time per operation
 * @property {number} [serverCpuMs]
 * @property {number} [commits] etcd commits per operation
 * @property {number} [requests] etcd requests per operation
 * @property {number[]} [latencies] one sample per operation, in milliseconds
 * @property {number[]} [roundTrips] samples of the network's round trip, in milliseconds
 */

/**
 * Subclasses implement `measure(task, processes)`, which resolves to `Figures`, or rejects if the run was
 * invalid.
 */
export class Driver {
  #command;
  #timeoutMs;
  /** By index. @type {Map<number, Worker>} */
  #workers = new Map();
  server;
  isCurrent;

  /**
   * @param {string[]} command the command that starts a worker process
   * @param {import('./server.js').Server} server
   * @param {object} [options]
   * @param {boolean} [options.isCurrent] whether this is the current Conclave
   * @param {number} [options.timeoutMs] how long a worker may take to respond; an hour by default
   */
  constructor(command, server, { isCurrent = false, timeoutMs = 3_600_000 } = {}) {
    this.#command = command;
    this.#timeoutMs = timeoutMs;
    this.server = server;
    this.isCurrent = isCurrent;
  }

  /** Sends a request to one worker process, which is started if necessary. @returns its response */
  request(index, message) {
    if (!this.#workers.has(index)) this.#workers.set(index, new Worker(this.#command));
    return this.#workers.get(index).request(message, this.#timeoutMs);
  }

  /**
   * Sends the same request to the given number of worker processes. @returns {Promise<any[]>} their responses
   */
  requestAll(processes, message) {
    return Promise.all(Array.from({ length: processes }, (_, index) => this.request(index, message)));
  }

  /** Sends SIGKILL to one worker process. The next request for its index starts a new process. */
  kill(index) {
    this.#workers.get(index).kill();
    this.#workers.delete(index);
  }

  /** Lets the worker processes exit. The next request starts new ones. */
  async close(timeoutMs = exitTimeoutMs) {
    const workers = [...this.#workers.values()];
    this.#workers.clear();
    await Promise.all(workers.map((worker) => worker.close(timeoutMs)));
  }

  /** Kills the worker processes after a fault, so that the next measurement starts from a known state. */
  reset() {
    return this.close(0);
  }
}

class Worker {
  #process;
  #responses;
  /** Resolves to the exit status or signal. */
  #exited;

  constructor([program, ...args]) {
    this.#process = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#process.stdin.on('error', () => {}); // `request` reports that the process has exited.
    this.#responses = createInterface({ input: this.#process.stdout })[Symbol.asyncIterator]();
    this.#exited = new Promise((resolve) => {
      this.#process.on('exit', (status, signal) => resolve(signal ?? `status ${status}`));
      this.#process.on('error', ({ code }) => resolve(code));
    });
  }

  async request(message, timeoutMs) {
    this.#process.stdin.write(`${JSON.stringify(message)}\n`);
    const { done, value } = await this.#orKill(this.#responses.next(), timeoutMs);
    if (!done) return JSON.parse(value);
    if (this.#process.killed) throw new Error(`a worker did not respond within ${timeoutMs} ms`);
    throw new Error(`a worker exited with ${await this.#exited}`);
  }

  async close(timeoutMs) {
    this.#process.stdin.end();
    await this.#orKill(this.#exited, timeoutMs);
  }

  kill() {
    this.#process.kill('SIGKILL');
  }

  /** Waits for a promise that settles when the process exits, if not before. */
  async #orKill(promise, timeoutMs) {
    const timer = setTimeout(() => this.kill(), timeoutMs);
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
    }
  }
}
