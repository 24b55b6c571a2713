// Evaluates the results against Conclave's performance goals.
import { quartiles } from './statistics.js';

/** @typedef {{ title: string, value: number | undefined, middleHalf?: number[], atLeast?: number, atMost?: number }} Goal */

/**
 * A bound on one figure of a scenario.
 *
 * @typedef {object} Target
 * @property {keyof typeof figures} [figure] `rate` by default
 * @property {string} [of] the peer whose figure is bounded; `conclave` by default
 * @property {string} [over] another peer, if the bound is on the ratio to its figure
 * @property {number} [atLeast]
 * @property {number} [atMost]
 */

const figures = {
  rate: 'operations per second',
  elapsedMs: 'time',
  cpuMs: 'client CPU ms per operation',
  commits: 'writes per operation',
  requests: 'requests per operation',
};

/**
 * @param {import('./rounds.js').Comparison} comparison
 * @param {Record<string, import('./testbed.js').Peer>} peers
 * @returns {Goal[]}
 */
export function goalsOf({ scenario, results, rounds }, peers) {
  const goals = (scenario.goals ?? []).filter(({ over }) => over === undefined || over in peers);
  return goals.map(({ figure = 'rate', of = 'conclave', over, ...bounds }) => {
    const title = `${scenario.title} (${peers[of].title}): ${figures[figure]}`;
    if (over === undefined) return { title, value: results[of]?.[figure].value, ...bounds };
    // The machine's speed drifts, so only figures of the same round are divided.
    const ratios = (rounds[of] ?? []).map((own, i) => own[figure] / rounds[over]?.[i][figure]);
    const [low, value, high] = quartiles(ratios);
    return {
      title: `${title} relative to ${peers[over].title}`,
      value,
      middleHalf: [low, high],
      ...bounds,
    };
  });
}

/** @param {Goal} goal */
export function formatGoal({ title, value, middleHalf, atLeast, atMost }) {
  if (!Number.isFinite(value)) return `not measured: ${title}`;
  const isMet = value >= (atLeast ?? -Infinity) && value <= (atMost ?? Infinity);
  const wanted = atLeast === undefined ? `at most ${atMost}` : `at least ${Number(atLeast.toPrecision(3))}`;
  const spread = middleHalf
    ? `, quartiles ${middleHalf.map((each) => each.toPrecision(3)).join(' to ')}`
    : '';
  return `${isMet ? 'met    ' : 'not met'} ${title}: ${Number(value.toPrecision(3))}${spread} (${wanted})`;
}
