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

/** @type {Record<string, Partial<import('./shape.js').Shape>[]>} */
export const suites = {
  backlog: allSizes({}),
  steady: allSizes({ load: 0.7 }),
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
  semaphore: growing({ kind: 'semaphore', ...withPermits }),
  limiter: growing({ kind: 'limiter', ...withTokens }, 100),
  counter: growing({ kind: 'counter', minMs: 2_000 }),
};

const smallSizes = [{ workers: 10 }, { workers: 50 }, { workers: 10, concurrency: 5 }];

/** The suites that two cores can run in real time. */
export const realSuites = {
  backlog: smallSizes,
  steady: smallSizes.map((shape) => ({ ...shape, load: 0.7 })),
  // A larger fleet at a fifth of the speed.
  slow: [{ workers: 100, load: 0.7, handlerMs: 1_000, nearMs: 5, farMs: 50, minMs: 10_000, warmUpMs: 4_000 }],
};
