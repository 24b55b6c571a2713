import type { Mutant } from './mutant.js';

export const baseMutants: readonly Mutant[] = [
  {
    name: 'barrier: the withdrawal key that outlives a crash is not declared as persistent',
    file: 'src/base/keys.ts',
    find: '/\\/(cyclic|double)-barrier\\/[^/]+\\/((leave\\/[^/]+\\/)?out(\\/|$)|left$)/,',
    replace: '/\\/(cyclic|double)-barrier\\/[^/]+\\/((leave\\/[^/]+\\/)?out(\\/|$))/,',
    simulation: { workload: 'barrier', size: 'micro', rule: 'error' },
  },
];
