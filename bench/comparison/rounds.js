// Runs one scenario on every peer that supports it. The peers alternate, so that background load affects them
// equally.
import { median, percentiles } from './statistics.js';

/**
 * @typedef {object} Comparison
 * @property {import('./scenarios.js').Scenario} scenario
 * @property {Record<string, Record<keyof import('./driver.js').Figures, object>>} results by peer name: the
 *   median of each figure, or of each percentile of a list of samples
 * @property {Record<string, import('./driver.js').Figures[]>} rounds by peer name
 * @property {Record<string, string>} faults by peer name: why the peer has no results
 * @property {boolean} [isRepeated] whether the results are of a second run, with longer rounds
 */

/** The largest spread, in percent, at which a published figure is not measured again. */
export const maxSpread = 25;
/** How many times longer the rounds of that second run are. */
export const repeatFactor = 4;

/**
 * Like `compare`, but runs the scenario again with longer rounds if any peer's figure varies too much. The second
 * run counts even if it varies more, so that no result is picked for its value.
 *
 * @type {typeof compare}
 */
export async function compareOrRepeat(scenario, drivers, rounds) {
  const first = await compare(scenario, drivers, rounds);
  const { durationMs, times } = scenario.task;
  const spreads = Object.values(first.results).map(({ rate, elapsedMs }) => (rate ?? elapsedMs)?.spread);
  if (!spreads.some((spread) => spread > maxSpread) || (durationMs ?? times) === undefined) return first;
  const peers = Object.entries(scenario.peers).map(([name, overrides]) => [name, lengthen(overrides)]);
  const longer = { ...scenario, task: lengthen(scenario.task), peers: Object.fromEntries(peers) };
  return { ...(await compare(longer, drivers, rounds)), isRepeated: true };
}

/** A round finishes at the first of its two limits, so both must grow. */
function lengthen(task) {
  const limits = ['durationMs', 'times'].filter((name) => name in task);
  return { ...task, ...Object.fromEntries(limits.map((name) => [name, repeatFactor * task[name]])) };
}

/**
 * @param {import('./scenarios.js').Scenario} scenario
 * @param {Record<string, import('./driver.js').Driver>} drivers
 * @param {number} rounds
 * @returns {Promise<Comparison>}
 * @throws if the current Conclave fails
 */
export async function compare(scenario, drivers, rounds) {
  const { task, peers, processes } = scenario;
  const measured = new Map(Object.keys(peers).flatMap((name) => (name in drivers ? [[name, []]] : [])));
  const faults = {};
  for (let round = 0; round <= rounds; round++) {
    const peerNames = [...measured.keys()];
    // Reverse the order in every other round.
    for (const name of round % 2 === 0 ? peerNames : peerNames.toReversed()) {
      try {
        const figures = await drivers[name].measure({ ...task, ...peers[name] }, processes);
        if (round > 0) measured.get(name).push(figures); // Round 0 warms up the JIT and the connections.
      } catch (error) {
        await drivers[name].reset();
        if (drivers[name].isCurrent) throw new Error(`${name} failed in ${scenario.name}`, { cause: error });
        faults[name] = error.message;
        measured.delete(name);
      }
    }
  }
  const results = Object.fromEntries([...measured].map(([name, all]) => [name, summarize(all)]));
  return { scenario, results, rounds: Object.fromEntries(measured), faults };
}

/** @param {import('./driver.js').Figures[]} rounds */
function summarize(rounds) {
  return Object.fromEntries(
    Object.keys(rounds[0]).map((key) => {
      const values = rounds.map((figures) => figures[key]);
      return [key, Array.isArray(values[0]) ? percentiles(values) : median(values)];
    }),
  );
}
