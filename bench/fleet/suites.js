// The named lists of shapes.

const growing = (shape, most = 200) => [10, 50, most].map((workers) => ({ workers, ...shape }));
const allSizes = (shape) => [
  ...growing(shape),
  { workers: 10, handlerMs: 20, ...shape },
  { workers: 50, handlerMs: 20, ...shape },
  { workers: 10, concurrency: 20, ...shape },
  { workers: 50, concurrency: 5, ...shape },
  { workers: 200, concurrency: 5, handlerMs: 2_000, ...shape },
];
const withTokens = { rate: 0.1, jobs: 200, minMs: 4_000, warmUpMs: 2_000 };
const withPermits = { maxRunning: 0.1, jobs: 200 };
const withTenants = { load: 0.5, tenants: 900, groupConcurrency: 4, jobs: 1_000 };
const withLimits = { throttled: 50, paused: 50 };
const unhurried = { workers: 1, concurrency: 5, producers: 1, handlerMs: 20, nearMs: 10, farMs: 10 };
const singleJobs = { ...unhurried, load: 0.004, jobs: 40 };

/** @type {Record<string, (Partial<import('./shape.js').Shape> & { label?: string })[]>} */
export const suites = {
  quiet: [10, 50].map((workers) => ({
    workers,
    producers: 1,
    handlerMs: 20,
    load: 0.02 / workers,
    jobs: 60,
    warmUpMs: 12_000,
  })),
  start: [
    { label: 'plain', ...singleJobs },
    { label: 'delayed', ...singleJobs, delayMs: 500 },
    { label: 'retried', ...singleJobs, failures: 1 },
    { label: 'new group', ...singleJobs, tenants: 1_000_000 },
    { label: 'idle group', ...singleJobs, tenants: 1 },
    { label: 'next of group', ...unhurried, burst: 30, tenants: 1 },
  ],
  backlog: allSizes({}),
  steady: allSizes({ load: 0.7 }),
  large: [
    { workers: 8, concurrency: 50 },
    { workers: 4, concurrency: 200 },
    { workers: 8, concurrency: 50, batch: 25 },
  ],
  mixed: [
    { workers: 17, concurrency: 4, large: 1, largeConcurrency: 40, nearMs: 5, farMs: 25 },
    { workers: 12, concurrency: 2, large: 4, largeConcurrency: 100 },
  ],
  joining: [
    { workers: 6, concurrency: 50, joining: 3 },
    { workers: 17, concurrency: 4, large: 1, largeConcurrency: 40, nearMs: 5, farMs: 25, joining: 1 },
  ],
  distant: [{ workers: 8, concurrency: 50, handlerMs: 500, farMs: 100, minMs: 2_000, warmUpMs: 3_000 }],
  groups: growing({ load: 0.7, groups: 10 }),
  tenants: growing(withTenants),
  limited: growing({ ...withTenants, ...withLimits }),
  throttled: growing({ ...withLimits, groupConcurrency: 4 }),
  priorities: growing({ load: 0.7, priorities: 3 }),
  delays: growing({ load: 0.7, delayMs: 500 }),
  rate: growing(withTokens, 100),
  maxRunning: growing(withPermits),
  queues: [10, 30].map((workers) => ({ workers, queues: 50, load: 0.04 })),
  burst: [10, 50, 200].map((workers) => ({ workers, burst: workers, concurrency: 5, handlerMs: 2_000 })),
  aged: [{ workers: 20, load: 0.5, warmUpMs: 40_000, jobs: 300 }],
  overload: [{ workers: 200, etcdMs: 0.3, warmUpMs: 2_000, minMs: 2_000 }],
  crash: [{ load: 0.3, crashed: 0.3 }],
  stall: [{ load: 0.3, stalled: 0.3 }],
  semaphore: growing({ kind: 'semaphore', ...withPermits }),
  limiter: growing({ kind: 'limiter', ...withTokens }, 100),
  counter: growing({ kind: 'counter', minMs: 2_000 }),
  debounce: [
    { kind: 'debounce', workers: 10, handlerMs: 20, farMs: 50, minMs: 4_000 },
    ...growing({ kind: 'debounce', minMs: 2_000 }),
  ],
};

const smallSizes = [{ workers: 10 }, { workers: 50 }, { workers: 10, concurrency: 5 }];

/** The suites that two cores can run in real time. */
export const realSuites = {
  backlog: smallSizes,
  steady: smallSizes.map((shape) => ({ ...shape, load: 0.7 })),
  // A larger fleet at a fifth of the speed.
  slow: [{ workers: 100, load: 0.7, handlerMs: 1_000, nearMs: 5, farMs: 50, minMs: 10_000, warmUpMs: 4_000 }],
};

const job = { valueBytes: 100, jobs: 400 };
const few = { ...job, workers: 10, handlerMs: 50, load: 0.5 };
const many = { ...job, load: 0.5 };

/** The shapes of history.js, by the id of their row in capacity.md. */
export const historyShapes = {
  backlog: { ...few, load: 0, concurrency: 5, handlerMs: 200 },
  'backlog-50': { ...many, load: 0 },
  'steady-1': { ...few, workers: 1, handlerMs: 2, farMs: 1, load: 0.05, jobs: 200 },
  steady: few,
  'steady-50': many,
  'idle-50': { ...many, load: 0.1, jobs: 300 },
  delays: { ...few, delayMs: 500 },
  groups: { ...few, tenants: 900 },
  maxRunning: { ...few, concurrency: 2, maxRunning: 0.5 },
  rate: { ...few, rate: 1 },
  groupRate: { ...few, tenants: 900, groupRate: 5 },
  result: { ...few, resultBytes: 100 },
  'long-name': { ...few, nameBytes: 32 },
  '1kB': { ...few, valueBytes: 1_000 },
  '10kB': { ...few, valueBytes: 10_000 },
  retries: { ...few, failures: 5, jobs: 300 },
  lock: { kind: 'mutex', workers: 10, locks: 10, handlerMs: 10, jobs: 1_000 },
  contended: { kind: 'mutex', handlerMs: 2, jobs: 2_000 },
  semaphore: { kind: 'semaphore', maxRunning: 0.1, handlerMs: 20 },
};
