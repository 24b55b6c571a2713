// The peers that can run on this machine, and their servers.
import { servers as singleServers } from './servers.js';

/**
 * @typedef {object} Peer
 * @property {string} title
 * @property {string} [version] the version of a library other than Conclave
 * @property {keyof typeof singleServers} [server]
 * @property {() => string[]} [command] the command that starts a worker; its `Driver` appends any further
 *   arguments
 * @property {boolean} [isCurrent] whether this is the current Conclave, whose faults fail the run
 * @property {string} [variantOf] another peer whose worker processes this peer shares
 */

export class Testbed {
  /** The servers that keep their data in memory. @type {Record<string, import('./server.js').Server>} */
  #servers = {};
  /** @type {Record<string, import('./server.js').Server>} */
  #serversOnDisk = {};
  /** @type {Record<string, import('./driver.js').Driver>} */
  drivers = {};
  /** Why each of the other peers cannot run, by peer name. @type {Record<string, string>} */
  missing = {};

  /** @param {import('./main.js').Suite} suite @param {string[]} wanted names of peers */
  static async open({ peers, Driver, servers = singleServers }, wanted) {
    const testbed = new Testbed();
    const baseOf = (name) => peers[name].variantOf ?? name;
    for (const library of new Set(wanted.map(baseOf))) {
      const names = wanted.filter((name) => baseOf(name) === library);
      try {
        const driver = await testbed.#driverOf(peers[library], Driver, servers);
        for (const name of names) testbed.drivers[name] = driver;
      } catch (error) {
        for (const name of names) testbed.missing[name] = error.message;
      }
    }
    return testbed;
  }

  get etcd() {
    return this.#servers.etcd;
  }

  /** The server versions. @returns {string[]} such as `etcd 3.4.23` */
  get versions() {
    return Object.entries(this.#servers).map(([name, { version }]) => `${name} ${version}`);
  }

  async #driverOf({ server, command, isCurrent }, Driver, servers) {
    this.#servers[server] ??= await servers[server]();
    const onDisk = async () => (this.#serversOnDisk[server] ??= await servers[server]({ isOnDisk: true }));
    return new Driver(command(), this.#servers[server], { isCurrent, onDisk });
  }

  async close() {
    await Promise.all([...new Set(Object.values(this.drivers))].map((driver) => driver.close()));
    const running = [this.#servers, this.#serversOnDisk].flatMap(Object.values);
    await Promise.all(running.map((server) => server.stop()));
  }
}
