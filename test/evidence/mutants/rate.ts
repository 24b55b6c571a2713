import type { Mutant } from './mutant.js';

export const rateMutants: readonly Mutant[] = [
  {
    name: 'rate: each object has its own tokens',
    file: 'src/shared-state/rate/rate-limiter.ts',
    find: 'work((this.#source = shared))',
    replace: 'work(this.#source)',
    test: 'rate-shared',
  },
  {
    name: 'rate: objects with different rates share tokens',
    file: 'src/shared-state/rate/rate-limiter.ts',
    find: '`${max} ${perMs} ${prefix}`',
    replace: 'prefix',
    test: 'rate-own',
  },
  {
    name: 'rate: every refused attempt sends a request',
    file: 'src/shared-state/rate/token-source.ts',
    find: 'tokens < tooMany &&',
    replace: '',
    test: 'rate-refusals',
  },
  {
    name: 'rate: a saturated limiter keeps long blocks',
    file: 'src/core/rate-tokens/token-supply.ts',
    find: 'isSaturated ? saturatedUseMs(perMs, blockCount) : perMs / parts',
    replace: 'perMs / parts',
    test: 'rate-saturated',
  },
  {
    name: 'rate: a marked ticket cannot be kept',
    file: 'src/core/rate-tokens/kept-ticket.ts',
    find: "compare.lease(ticket.key, '=', ticket.session.leaseId)",
    replace: "compare.version(ticket.key, '=', 1n)",
    test: 'rate-saturated',
  },
];
