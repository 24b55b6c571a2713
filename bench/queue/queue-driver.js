// Measures the job queue of one peer, and verifies after each run that no job was lost or processed twice.
import { setTimeout as delay } from 'node:timers/promises';
import { Driver } from '../comparison/driver.js';
import { Ledger } from './ledger.js';

/** A worker process that takes longer than this to respond is considered hung. */
const responseTimeoutMs = 30_000;
/** How long the queue may take to finish the jobs that were in flight at the end of a run. */
const settleTimeoutMs = 10_000;
const fillBatchSize = 1_000;
/** Numbers the queues of all peers, because some peers share a server. */
let queues = 0;

/**
 * @typedef {object} Run
 * @property {string} queue identifies the queue; runs with different values use separate queues
 * @property {number} waiting the minimum backlog during the run
 * @property {number} durationMs
 * @property {boolean} [isOnDisk] whether to use a server that keeps its data on disk
 * @property {boolean} [isAtHalfLoad] whether a second process enqueues, at half of the peer's throughput
 *
 * @typedef {import('./tasks.js').Task & import('./worker.js').WarmUp & Run} Task
 */

export class QueueDriver extends Driver {
  #onDisk;
  /** By `Run.queue`. @type {Map<string, Ledger>} */
  #ledgers = new Map();
  /** The throughput that half load refers to. */
  #fullRate;
  #duplicates = 0;

  constructor(command, server, { onDisk, timeoutMs = responseTimeoutMs, ...options } = {}) {
    super(command, server, { timeoutMs, ...options });
    this.#onDisk = onDisk;
  }

  /** Faults that do not invalidate the figures. @returns {string[]} */
  get faults() {
    return this.#duplicates > 0 ? [`${this.#duplicates} jobs were processed twice`] : [];
  }

  /**
   * @param {Task} task
   * @returns {Promise<import('../comparison/driver.js').Figures>}
   * @throws if a job was lost, or if the current Conclave processed a job twice
   */
  measure(task, processes = 1) {
    return task.isAtHalfLoad ? this.#atHalfLoad(task) : this.#atFullLoad(task, processes);
  }

  /**
   * Measures the memory of a new worker process while it runs a task.
   *
   * @param {Task} task
   * @returns {Promise<{ heapUsed: number, rss: number }>}
   */
  async measureMemory(task) {
    await this.#fill(await this.#open(task, 1), task, 1);
    await this.close();
    const ledger = await this.#open(task, 1);
    await this.request(0, { start: task });
    await this.#record(ledger, 1); // The names of the processed jobs would count as heap.
    const memory = await this.request(0, { measureMemory: null });
    await this.#stop(ledger, 1);
    return memory;
  }

  reset() {
    this.#ledgers.clear();
    return super.reset();
  }

  async #atFullLoad(task, processes) {
    const server = await this.#serverFor(task);
    const ledger = await this.#open(task, processes);
    await this.#fill(ledger, task, processes);
    await this.requestAll(processes, { start: task });
    const requestsBefore = await server.requests();
    const serverBefore = server.cpuMs();
    const [results, roundTrips = []] = await Promise.all([
      this.requestAll(processes, { measure: task.durationMs }),
      server.roundTrips?.(task.durationMs),
    ]);
    const serverCpuMs = server.cpuMs() - serverBefore;
    const requests = (await server.requests()) - requestsBefore;
    await this.#stop(ledger, processes);
    await server.verify?.();

    const sum = (value) => results.reduce((all, result) => all + value(result), 0);
    const count = sum((result) => result.count);
    return {
      rate: sum((result) => (1_000 * result.count) / result.elapsedMs),
      cpuMs: sum((result) => result.cpuMs) / count,
      serverCpuMs: serverCpuMs / count,
      requests: requests / count,
      latencies: await this.request(0, { latenciesSince: results[0].from }),
      roundTrips,
    };
  }

  /** Process 0 works and process 1 enqueues. The queue is empty before and after. */
  async #atHalfLoad(task) {
    this.#fullRate ??= (await this.#atFullLoad({ ...task, queue: `${task.queue} at full load` }, 1)).rate;
    const ledger = await this.#open(task, 2);
    const rate = this.#fullRate / 2;
    await this.request(0, { start: { ...task, use: 'consume' } });
    await this.request(1, { start: { ...task, use: 'produce', rate } });
    const { from } = await this.request(1, { measure: task.durationMs });
    await this.request(1, { stop: null });
    const end = performance.now() + settleTimeoutMs;
    await this.#record(ledger, 2);
    for (; ledger.remaining > 0 && performance.now() < end; await this.#record(ledger, 2)) await delay(20);
    if (ledger.remaining > 0)
      throw new Error(`${ledger.remaining} jobs did not start within ${settleTimeoutMs} ms`);
    const latencies = await this.request(0, { latenciesSince: from });
    await this.#stop(ledger, 2);
    return { rate, latencies };
  }

  #serverFor({ isOnDisk }) {
    return isOnDisk ? this.#onDisk() : this.server;
  }

  /** Connects the processes to the task's queue. @returns {Promise<Ledger>} */
  async #open(task, processes) {
    if (!this.#ledgers.has(task.queue)) this.#ledgers.set(task.queue, new Ledger(`jobs_${++queues}`));
    const ledger = this.#ledgers.get(task.queue);
    const { address } = await this.#serverFor(task);
    const open = { ...task, address, name: ledger.name };
    await this.request(0, { open }); // Only one process creates the tables.
    await this.requestAll(processes, { open });
    return ledger;
  }

  async #fill(ledger, { waiting, concurrency, perCall, prefetch = 0, bytes }, processes) {
    // Add headroom for the jobs that each process has claimed but not yet replaced.
    const wanted = waiting + processes * (concurrency + perCall + prefetch);
    for (let left = wanted - ledger.remaining; left > 0; left -= fillBatchSize)
      await this.request(0, { fill: { jobs: Math.min(left, fillBatchSize), bytes } });
    await this.#record(ledger, 1);
  }

  async #record(ledger, processes) {
    const before = ledger.duplicates;
    ledger.add(await this.requestAll(processes, { report: null }));
    this.#duplicates += ledger.duplicates - before;
    if (this.isCurrent && this.#duplicates > 0) throw new Error(this.faults[0]);
  }

  async #stop(ledger, processes) {
    await this.requestAll(processes, { stop: null });
    await this.#record(ledger, processes);
    const count = () => this.request(0, { unfinished: null });
    let unfinished = await count();
    const end = performance.now() + settleTimeoutMs;
    for (; unfinished > ledger.remaining && performance.now() < end; unfinished = await count())
      await delay(50);
    if (unfinished !== ledger.remaining)
      throw new Error(
        `${ledger.enqueued} jobs were enqueued and ${ledger.done} were processed, but ${unfinished} remain`,
      );
  }
}
