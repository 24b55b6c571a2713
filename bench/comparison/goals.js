// Evaluates the results against Conclave's performance goals.

/** @typedef {{ what: string, value: number | undefined, atLeast?: number, atMost?: number }} Goal */

/**
 * @param {{ scenario: import('./scenarios.js').Scenario, results: object }} one the scenario whose goals to
 *   return
 * @param {{ scenario: import('./scenarios.js').Scenario, results: object }[]} all
 * @param {Record<string, import('./field.js').Peer>} peers
 * @returns {Goal[]}
 */
export function goalsOf({ scenario: { title, goals }, results }, all, peers) {
  return Object.entries(goals).map(([key, goal]) => {
    const own = results.conclave;
    if (key === 'rate')
      return { what: `${title}: operations per second`, value: own.rate.value, atLeast: goal };
    if (key in own) return { what: `${title}: ${key} per operation`, value: own[key].value, atMost: goal };
    const beside = (what, other) => ({
      what: `${title}: throughput relative to ${what}`,
      value: own.rate.value / other?.rate.value,
      atLeast: goal,
    });
    if (key in peers) return beside(peers[key].title, results[key]);
    const other = all.find(({ scenario }) => scenario.name === key);
    return beside(other?.scenario.title ?? key, other?.results.conclave);
  });
}

/** @param {Goal} goal */
export function judge({ what, value, atLeast, atMost }) {
  if (!Number.isFinite(value)) return `not measured: ${what}`;
  const isMet = value >= (atLeast ?? -Infinity) && value <= (atMost ?? Infinity);
  const wanted = atLeast === undefined ? `at most ${atMost}` : `at least ${Math.round(10 * atLeast) / 10}`;
  return `${isMet ? 'met    ' : 'not met'} ${what}: ${Number(value.toPrecision(3))} (${wanted})`;
}
