// `npm run bench -- production`: locks on a cluster with three members on disk, TLS and a limited role.
import { checkoutPeer } from '../comparison/builds.js';
import { LockDriver } from '../comparison/lock-driver.js';
import { peers } from '../comparison/peers.js';
import { Cluster } from './cluster.js';
import { stressTests } from './held-locks.js';

const sizes = {
  tiny: { rounds: 1, processes: 2, durationMs: 100, heldLocks: [200], heldRounds: 1 },
  short: { rounds: 5, processes: 8, durationMs: 500, heldLocks: [2_000], heldRounds: 3 },
  full: { rounds: 5, processes: 8, durationMs: 2_000, heldLocks: [2_000, 10_000], heldRounds: 5 },
};

/** @param {typeof sizes.full} size @returns {import('../comparison/scenarios.js').Scenario[]} */
function scenarios({ durationMs, processes }) {
  const common = {
    peers: { conclave: {}, checkout: {}, go: {} },
    tables: ['rates', 'latencies', 'costs'],
  };
  const task = { use: 'lock', sessions: 1, tasks: 1, durationMs, isTimed: true };
  return [
    { ...common, name: 'free-1', title: 'Uncontended locks, sequential', task },
    ...[64, 256].map((tasks) => ({
      ...common,
      name: `free-${tasks}`,
      title: `Uncontended locks, concurrency ${tasks}`,
      task: { ...task, tasks },
      goals: [{ over: 'go', atLeast: 1 }],
    })),
    {
      ...common,
      name: 'processes',
      title: `One lock, ${processes} processes`,
      task: { ...task, name: 'wanted by processes' },
      processes,
    },
  ];
}

/** @type {import('../comparison/main.js').Suite} */
export const production = {
  markerPrefix: 'production ',
  peers: { conclave: peers.conclave, ...checkoutPeer(peers.checkout), go: peers.go },
  servers: { etcd: () => Cluster.start() },
  Driver: LockDriver,
  sizes,
  scenarios,
  stressTests,
};
