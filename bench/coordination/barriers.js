// Measures the rounds of a double barrier, and verifies that no party enters or leaves early.
import { setTimeout as delay } from 'node:timers/promises';
import { median } from '../comparison/statistics.js';

/** etcd counts as idle after this long without a request. It takes up to 100 ms to catch up a new watch. */
const idleMs = 150;

/** @typedef {import('./coordination-driver.js').CoordinationDriver} Driver */

/**
 * @param {Driver} driver
 * @param {{ parties: number, times: number }} task `times` is the number of rounds
 * @returns {Promise<import('../comparison/driver.js').Figures>} the figures of one round
 */
export async function timeRounds(driver, { parties, times }, processes) {
  const shares = await spread(driver, parties, processes);
  const { server } = driver;
  await untilIdle(server);
  const requestsBefore = await server.requests();
  const clientBefore = await clientCpuMs(driver, processes);
  const serverBefore = server.cpuMs();
  const samples = [];
  while (samples.length < times)
    samples.push(roundMs(await pass(driver, { name: driver.newName(), parties }, shares)));
  return {
    elapsedMs: median(samples).value,
    serverCpuMs: (server.cpuMs() - serverBefore) / times,
    cpuMs: ((await clientCpuMs(driver, processes)) - clientBefore) / times,
    requests: ((await server.requests()) - requestsBefore) / times,
  };
}

/**
 * Runs a round in which one party, in a process of its own, enters and leaves only when the others can make
 * no further progress. A timed round proves less, because its parties arrive almost simultaneously.
 *
 * @param {Driver} driver
 * @param {{ parties: number }} task
 */
export async function checkWithLateParty(driver, { parties }, processes) {
  const barrier = { name: driver.newName(), parties };
  await driver.open(processes);
  const shares = await spread(driver, parties - 1, processes);
  const passLate = async () => {
    await untilIdle(driver.server);
    await driver.request(processes, { enter: barrier });
    await untilIdle(driver.server);
    return driver.request(processes, { leave: {} });
  };
  const others = pass(driver, barrier, shares);
  const late = passLate();
  await Promise.allSettled([others, late]);
  roundMs([...(await others), await late]);
}

/** Prepares the processes for their parties. @returns {Promise<number[]>} the number of parties in each */
async function spread(driver, parties, processes) {
  const shares = Array.from({ length: processes }, (_, index) => Math.floor((parties + index) / processes));
  await Promise.all(shares.map((participants, index) => driver.open(index, { participants })));
  return shares;
}

/** @returns {Promise<import('./worker.js').Passage[]>} */
async function pass(driver, barrier, shares) {
  const inProcess = (participants, index) => driver.request(index, { pass: { ...barrier, participants } });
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

async function clientCpuMs(driver, processes) {
  return (await driver.requestAll(processes, { cpuMs: {} })).reduce((sum, each) => sum + each);
}

async function untilIdle(server) {
  let before;
  do {
    before = await server.requests();
    await delay(idleMs);
  } while ((await server.requests()) !== before);
}
