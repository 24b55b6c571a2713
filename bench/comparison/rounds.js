// Runs one scenario on every peer that supports it. The peers alternate, so that background load affects them
// equally.
import { median } from './median.js';

/**
 * @param {import('./scenarios.js').Scenario} scenario
 * @param {Record<string, import('./side.js').Side>} sides
 * @param {number} rounds
 * @returns {Promise<Record<string, Record<keyof import('./side.js').Figures, import('./median.js').Median>>>}
 *   the medians, by peer name
 */
export async function compare({ task, peers, processes }, sides, rounds) {
  const taking = Object.keys(peers).filter((name) => name in sides);
  const results = Object.fromEntries(taking.map((name) => [name, []]));
  for (let round = 0; round <= rounds; round++) {
    // Reverse the order in every other round.
    for (const name of round % 2 === 0 ? taking : taking.toReversed()) {
      const figures = await sides[name].measure({ ...task, ...peers[name] }, processes);
      if (round > 0) results[name].push(figures); // Round 0 warms up the JIT and the connections.
    }
  }
  const medians = (all) =>
    Object.fromEntries(Object.keys(all[0]).map((key) => [key, median(all.map((each) => each[key]))]));
  return Object.fromEntries(taking.map((name) => [name, medians(results[name])]));
}
