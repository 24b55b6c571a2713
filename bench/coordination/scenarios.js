// The election and barrier scenarios, and Conclave's goals for them.

/** The shortest TTL that etcd grants with its default settings. */
const ttlMs = 2_000;

const full = {
  rounds: 5,
  growthRounds: 3,
  handoffs: 9,
  crashes: { elections: 7, withinMs: ttlMs },
  processes: 10,
  parties: [10, 100, 1_000],
  barrierRounds: 3,
};

/** Workload sizes: `tiny` for testing the benchmark, `short` for a quick run, and `full` for results.md. */
export const sizes = {
  tiny: {
    rounds: 1,
    growthRounds: 1,
    handoffs: 2,
    crashes: { elections: 1, withinMs: 0 },
    processes: 2,
    parties: [2, 4, 8],
    barrierRounds: 1,
  },
  short: { ...full, rounds: 1, growthRounds: 1 },
  full,
};

/** @param {typeof sizes.full} size @returns {import('../comparison/scenarios.js').Scenario[]} */
export function scenarios({ handoffs, crashes, processes, parties: [few, some, many], barrierRounds }) {
  const inProcesses = (count) => (count === 1 ? 'in one process' : `in ${count} processes`);
  const barrier = (parties, processes) => ({
    name: `barrier-${parties}${processes === 1 ? '' : '-processes'}`,
    title: `Barrier round, ${parties.toLocaleString('en')} parties ${inProcesses(processes)}`,
    task: { use: 'barrier', parties, times: parties === many ? 1 : barrierRounds },
    processes,
    tables: ['times', 'costs'],
  });
  return [
    {
      name: 'resign',
      title: 'New leader after a resignation',
      task: { use: 'resign', times: handoffs },
      processes: 3,
    },
    {
      name: 'crash',
      title: `New leader after a crash, TTL ${ttlMs / 1_000} s`,
      task: { use: 'crash', ttlMs, ...crashes },
    },
    barrier(few, processes),
    barrier(some, processes),
    barrier(few, 1),
    barrier(some, 1),
    barrier(many, 1),
  ].map((scenario) => ({
    tables: ['times'],
    peers: { conclave: {}, go: {} },
    goals: [{ figure: 'elapsedMs', over: 'go', atMost: 1 }],
    ...scenario,
  }));
}
