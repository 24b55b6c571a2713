// Measures the rounds of a double barrier, and verifies that no party enters or leaves early.
import { setTimeout as delay } from 'node:timers/promises';
import { median } from '../comparison/statistics.js';

/** etcd counts as idle after this long without a request. It takes up to 100 ms to catch up a new watch. */
const idleMs = 150;

/** @typedef {import('./coordination-driver.js').CoordinationSide} Side */

/**
 * @param {Side} side
 * @param {{ parties: number, times: number }} task `times` is the number of rounds
 * @returns {Promise<import('../comparison/driver.js').Figures>} the figures of one round
 */
export async function timeRounds(side, { parties, times }, processes) {
  const shares = await spread(side, parties, processes);
  const { server } = side;
  await untilIdle(server);
  const requestsBefore = await server.requests();
  const clientBefore = await clientCpuMs(side, processes);
  const serverBefore = server.cpuMs();
  const samples = [];
  while (samples.length < times)
    samples.push(roundMs(await pass(side, { name: side.newName(), parties }, shares)));
  return {
    tookMs: median(samples).value,
    serverCpuMs: (server.cpuMs() - serverBefore) / times,
    cpuMs: ((await clientCpuMs(side, processes)) - clientBefore) / times,
    requests: ((await server.requests()) - requestsBefore) / times,
  };
}

/**
 * Runs a round in which one party, in a process of its own, enters and leaves only when the others can make
 * no further progress. A timed round proves less, because its parties arrive almost simultaneously.
 *
 * @param {Side} side
 * @param {{ parties: number }} task
 */
export async function checkWithLateParty(side, { parties }, processes) {
  const barrier = { name: side.newName(), parties };
  await side.open(processes);
  const shares = await spread(side, parties - 1, processes);
  const passLate = async () => {
    await untilIdle(side.server);
    await side.ask(processes, { enter: barrier });
    await untilIdle(side.server);
    return side.ask(processes, { leave: {} });
  };
  const others = pass(side, barrier, shares);
  const late = passLate();
  await Promise.allSettled([others, late]);
  roundMs([...(await others), await late]);
}

/** Prepares the processes for their parties. @returns {Promise<number[]>} the number of parties in each */
async function spread(side, parties, processes) {
  const shares = Array.from({ length: processes }, (_, index) => Math.floor((parties + index) / processes));
  await Promise.all(shares.map((participants, index) => side.open(index, { participants })));
  return shares;
}

/** @returns {Promise<import('./worker.js').Passage[]>} */
async function pass(side, barrier, shares) {
  const inProcess = (participants, index) => side.ask(index, { pass: { ...barrier, participants } });
  return (await Promise.all(shares.map(inProcess))).flat();
}

/**
 * Returns the time from the first call of `enter` until the last `leave` returned.
 *
 * @param {import('./worker.js').Passage[]} passages
 * @throws if a party passed early
 */
function roundMs(passages) {
  const all = (key) => passages.map((passage) => passage[key]);
  if (Math.min(...all('enteredAt')) < Math.max(...all('enteringAt')))
    throw new Error('a party entered before all parties had arrived');
  if (Math.min(...all('leftAt')) < Math.max(...all('leavingAt')))
    throw new Error('a party left before all parties were ready to leave');
  return Math.max(...all('leftAt')) - Math.min(...all('enteringAt'));
}

async function clientCpuMs(side, processes) {
  return (await side.askAll(processes, { cpuMs: {} })).reduce((sum, each) => sum + each);
}

async function untilIdle(server) {
  let before;
  do {
    before = await server.requests();
    await delay(idleMs);
  } while ((await server.requests()) !== before);
}
