// Evaluates the results against Conclave's performance goals.

/** @typedef {{ title: string, value: number | undefined, atLeast?: number, atMost?: number }} Goal */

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
export function goalsOf({ scenario, results }, peers) {
  return (scenario.goals ?? []).map(({ figure = 'rate', of = 'conclave', over, ...bounds }) => {
    const valueOf = (name) => results[name]?.[figure].value;
    const title = `${scenario.title} (${peers[of].title}): ${figures[figure]}`;
    if (over === undefined) return { title, value: valueOf(of), ...bounds };
    return {
      title: `${title} relative to ${peers[over].title}`,
      value: valueOf(of) / valueOf(over),
      ...bounds,
    };
  });
}

/** @param {Goal} goal */
export function formatGoal({ title, value, atLeast, atMost }) {
  if (!Number.isFinite(value)) return `not measured: ${title}`;
  const isMet = value >= (atLeast ?? -Infinity) && value <= (atMost ?? Infinity);
  const wanted = atLeast === undefined ? `at most ${atMost}` : `at least ${Number(atLeast.toPrecision(3))}`;
  return `${isMet ? 'met    ' : 'not met'} ${title}: ${Number(value.toPrecision(3))} (${wanted})`;
}
