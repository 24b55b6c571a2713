// Usage: node worker.js VERSION ENDPOINTS
//
// A worker process of the failover benchmark. It opens one client per member, and each client repeats every
// kind of operation. It prints a line once all are running. When stdin closes, it prints its `Operation`s as
// one line of JSON and exits.
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { loadConclave } from '../comparison/builds.js';
import { now } from '../coordination/clock.js';

/** @typedef {{ kind: string, startedAt: number, endedAt?: number, error?: string }} Operation */

const pauseMs = 50;
const [version, address] = process.argv.slice(2);
const endpoints = address.split(',');
const { connect } = loadConclave(version);

/** The clients compete for the lock and the election, so the fault finds holders as well as waiters. */
const kinds = {
  lock: async (client) => (await client.mutex('shared').acquire()).release(),
  election: async (client) => (await client.election('shared').campaign('leader')).resign(),
  async queue(client, index) {
    const queue = client.queue(`own-${index}`);
    await queue.enqueue('job');
    await (await queue.receive()).ack();
  },
};

/** A client chooses its member at random. */
async function connectTo(endpoint) {
  for (;;) {
    const client = await connect({ endpoints, namespace: version });
    if (client.store.endpoint === endpoint) return client;
    await client.close();
  }
}

/** @type {Operation[]} */
const operations = [];

async function repeat(kind, work) {
  for (;;) {
    const operation = { kind, startedAt: now() };
    operations.push(operation);
    await work().catch((error) => (operation.error = String(error)));
    operation.endedAt = now();
    await delay(pauseMs * Math.random());
  }
}

for (const [index, endpoint] of endpoints.entries()) {
  const client = await connectTo(endpoint);
  for (const [kind, work] of Object.entries(kinds)) void repeat(kind, () => work(client, index));
}
console.log('running');
await once(process.stdin.resume(), 'end');
process.stdout.write(`${JSON.stringify(operations)}\n`, () => process.exit());
