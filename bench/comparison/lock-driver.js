// Measures the locks of one peer. In some scenarios, the workers increment a counter in a file while holding
// the lock. If mutual exclusion is violated, the final count is too low.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Driver } from './driver.js';

export class LockDriver extends Driver {
  #counter;

  constructor(command, server, options) {
    const counter = join(server.folder, 'counter');
    super([...command, server.address, counter, JSON.stringify(server.login ?? {})], server, options);
    this.#counter = counter;
  }

  /**
   * @param {import('../peers/worker.js').Task} task
   * @returns {Promise<import('./driver.js').Figures>}
   * @throws if mutual exclusion was violated
   */
  async measure(task, processes = 1) {
    writeFileSync(this.#counter, new Uint8Array(8));
    const commitsBefore = await this.server.commits();
    const requestsBefore = await this.server.requests();
    const serverBefore = this.server.cpuMs();
    const results = await this.requestAll(processes, task);
    const serverCpuMs = this.server.cpuMs() - serverBefore;
    const commits = (await this.server.commits()) - commitsBefore;
    const requests = (await this.server.requests()) - requestsBefore;

    const sum = (key) => results.reduce((all, result) => all + result[key], 0);
    const count = sum('count');
    this.#expectAllUpdates(sum('updates'));
    return {
      rate: (1_000 * count) / Math.max(...results.map(({ elapsedMs }) => elapsedMs)),
      cpuMs: sum('cpuMs') / count,
      serverCpuMs: serverCpuMs / count,
      commits: commits / count,
      requests: requests / count,
      latencies: results.flatMap(({ latencies }) => latencies),
    };
  }

  #expectAllUpdates(made) {
    const kept = Number(readFileSync(this.#counter).readBigUInt64LE());
    if (kept !== made)
      throw new Error(`mutual exclusion was violated: ${made - kept} of ${made} updates were lost`);
  }
}
