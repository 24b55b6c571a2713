import type { Mutant } from './mutant.js';

export const onceMutants: readonly Mutant[] = [
  {
    name: 'once: the runner does not read the result under the hold',
    file: 'src/once/once.ts',
    find: 'await precondition?.();',
    replace: '',
    test: 'once-read-under-hold',
    simulation: { workload: 'once', size: 'micro', rule: 'once-rerun' },
  },
  {
    name: 'once: the result is written without the guard',
    file: 'src/once/write-result.ts',
    find: 'if: hold.guard()',
    replace: 'if: []',
    test: 'once-guard',
  },
];
