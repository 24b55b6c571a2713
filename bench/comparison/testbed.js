// The peers that can run on this machine, and their servers.
import { servers as singleServers } from './servers.js';

/**
 * @typedef {object} Peer
 * @property {string} title
 * @property {keyof typeof singleServers} [server]
 * @property {() => string[]} [command] the command that starts a worker; its `Side` appends any further
 *   arguments
 * @property {boolean} [isCurrent] whether this is the current Conclave, whose faults fail the run
 * @property {string} [variantOf] another peer whose worker processes this peer shares
 */

export class Field {
  /** The servers that keep their data in memory. @type {Record<string, import('./server.js').Server>} */
  #servers = {};
  /** @type {Record<string, import('./server.js').Server>} */
  #serversOnDisk = {};
  /** @type {Record<string, import('./driver.js').Side>} */
  sides = {};
  /** Why each of the other peers cannot run, by peer name. @type {Record<string, string>} */
  missing = {};

  /** @param {import('./main.js').Subject} subject @param {string[]} wanted names of peers */
  static async open({ peers, Side, servers = singleServers }, wanted) {
    const field = new Field();
    const libraryOf = (name) => peers[name].variantOf ?? name;
    for (const library of new Set(wanted.map(libraryOf))) {
      const names = wanted.filter((name) => libraryOf(name) === library);
      try {
        const side = await field.#sideOf(peers[library], Side, servers);
        for (const name of names) field.sides[name] = side;
      } catch (error) {
        for (const name of names) field.missing[name] = error.message;
      }
    }
    return field;
  }

  get etcd() {
    return this.#servers.etcd;
  }

  /** The server versions. @returns {string[]} such as `etcd 3.4.23` */
  get versions() {
    return Object.entries(this.#servers).map(([name, { version }]) => `${name} ${version}`);
  }

  async #sideOf({ server, command, isCurrent }, Side, servers) {
    this.#servers[server] ??= await servers[server]();
    const onDisk = async () => (this.#serversOnDisk[server] ??= await servers[server]({ isOnDisk: true }));
    return new Side(command(), this.#servers[server], { isCurrent, onDisk });
  }

  async close() {
    await Promise.all([...new Set(Object.values(this.sides))].map((side) => side.close()));
    const running = [this.#servers, this.#serversOnDisk].flatMap(Object.values);
    await Promise.all(running.map((server) => server.stop()));
  }
}
