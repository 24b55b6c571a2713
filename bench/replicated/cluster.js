// Servers that replicate to each other, with their data on disk and a round trip of 1 ms on every link.
import { statfsSync } from 'node:fs';
import { MissingDependencyError } from '../comparison/cache.js';
import { diskFolder, waitUntil } from '../comparison/server.js';
import { Network } from './network.js';

/** The `statfs` types of tmpfs and ramfs. */
const inMemory = [0x01021994, 0x858458f6];

/** @typedef {import('./network.js').Link} Link */
/** @typedef {import('../comparison/server.js').Server} Server */

/**
 * @typedef {object} Setup
 * @property {number} links the number of ports on which the servers listen
 * @property {(links: Link[], members: Server[]) => Promise<void>} start adds each server that it starts to
 *   `members`
 * @property {(links: Link[]) => Promise<string | false> | string | false} address returns the address for
 *   clients, or false unless replication is in force
 */

/** Provides the same measurements as a `Server`, for all members together. */
export class Cluster {
  #setup;
  #network;
  /** @type {Server[]} */
  #members = [];
  address;

  /** @param {Setup} setup */
  static async start(setup) {
    if (process.platform !== 'linux') throw new MissingDependencyError('needs Linux');
    if (inMemory.includes(statfsSync(diskFolder).type))
      throw new MissingDependencyError(`needs ${diskFolder} on a disk, but it is in memory`);
    const cluster = new Cluster();
    cluster.#setup = setup;
    cluster.#network = await Network.start(setup.links);
    const { links } = cluster.#network;
    try {
      await setup.start(links, cluster.#members);
      await waitUntil(30_000, async () => (cluster.address = await setup.address(links)));
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  get version() {
    return this.#members[0].version;
  }

  /** Excludes the proxy. */
  cpuMs() {
    return sum(this.#members.map((member) => member.cpuMs()));
  }

  async requests() {
    return sum(await Promise.all(this.#members.map((member) => member.requests())));
  }

  roundTrips(durationMs) {
    return this.#network.roundTrips(durationMs);
  }

  /** @throws if replication has stopped, or the servers have changed roles */
  async verify() {
    if ((await this.#setup.address(this.#network.links)) !== this.address)
      throw new Error('replication stopped, or the servers changed roles');
  }

  async stop() {
    await Promise.all([...this.#members, this.#network].map((each) => each.stop()));
  }
}

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);
