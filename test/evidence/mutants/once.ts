import type { Mutant } from './mutant.js';

export const onceMutants: readonly Mutant[] = [
  {
    name: 'once: the runner does not read the result under the hold',
    file: 'src/once/once.ts',
    find: 'await precondition?.();',
    replace: '',
    simulation: { workload: 'once', size: 'micro', rule: 'once-rerun' },
  },
];
