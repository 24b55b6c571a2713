// The lock scenarios and Conclave's goals for them. Each `task` is run by bench/peers/worker.js.
import { noRegression } from './builds.js';

/** Workload sizes: `tiny` for testing the benchmark, `short` for a quick run, and `full` for results.md. */
export const sizes = {
  tiny: { rounds: 1, processes: 2, durationMs: 100, tasks: 20, uses: 160, waiters: 30, idleMs: 100 },
  short: {
    rounds: 5,
    processes: 8,
    durationMs: 300,
    tasks: 300,
    uses: 12_000,
    waiters: 1_000,
    idleMs: 3_000,
  },
  full: {
    rounds: 5,
    processes: 8,
    durationMs: 1_500,
    tasks: 1_000,
    uses: 100_000,
    waiters: 10_000,
    idleMs: 16_000,
  },
};

const minute = 60_000;
/** The most locks in one request of the bare client. */
const batchSize = 64;

/**
 * Returns the throughput scenarios.
 *
 * @param {typeof sizes.full} size
 * @returns {Scenario[]}
 *
 * @typedef {object} Scenario
 * @property {string} name for `--only`
 * @property {string} title
 * @property {Partial<import('../peers/worker.js').Task>} task
 * @property {number} [processes] worker processes per peer; 1 by default
 * @property {Record<string, object>} peers the participating peers, each with its overrides of `task`
 * @property {import('./goals.js').Target[]} [goals]
 * @property {string[]} [tables] the tables of the report that have a row for it; `rates` and `costs` by
 *   default
 */
export function scenarios({ durationMs, tasks, processes }) {
  const all = {
    conclave: {},
    checkout: {},
    go: {},
    etcd3: {},
    redis: {},
    writes: { use: 'putAndRemove' },
  };
  const blocking = { conclave: {}, checkout: {}, go: {}, redis: {} };
  const free = (inFlight, goals) => ({
    name: `free-${inFlight}`,
    title: inFlight === 1 ? 'Uncontended locks, sequential' : `Uncontended locks, concurrency ${inFlight}`,
    task: { use: 'lock', sessions: 1, tasks: inFlight, durationMs },
    peers: {
      ...all,
      floor: { tasks: Math.ceil(inFlight / batchSize), perCall: Math.min(inFlight, batchSize) },
    },
    goals,
  });
  const withRun = ({ task, title, goals }) => ({
    name: `run-${task.tasks}`,
    title: `${title}, with \`run\``,
    task: { ...task, use: 'run' },
    peers: { conclave: {}, checkout: {} },
    goals,
  });
  const permits = 10;
  const workMs = 20;
  const idealRate = (permits * 1_000) / workMs;
  return [
    free(1, [{ over: 'go', atLeast: 0.5 }, { over: 'etcd3', atLeast: 2 }, noRegression]),
    free(64, [{ over: 'go', atLeast: 1 }, noRegression]),
    free(256, [{ over: 'go', atLeast: 1.4 }, noRegression]),
    {
      name: 'one-process',
      title: 'One lock, 8 sessions in one process',
      task: { use: 'lock', name: 'wanted by a process', sessions: 8, tasks: 1, durationMs },
      peers: blocking,
      goals: [{ over: 'go', atLeast: 2 }],
    },
    {
      name: 'processes',
      title: `One lock, ${processes} processes`,
      task: { use: 'lock', name: 'wanted by processes', sessions: 1, tasks: 1, durationMs },
      processes,
      peers: blocking,
      goals: [{ over: 'go', atLeast: 1 }, noRegression, { figure: 'requests', atMost: 3 }],
    },
    {
      name: 'sessions',
      title: `One lock, ${processes} processes with 4 sessions each`,
      task: { use: 'lock', name: 'wanted by sessions', sessions: 4, tasks: 1, durationMs },
      processes,
      peers: blocking,
      goals: [{ over: 'go', atLeast: 1 }, noRegression],
    },
    {
      name: 'tasks',
      title: `One lock, ${tasks.toLocaleString('en')} tasks in one session`,
      task: { use: 'lock', name: 'wanted by tasks', sessions: 1, tasks, times: 1, durationMs: minute },
      peers: { ...blocking, writes: { use: 'put', tasks: 1, times: tasks } },
      goals: [
        { over: 'writes', atLeast: 0.7 },
        { figure: 'commits', atMost: 1.01 },
      ],
    },
    {
      name: 'semaphore',
      title: `Semaphore with ${permits} permits, ${tasks.toLocaleString('en')} tasks of ${workMs} ms (ideal: ${idealRate})`,
      task: {
        use: 'semaphore',
        name: 'permits',
        sessions: 1,
        tasks,
        times: 1,
        durationMs: minute,
        permits,
        workMs,
      },
      peers: { conclave: {}, redis: {} },
      goals: [{ atLeast: idealRate / 1.5 }, { figure: 'cpuMs', atMost: 3 }],
    },
    {
      name: 'election',
      title: 'Uncontested election, campaign and resign',
      task: { use: 'election', sessions: 1, tasks: 1, durationMs },
      peers: { conclave: {}, checkout: {}, go: {} },
    },
    withRun(free(1)),
    withRun(free(256, [noRegression])),
  ];
}
