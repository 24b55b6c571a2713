import { join } from 'node:path';
import { Driver } from '../comparison/driver.js';
import { servers } from '../comparison/servers.js';
import { formatMedian, formatNumber, median } from '../comparison/statistics.js';
import { Build } from './build.js';

const bystander = join(import.meta.dirname, 'bystander.js');
/** A single request is short, so it can be repeated more often than an operation. */
const roundsPerRequest = 7;

/** One etcd, the versions that operate on it, and another process whose lock they delay. */
export class Rig {
  #bystander;
  #etcd;
  size;
  /** The current version, which prepares the backlog. */
  current;
  /** The versions to measure, by their name in `--peers`. @type {Record<string, Build>} */
  builds;
  /** The delay during one plain count of the backlog. */
  unitMs;
  /** @type {{ backlog: string, title: string, atMost?: number, version: string, delayMs: import('../comparison/statistics.js').Median }[]} */
  delays = [];
  /** The delay during single requests, by title. @type {Record<string, import('../comparison/statistics.js').Median>} */
  stalls = {};

  /** Starts etcd, and stops it when `work` settles. @param {(rig: Rig) => Promise<void>} work */
  static async run(work, versions, size) {
    const rig = new Rig();
    const etcd = await servers.etcd();
    rig.#etcd = etcd;
    rig.#bystander = new Driver([process.execPath, bystander, etcd.address], etcd);
    rig.size = size;
    try {
      rig.current = new Build('conclave', etcd.address);
      rig.builds = Object.fromEntries(versions.map((version) => [version, new Build(version, etcd.address)]));
      await work(rig);
    } finally {
      await Promise.all(
        [rig.current, ...Object.values(rig.builds ?? {}), rig.#bystander].map((each) => each?.close()),
      );
      await etcd.stop();
    }
    return rig;
  }

  get etcdVersion() {
    return this.#etcd.version;
  }

  /** @param {string} backlog its title @param {import('./operations.js').Operation[]} operations */
  async measure(backlog, operations) {
    for (const { title, atMost, run } of operations) {
      for (const [version, build] of Object.entries(this.builds)) {
        const measure = async (work, rounds = this.size.rounds) => {
          const delayMs = await this.#delayDuring(`${backlog}: ${title} (${version})`, work, rounds);
          this.delays.push({ backlog, title, atMost, version, delayMs });
        };
        await run(build, { measure, size: this.size });
      }
    }
  }

  /** @param {(store: import('conclave').Store) => Promise<unknown>} count */
  async measureUnit(count) {
    this.unitMs = (await this.#stallOf('One plain count', count)).value;
  }

  /** @param {(store: import('conclave').Store) => Promise<unknown>} request visits a key for each job */
  async measureStall(title, request) {
    this.stalls[title] = await this.#stallOf(title, request);
  }

  async #stallOf(title, request) {
    const { store } = await this.current.connect();
    return this.#delayDuring(title, () => request(store), roundsPerRequest);
  }

  /** Returns the longest time that the lock took during a round of `work`. */
  async #delayDuring(title, work, rounds) {
    const delays = [];
    const durations = [];
    for (let round = 0; round < rounds; round++) {
      await this.#bystander.request(0, { start: null });
      const startedAt = performance.now();
      await work(round);
      durations.push(performance.now() - startedAt);
      delays.push(await this.#bystander.request(0, { stop: null }));
    }
    const figures = `${formatMedian(median(delays))} ms, and took ${formatNumber(median(durations).value)} ms`;
    console.log(`[${Math.round(process.uptime())} s] ${title}: delayed the lock by ${figures}`);
    return median(delays);
  }
}
