// Relays the Raft traffic between etcd members, so that one member can be cut off without privileges.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

export class PeerNetwork {
  #servers = [];
  /** @type {Set<{ to: number, from?: string, sockets: import('node:net').Socket[] }>} */
  #links = new Set();
  /** @type {{ port: number, id: string } | undefined} */
  #isolated;

  /** Forwards connections from the port that a member advertises to the port on which it listens. */
  async relay(advertisedPort, port) {
    const server = createServer({ noDelay: true }, (inbound) => this.#link(inbound, port));
    this.#servers.push(server);
    await once(server.listen(advertisedPort, '127.0.0.1'), 'listening');
  }

  /** Silently drops all traffic to and from a member. @param {string} id its member id in hexadecimal */
  isolate(port, id) {
    this.#isolated = { port, id };
  }

  close() {
    for (const server of this.#servers) server.close();
    for (const { sockets } of this.#links) for (const socket of sockets) socket.destroy();
  }

  #link(inbound, port) {
    const outbound = connect({ port, host: '127.0.0.1', noDelay: true });
    const link = { to: port, sockets: [inbound, outbound] };
    this.#links.add(link);
    // Each Raft request names its sender in an HTTP header.
    inbound.on(
      'data',
      (bytes) => (link.from ??= /^X-Server-From: (\w+)/m.exec(bytes.toString('latin1'))?.[1]),
    );
    for (const [source, target] of [link.sockets, link.sockets.toReversed()]) {
      source.on('data', (bytes) => this.#isCut(link) || target.write(bytes));
      source.on('error', () => {}); // 'close' follows
      source.on('close', () => {
        if (this.#isCut(link)) return;
        target.destroy();
        this.#links.delete(link);
      });
    }
  }

  #isCut({ to, from }) {
    return this.#isolated !== undefined && (to === this.#isolated.port || from === this.#isolated.id);
  }
}
