// Evaluates the results against Conclave's performance goals.

/** @typedef {{ what: string, value: number | undefined, atLeast?: number, atMost?: number }} Goal */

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
  tookMs: 'time',
  cpuMs: 'client CPU ms per operation',
  commits: 'writes per operation',
  requests: 'requests per operation',
};

/**
 * @param {import('./rounds.js').Comparison} comparison
 * @param {Record<string, import('./testbed.js').Peer>} peers
 * @returns {Goal[]}
 */
export function goalsOf({ scenario: { title, goals = [] }, results }, peers) {
  return goals.map(({ figure = 'rate', of = 'conclave', over, ...bounds }) => {
    const valueOf = (name) => results[name]?.[figure].value;
    const what = `${title} (${peers[of].title}): ${figures[figure]}`;
    if (over === undefined) return { what, value: valueOf(of), ...bounds };
    return {
      what: `${what} relative to ${peers[over].title}`,
      value: valueOf(of) / valueOf(over),
      ...bounds,
    };
  });
}

/** @param {Goal} goal */
export function judge({ what, value, atLeast, atMost }) {
  if (!Number.isFinite(value)) return `not measured: ${what}`;
  const isMet = value >= (atLeast ?? -Infinity) && value <= (atMost ?? Infinity);
  const wanted = atLeast === undefined ? `at most ${atMost}` : `at least ${Math.round(10 * atLeast) / 10}`;
  return `${isMet ? 'met    ' : 'not met'} ${what}: ${Number(value.toPrecision(3))} (${wanted})`;
}
