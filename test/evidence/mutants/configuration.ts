import type { Mutant } from './mutant.js';

/** Bugs that only a plan with a configuration reaches. They show that its features take effect. */
export const configurationMutants: readonly Mutant[] = [
  {
    name: 'configuration: "request timed out" means that nothing was applied',
    file: 'src/store/request/outcome.ts',
    find: '/etcdserver: no leader/',
    replace: '/etcdserver: no leader|etcdserver: request timed out/',
    simulation: { workload: 'atomically', size: 'micro', rule: 'txn-commit' },
  },
  {
    name: 'configuration: under a low --max-txn-ops, a response stays nested',
    file: 'src/store/request/txn-limit.ts',
    find: 'regrouped.restore(await this.#transmit(endpoint, regrouped.op, options))',
    replace: 'this.#transmit(endpoint, regrouped.op, options)',
    simulation: { workload: 'burst-queue', size: 'micro', rule: 'I5' },
  },
  {
    name: 'configuration: a request under a session needs a second credit, and so deadlocks a full throttle',
    file: 'src/core/session/session.ts',
    find: 'this.store = unthrottledStore(store)',
    replace: 'this.store = store',
    simulation: { workload: 'atomically', size: 'micro', rule: 'liveness' },
  },
];
