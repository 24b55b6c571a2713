// Usage: node worker.js PEER ADDRESS
//
// A worker process of the election and barrier benchmark. PEER is an adapter in this folder, and ADDRESS is
// its server. bench/peers/go/coordination accepts the same commands. All times are from `clock.js`.
import { serve } from '../comparison/serve.js';
import { now } from './clock.js';

const [peer, address] = process.argv.slice(2);
const adapter = await import(`./${peer}.js`);
let client;
let leadership;
/** The party between the commands `enter` and `leave`. */
let inside;

/**
 * When a party called `enter` and `leave`, and when each call returned.
 *
 * @typedef {{ enteringAt: number, enteredAt: number, leavingAt: number, leftAt: number }} Passage
 */

async function enter({ name, parties }) {
  const enteringAt = now();
  const entry = await client.enter(name, parties);
  return { entry, enteringAt, enteredAt: now() };
}

/** @returns {Promise<Passage>} */
async function leave({ entry, ...times }) {
  const leavingAt = now();
  await entry.leave();
  return { ...times, leavingAt, leftAt: now() };
}

await serve({
  /** Connects and opens the session. The Go worker opens one session for each of `participants`. */
  async open({ ttlMs }) {
    client ??= await adapter.open(address, ttlMs);
  },
  /** @returns {Promise<number>} when this process became the leader */
  async campaign({ name }) {
    leadership = await client.campaign(name);
    return now();
  },
  /** @returns {Promise<number>} when this process stopped acting as the leader */
  async resign() {
    const resigningAt = now();
    await leadership.resign();
    return resigningAt;
  },
  /** Runs concurrent parties, which leave as soon as they have entered. @returns {Promise<Passage[]>} */
  pass: ({ participants, ...barrier }) =>
    Promise.all(Array.from({ length: participants }, () => enter(barrier).then(leave))),
  /** Runs one party, which stays inside until `leave`. */
  async enter(barrier) {
    inside = await enter(barrier);
  },
  leave: () => leave(inside),
  cpuMs() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000;
  },
});
await client?.close();
process.exit();
