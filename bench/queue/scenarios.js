// The queue scenarios and Conclave's goals for them. Each `task` is run by bench/queue/worker.js.
import { noRegression } from '../comparison/builds.js';

/** Workload sizes: `tiny` for testing the benchmark, `short` for a quick run, and `full` for results.md. */
export const sizes = {
  tiny: { rounds: 1, durationMs: 100, leadInMs: 0, warmUpMs: 0, processes: 2, few: 20, backlog: 200 },
  short: {
    rounds: 3,
    durationMs: 400,
    leadInMs: 100,
    warmUpMs: 3_000,
    processes: 4,
    few: 100,
    backlog: 100_000,
  },
  full: {
    rounds: 5,
    durationMs: 600,
    leadInMs: 100,
    warmUpMs: 4_000,
    processes: 4,
    few: 100,
    backlog: 100_000,
  },
};

/** The concurrency or batch size in the scenarios that handle many jobs at a time. */
const many = 50;

const versions = { conclave: {}, 'conclave-format-2': {}, checkout: {} };
const withResults = { ...versions, bullmq: {}, 'pg-boss': {} };
const unbatched = { ...withResults, 'graphile-worker': {} };
const batched = {
  'conclave-batches': { isBatched: true },
  'pg-boss-batched': { isBatched: true },
  'graphile-worker-batched': { isBatched: true },
};

/**
 * Returns the task that the scenarios vary: one worker at high concurrency, with a short backlog.
 *
 * @param {typeof sizes.full} size
 * @param {string} queue
 * @returns {import('./queue-driver.js').Task}
 */
export function baseTask({ durationMs, leadInMs, warmUpMs, few }, queue) {
  return {
    use: 'work',
    queue,
    waiting: few,
    concurrency: many,
    perCall: many,
    durationMs,
    leadInMs,
    warmUpMs,
  };
}

/**
 * Each scenario has its own queues. The scenarios that leave many jobs in the servers run last.
 *
 * @param {typeof sizes.full} size
 * @returns {import('../comparison/scenarios.js').Scenario[]}
 */
export function scenarios(size) {
  return [...byConcurrency(size), ...conditions(), ...latencies(size), ...backlogs(size)].map((scenario) => ({
    ...scenario,
    task: { ...baseTask(size, scenario.name), ...scenario.task },
  }));
}

export const titleOf = (workers, concurrency) =>
  `${workers} ${workers === 1 ? 'worker' : 'workers'}, concurrency ${concurrency}`;

function byConcurrency({ processes }) {
  const concurrent = (workers) => ({
    name: `many-${workers}`,
    title: titleOf(workers, many),
    processes: workers,
    peers: { ...unbatched, ...batched },
    goals: [
      noRegression,
      { ...noRegression, of: 'conclave-format-2', atLeast: 2.5 },
      { over: 'pg-boss', atLeast: 2 },
      { over: 'bullmq', atLeast: 1 },
      { figure: 'requests', atMost: 0.1 },
    ],
  });
  const sequential = (workers) => ({
    name: `one-${workers}`,
    title: titleOf(workers, 1),
    task: { concurrency: 1, perCall: 1 },
    processes: workers,
    peers: { ...unbatched, 'conclave-prefetch': { prefetch: 8 } },
    goals: [
      noRegression,
      { ...noRegression, of: 'conclave-format-2' },
      { of: 'conclave-prefetch', over: 'pg-boss', atLeast: 1 },
      { figure: 'requests', atMost: 3 },
    ],
  });
  return [concurrent, sequential].flatMap((scenario) => [scenario(1), scenario(processes)]);
}

function conditions() {
  const base = titleOf(1, many);
  return [
    { name: 'large', title: `${base}, 1 kB values and results`, task: { bytes: 1_000 }, peers: withResults },
    { name: 'disk', title: `${base}, data on disk`, task: { isOnDisk: true }, peers: withResults },
  ];
}

function latencies({ durationMs }) {
  return [
    {
      name: 'start-latency',
      title: 'Enqueue to start, at half load',
      task: { isAtHalfLoad: true, durationMs: 1.5 * durationMs },
      peers: { ...unbatched, 'pg-boss': { isNotified: true } },
    },
    { name: 'lock-idle', title: 'Lock and unlock, queue idle', task: { use: 'lock' }, peers: versions },
    {
      name: 'lock-busy',
      title: 'Lock and unlock, queue at full load',
      task: { use: 'lockAndWork', durationMs: 1.5 * durationMs },
      peers: versions,
    },
  ].map((scenario) => ({ ...scenario, tables: ['latencies'] }));
}

function backlogs({ durationMs, backlog }) {
  const enqueue = (name, title, concurrency) => ({
    name,
    title,
    task: { use: 'enqueue', concurrency, perCall: 1, durationMs: durationMs / 2 },
    peers: unbatched,
  });
  return [
    {
      name: 'backlog',
      title: `${titleOf(1, many)}, ${backlog.toLocaleString('en')} waiting`,
      task: { waiting: backlog },
      peers: { ...versions, bullmq: {} },
    },
    enqueue('enqueue-one', 'Enqueue, sequential', 1),
    enqueue('enqueue-many', `Enqueue, concurrency ${many}`, many),
  ];
}
