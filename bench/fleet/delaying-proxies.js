// TCP proxies on loopback that add a delay to each round trip.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

const host = '127.0.0.1';

export class DelayingProxies {
  #listeners = [];

  /**
   * @param {string} address URLs on loopback, separated by commas
   * @param {number} roundTripMs an integer
   * @returns {Promise<string>} the address, with a new proxy in place of each URL
   */
  async open(address, roundTripMs) {
    const urls = await Promise.all(address.split(',').map((url) => this.#listen(new URL(url), roundTripMs)));
    return urls.join(',');
  }

  /** Stops listening. A connection closes when its client or its server does. */
  close() {
    for (const listener of this.#listeners) listener.close();
  }

  async #listen({ protocol, port }, roundTripMs) {
    const listener = createServer({ noDelay: true }, (client) => {
      const server = connect({ host, port: Number(port), noDelay: true });
      forward(client, server, Math.floor(roundTripMs / 2));
      forward(server, client, Math.ceil(roundTripMs / 2));
    });
    this.#listeners.push(listener);
    await once(listener.listen(0, host), 'listening');
    return `${protocol}//${host}:${listener.address().port}`;
  }
}

/** Timers of equal length fire in order, so the bytes stay in order. */
function forward(from, to, delayMs) {
  from.on('data', (bytes) => (delayMs > 0 ? setTimeout(() => to.write(bytes), delayMs) : to.write(bytes)));
  from.on('error', () => {}); // 'close' follows.
  from.on('close', () => to.destroy());
}
