// A cluster of three etcd members with default timeouts, and the faults that one of them can suffer.
import { setTimeout as delay } from 'node:timers/promises';
import { find } from '../comparison/cache.js';
import { reservePorts } from '../../examples/demo/ports.js';
import { Server } from '../comparison/server.js';
import { now } from '../coordination/clock.js';
import { PeerNetwork } from './peer-network.js';

const timeoutMs = 30_000;
const writeEveryMs = 20;

/** @typedef {{ server: Server, peerPort: number, id?: string }} Member */

export class Cluster {
  /** @type {Member[]} */
  members = [];
  network = new PeerNetwork();

  /** Resolves when the cluster accepts writes. */
  static async start() {
    const cluster = new Cluster();
    try {
      await cluster.#startMembers();
      await cluster.firstWrite(cluster.members);
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  /** The endpoints, separated by commas. */
  get address() {
    return this.members.map(({ server }) => server.address).join(',');
  }

  /** @param {'leader' | 'follower'} role @returns {Promise<Member>} */
  async memberIn(role) {
    for (const member of this.members) {
      const { header, leader } = await post(member, 'maintenance/status', {});
      if ((leader === header.member_id) === (role === 'leader'))
        return Object.assign(member, { id: BigInt(header.member_id).toString(16) });
    }
    throw new Error(`the cluster has no ${role}`);
  }

  /**
   * Returns the time at which one of the members first completes a write. The writes do not wait for each
   * other, because etcd loses those that it forwards to a dead leader.
   *
   * @param {Member[]} members
   */
  async firstWrite(members) {
    const done = new AbortController();
    let writtenAt;
    for (let i = 0, endAt = now() + timeoutMs; writtenAt === undefined && now() < endAt; i++) {
      post(members[i % members.length], 'kv/put', { key: btoa('bench') }, done.signal).then(
        () => (writtenAt ??= now()),
        () => {},
      );
      await delay(writeEveryMs);
    }
    done.abort();
    if (writtenAt === undefined) throw new Error(`etcd accepted no write within ${timeoutMs} ms`);
    return writtenAt;
  }

  async stop() {
    await Promise.all(this.members.map(({ server }) => server.stop()));
    this.network.close();
  }

  async #startMembers() {
    const free = await reservePorts(9);
    const ports = [0, 1, 2].map((index) => free.slice(3 * index, 3 * index + 3));
    const url = (port) => `http://127.0.0.1:${port}`;
    const peers = ports.map(([, , advertisedPort], index) => `m${index}=${url(advertisedPort)}`);
    for (const [index, [clientPort, peerPort, advertisedPort]] of ports.entries()) {
      await this.network.relay(advertisedPort, peerPort);
      const flags = (folder) => [
        `--name=m${index}`,
        `--data-dir=${folder}/etcd`,
        `--listen-client-urls=${url(clientPort)}`,
        `--advertise-client-urls=${url(clientPort)}`,
        `--listen-peer-urls=${url(peerPort)}`,
        `--initial-advertise-peer-urls=${url(advertisedPort)}`,
        `--initial-cluster=${peers.join(',')}`,
      ];
      const server = await Server.start(find('etcd'), { scheme: 'http', ports: [clientPort], flags });
      this.members.push({ server, peerPort });
    }
  }
}

/** Sends a request through etcd's JSON gateway, which is independent of the clients under test. */
async function post({ server }, path, body, signal = AbortSignal.timeout(timeoutMs)) {
  const response = await fetch(`${server.address}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    signal,
  });
  if (!response.ok) throw new Error(`${path} failed with status ${response.status}`);
  return response.json();
}
