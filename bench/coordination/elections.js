// Measures the time to a new leader, and verifies that no leader starts before its predecessor has stopped.
import { setTimeout as delay } from 'node:timers/promises';
import { median } from '../comparison/statistics.js';
import { now } from './clock.js';

/**
 * How long a leader stays before it resigns or crashes. etcd takes up to 100 ms to catch up a new watch,
 * which a candidate that has waited for a while does not notice.
 */
const termMs = 150;

/** @typedef {import('./coordination-driver.js').CoordinationDriver} Driver */

/**
 * Lets one candidate per process lead and resign in turn.
 *
 * @param {Driver} driver
 * @param {{ times: number }} task the number of handoffs, at least `processes - 1`
 */
export async function timeResignations(driver, { times }, processes) {
  const name = driver.newName();
  const indexes = [...Array(processes).keys()];
  await Promise.all(indexes.map((index) => driver.open(index)));
  const waiting = new Map(indexes.map((index) => [index, campaign(driver, index, name)]));
  const nextLeader = async () => {
    const leader = await Promise.race(waiting.values());
    waiting.delete(leader.index);
    return leader;
  };

  const samples = [];
  let leader = await nextLeader();
  for (let left = times; left > 0; left--) {
    await delay(termMs);
    const { index } = leader;
    const resignedAt = await driver.request(index, { resign: {} });
    leader = await nextLeader();
    samples.push(handoffMs(resignedAt, leader.electedAt));
    if (waiting.size < left - 1) waiting.set(index, campaign(driver, index, name));
  }
  await driver.request(leader.index, { resign: {} });
  return { elapsedMs: median(samples).value };
}

/**
 * Kills the leaders of several concurrent elections, each of which has one standby process.
 *
 * @param {Driver} driver
 * @param {{ elections: number, ttlMs: number, withinMs: number }} task each leader is killed at a random time
 *   in its own part of `withinMs`, so that the crashes cover all phases of the keep-alive
 */
export async function timeCrashes(driver, { elections, ttlMs, withinMs }) {
  const pairs = Array.from({ length: elections }, (_, standby) => ({
    name: driver.newName(),
    standby,
    // A process keeps the TTL of its first session, so leaders stay clear of the other scenarios' indexes.
    leader: -1 - standby,
  }));
  const elect = async ({ name, standby, leader }) => {
    await Promise.all([driver.open(leader, { ttlMs }), driver.open(standby)]);
    await campaign(driver, leader, name);
  };
  const crash = async ({ name, standby, leader }, part) => {
    const takeover = campaign(driver, standby, name);
    await delay(termMs + (withinMs * (part + Math.random())) / elections);
    const killedAt = now();
    driver.kill(leader);
    const { electedAt } = await takeover;
    await driver.request(standby, { resign: {} });
    return handoffMs(killedAt, electedAt);
  };
  await Promise.all(pairs.map(elect));
  return { elapsedMs: median(await allFinished(pairs.map(crash))).value };
}

/** The promise may be awaited later, or never if the measurement fails first. */
function campaign(driver, index, name) {
  const elected = driver.request(index, { campaign: { name } }).then((electedAt) => ({ index, electedAt }));
  elected.catch(() => {});
  return elected;
}

function handoffMs(stoppedAt, electedAt) {
  if (electedAt < stoppedAt)
    throw new Error(`an election had two leaders for ${(stoppedAt - electedAt).toFixed(1)} ms`);
  return electedAt - stoppedAt;
}

/** Like `Promise.all`, but waits for every promise, so that no task outlives a failed measurement. */
async function allFinished(promises) {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
