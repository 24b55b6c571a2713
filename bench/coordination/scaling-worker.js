// Usage: node scaling-worker.js ADDRESS
//
// A worker process that runs many candidates or parties on one Conclave client. Each command runs a workload,
// and responds with its CPU time and its longest event loop block. The process exits if a workload fails.
import { setImmediate as yieldToEventLoop, setTimeout as delay } from 'node:timers/promises';
import { connect, prefix } from 'conclave';
import { watchForBlocks } from '../comparison/event-loop-blocks.js';
import { serve } from '../comparison/serve.js';

const pollMs = 20;
const conclave = await connect({ endpoints: [process.argv[2]], dialTimeoutMs: 20_000, sessionTtlMs: 60_000 });
let names = 0;
const newName = () => `scaling-${process.pid}-${++names}`;

/**
 * Lets all candidates join while the first one leads, and then lets each lead and resign in turn.
 *
 * @param {number} [latePriority] the priority of one more candidate, which joins after the others
 */
async function succession(candidates, latePriority) {
  const election = conclave.election(newName());
  let leader = await election.campaign('first');
  const order = [];
  const resign = () => {
    const leadership = leader;
    leader = undefined;
    return leadership.resign();
  };
  const serveTerm = async (value, options) => {
    const leadership = await election.campaign(value, options);
    if (leader) throw new Error('an election had two leaders');
    leader = leadership;
    order.push(value);
    await yieldToEventLoop();
    await resign();
  };

  const terms = Array.from({ length: candidates - 1 }, () => serveTerm('ordinary'));
  await untilJoined(leader, candidates);
  if (latePriority) {
    terms.push(serveTerm('preferred', { priority: latePriority }));
    await untilJoined(leader, candidates + 1);
  }
  await Promise.all([resign(), ...terms]);
  if (latePriority && order[0] !== 'preferred')
    throw new Error(`${order.indexOf('preferred')} candidates led before the one with a higher priority`);
}

/** Counts the keys beside the leader's key, because listing the candidates would add to the bytes sent. */
async function untilJoined({ key }, candidates) {
  const tickets = prefix(key.slice(0, key.lastIndexOf('/') + 1));
  while ((await conclave.store.get(tickets, { countOnly: true })).count < candidates) await delay(pollMs);
}

async function round(parties) {
  const barrier = conclave.doubleBarrier(newName(), { parties });
  await Promise.all(Array.from({ length: parties }, async () => (await barrier.enter()).leave()));
}

async function measure(workload) {
  const blocks = watchForBlocks();
  const cpuBefore = process.cpuUsage();
  await workload();
  const { user, system } = process.cpuUsage(cpuBefore);
  await delay(pollMs); // A block is recorded only at the next tick.
  return { cpuMs: (user + system) / 1_000, blockMs: blocks.stop() };
}

await (await conclave.mutex('free').acquire()).release(); // Creates the session before any measurement.
await serve({
  candidates: (count) => measure(() => succession(count)),
  priority: (count) => measure(() => succession(count, 1)),
  parties: (count) => measure(() => round(count)),
});
await conclave.close();
process.exit();
