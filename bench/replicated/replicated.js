// `npm run bench -- replicated`: job queues on replicated servers, with a network delay and 10 ms handlers.
import { peers as queues } from '../queue/peers.js';
import { QueueDriver } from '../queue/queue-driver.js';
import { titleOf } from '../queue/scenarios.js';
import { fsync } from '../queue/stress-tests.js';
import { servers } from './servers.js';

const sizes = {
  tiny: { rounds: 1, durationMs: 100, leadInMs: 0, warmUpMs: 0, processes: 2, waiting: 200 },
  short: { rounds: 3, durationMs: 600, leadInMs: 300, warmUpMs: 2_000, processes: 4, waiting: 3_000 },
  full: { rounds: 5, durationMs: 2_000, leadInMs: 400, warmUpMs: 4_000, processes: 4, waiting: 3_000 },
};

const peers = {
  conclave: queues.conclave,
  'conclave-prefetch': queues['conclave-prefetch'],
  'bullmq-wait': { ...queues.bullmq, title: 'BullMQ, `WAIT`' },
  'bullmq-async': { ...queues.bullmq, title: 'BullMQ, asynchronous (weaker)', server: 'asynchronous Redis' },
  'pg-boss': queues['pg-boss'],
  'pg-boss-batched': queues['pg-boss-batched'],
  'graphile-worker': queues['graphile-worker'],
  'graphile-worker-batched': queues['graphile-worker-batched'],
};

/** Returns the fastest settings of each peer. results.md describes them. */
function settingsFor(workers, concurrency) {
  // A pool of `concurrency + 2` in every worker would overload PostgreSQL on a small machine.
  const poolSize = Math.max(10, Math.ceil((concurrency + 2) / workers));
  return {
    conclave: {},
    'conclave-prefetch': { prefetch: Math.max(16, 2 * concurrency) },
    'bullmq-wait': { waitsForReplica: true },
    'bullmq-async': {},
    'pg-boss': { poolSize },
    ...(concurrency > 1 && { 'pg-boss-batched': { poolSize, isBatched: true } }),
    'graphile-worker': { poolSize },
    'graphile-worker-batched': { poolSize, isBatched: true, ackDelayMs: 25 },
  };
}

/** @param {typeof sizes.full} size @returns {import('../comparison/scenarios.js').Scenario[]} */
function scenarios({ processes, waiting, durationMs, leadInMs, warmUpMs }) {
  const common = { use: 'work', handlerMs: 10, waiting, durationMs, leadInMs, warmUpMs };
  const scenario = (name, workers, concurrency) => ({
    name,
    title: titleOf(workers, concurrency),
    processes: workers,
    task: { ...common, queue: name, concurrency, perCall: concurrency },
    peers: settingsFor(workers, concurrency),
    tables: ['rates', 'costs', 'round trips'],
  });
  return [scenario('one-1', 1, 1), scenario('many-1', 1, 50), scenario(`many-${processes}`, processes, 50)];
}

/** @type {import('../comparison/main.js').Suite} */
export const replicated = {
  markerPrefix: 'replicated ',
  peers,
  servers,
  Driver: QueueDriver,
  sizes,
  hasLongRounds: true,
  scenarios,
  stressTests: () => [fsync],
};
