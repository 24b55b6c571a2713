// Loopback links with a round trip of 1 ms, through the proxy in bench/peers/go/delay.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { getPriority, setPriority } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { reservePorts } from '../../examples/demo/ports.js';
import { buildGoPeer } from '../comparison/cache.js';
import { Server } from '../comparison/server.js';
import { median } from '../comparison/statistics.js';

const host = '127.0.0.1';
const roundTripMs = 1;
const probeIntervalMs = 5;
/** The delay in each direction. All networks share it, so that they are equal. @type {Promise<number>} */
let calibrated;

/**
 * A server listens on `port`. Clients and other servers connect only to `delayed`, where the proxy listens.
 *
 * @typedef {{ port: number, delayed: number }} Link
 */

export class Network {
  #proxy;
  #echo = createServer({ noDelay: true }, (socket) => socket.on('error', () => {}).pipe(socket)).unref();
  #echoLink;
  /** @type {Link[]} */
  links = [];

  static async start(links) {
    return Network.#start(links, await (calibrated ??= Network.#calibrate()));
  }

  /** Subtracts the time that processes need to wake up and forward, which depends on the machine. */
  static async #calibrate() {
    let oneWayMs = roundTripMs / 2;
    for (let step = 0; step < 2; step++) {
      const network = await Network.#start(0, oneWayMs);
      const measuredMs = median(await network.roundTrips(1_000)).value;
      await network.stop();
      oneWayMs = Math.max(0, oneWayMs - (measuredMs - roundTripMs) / 2);
    }
    return oneWayMs;
  }

  static async #start(count, oneWayMs) {
    const program = buildGoPeer('delay');
    const network = new Network();
    const { links } = network;
    while (links.length <= count) {
      const [port, delayed] = await reservePorts(2);
      links.push({ port, delayed });
    }
    const flags = [`${oneWayMs.toFixed(3)}ms`, ...links.map(({ port, delayed }) => `${delayed}:${port}`)];
    network.#echoLink = links.pop(); // The proxy listens on this link last.
    const { port, delayed } = network.#echoLink;
    await once(network.#echo.listen(port, host), 'listening');
    network.#proxy = await Server.start(program, { scheme: 'tcp', ports: [delayed], flags: () => flags });
    return network;
  }

  /** Samples the round trip to an echo server behind the proxy. @returns {Promise<number[]>} milliseconds */
  async roundTrips(durationMs) {
    const socket = connect({ host, port: this.#echoLink.delayed, noDelay: true });
    await once(socket, 'connect');
    const priority = getPriority();
    trySetPriority(-20); // Otherwise the samples would mostly show how long this process waits for a core.
    const samples = [];
    const end = performance.now() + durationMs;
    do {
      await delay(probeIntervalMs);
      const sentAt = performance.now();
      socket.write('.');
      await once(socket, 'data');
      samples.push(performance.now() - sentAt);
    } while (performance.now() < end);
    trySetPriority(priority);
    socket.destroy();
    return samples;
  }

  async stop() {
    await this.#proxy.stop();
    this.#echo.close();
  }
}

function trySetPriority(priority) {
  try {
    setPriority(priority);
  } catch {
    // It needs a privilege.
  }
}
