import type { Mutant } from './mutant.js';

export const clientMutants: readonly Mutant[] = [
  {
    name: 'withSession ignores its TTL',
    file: 'src/client/conclave.ts',
    find: "checkTtl(ttlMs, 'ttlMs')",
    replace: 'client.options.ttlMs',
    simulation: { workload: 'app-permits', size: 'micro', rule: 'session-ttl' },
  },
];
