// The peers that can run on this machine, and their servers.
import { Missing } from './cache.js';
import { servers } from './servers.js';

/**
 * @typedef {object} Peer
 * @property {string} title
 * @property {keyof typeof servers} [server]
 * @property {() => string[]} [command] the command that starts a worker; its `Side` appends the server
 *   address and any other arguments
 * @property {string} [variantOf] another peer whose worker processes this peer shares
 */

export class Field {
  /** @type {Record<string, import('./server.js').Server>} */
  #servers = {};
  /** @type {Record<string, import('./side.js').Side>} */
  sides = {};
  /** The skipped peers, each with the reason. @type {string[]} */
  missing = [];

  /** @param {import('./main.js').Subject} subject @param {string[]} wanted names of peers */
  static async open({ peers, Side }, wanted) {
    const field = new Field();
    for (const name of wanted) await field.#add(name, peers[name], Side);
    return field;
  }

  get etcd() {
    return this.#servers.etcd;
  }

  /** The server versions. @returns {string[]} such as `etcd 3.4.23` */
  get versions() {
    return Object.entries(this.#servers).map(([name, { version }]) => `${name} ${version}`);
  }

  async #add(name, { title, server, command, variantOf }, Side) {
    if (variantOf !== undefined) {
      if (variantOf in this.sides) this.sides[name] = this.sides[variantOf];
      return;
    }
    try {
      this.#servers[server] ??= await servers[server]();
      this.sides[name] = new Side(command(), this.#servers[server]);
    } catch (error) {
      if (!(error instanceof Missing)) throw error;
      this.missing.push(`${title}: ${error.message}`);
    }
  }

  async close() {
    await Promise.all([...new Set(Object.values(this.sides))].map((side) => side.close()));
    await Promise.all(Object.values(this.#servers).map((server) => server.stop()));
  }
}
