// Measures the job queue of one peer. It tracks every job, to detect jobs that were lost or processed twice.
import { setTimeout as delay } from 'node:timers/promises';
import { Side } from '../comparison/side.js';

/** A worker that has stopped may still be acknowledging its last jobs. */
const settleLimitMs = 10_000;

export class QueueSide extends Side {
  #peer;
  #put = 0;
  /** The names of the processed jobs. */
  #done = new Set();
  #doneTwice = 0;

  constructor(command, server) {
    super([...command, server.address], server);
    this.#peer = command.at(-1);
  }

  /**
   * @param {import('./worker.js').Task & { waiting: number, forMs: number }} task `waiting` is the minimum
   *   backlog during the run
   * @returns {Promise<import('../comparison/side.js').Figures>}
   * @throws if a job was lost, or if Conclave processed a job twice
   */
  async measure({ waiting, forMs, ...task }, processes = 1) {
    // Add headroom for the jobs that each process has claimed but not yet replaced.
    const jobs = waiting + processes * (task.atATime + task.perCall);
    await this.askAll(1, { fill: Math.max(0, jobs - this.#left) });
    await this.askAll(processes, { start: task });
    const requestsBefore = await this.server.requests();
    const serverBefore = this.server.cpuMs();
    const results = await this.askAll(processes, { measure: forMs });
    const serverCpuMs = this.server.cpuMs() - serverBefore;
    const requests = (await this.server.requests()) - requestsBefore;
    await this.#expectEachOnce(await this.askAll(processes, { stop: null }));

    const sum = (value) => results.reduce((all, result) => all + value(result), 0);
    const count = sum((result) => result.count);
    return {
      rate: sum((result) => (1_000 * result.count) / result.tookMs),
      cpuMs: sum((result) => result.cpuMs) / count,
      serverCpuMs: serverCpuMs / count,
      requests: requests / count,
    };
  }

  /** Notes about this peer for the performance page. @returns {string[]} */
  get faults() {
    return this.#doneTwice > 0 ? [`${this.#peer} processed ${this.#doneTwice} jobs twice.`] : [];
  }

  get #left() {
    return this.#put - this.#done.size;
  }

  async #expectEachOnce(news) {
    for (const { put, done } of news) {
      this.#put += put;
      for (const job of done) {
        if (this.#done.has(job)) this.#doneTwice++;
        this.#done.add(job);
      }
    }
    if (this.#doneTwice > 0 && this.#peer === 'conclave')
      throw new Error(`conclave: ${this.#doneTwice} jobs were processed twice`);
    const count = async () => (await this.askAll(1, { unfinished: null }))[0];
    let unfinished = await count();
    const end = performance.now() + settleLimitMs;
    for (; unfinished > this.#left && performance.now() < end; unfinished = await count()) await delay(50);
    if (unfinished !== this.#left)
      throw new Error(
        `${this.#peer}: ${this.#put} jobs were enqueued and ${this.#done.size} were processed, but ${unfinished} remain`,
      );
  }
}
