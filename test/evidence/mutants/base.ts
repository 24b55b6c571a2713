import type { Mutant } from './mutant.js';

export const baseMutants: readonly Mutant[] = [
  {
    name: 'thread: the lower bound of a clock offset ignores the delay of the response',
    file: 'src/base/clock-offset.ts',
    find: 'other - now()',
    replace: 'other - requestedAt',
    test: 'clock-offset-bounds',
  },
  {
    name: 'thread: the upper bound of a clock offset ignores the delay of the request',
    file: 'src/base/clock-offset.ts',
    find: 'other - requestedAt',
    replace: 'other - now()',
    test: 'clock-offset-bounds',
  },
  {
    name: 'barrier: the withdrawal key that outlives a crash is not declared as persistent',
    file: 'src/base/keys.ts',
    find: '/\\/(cyclic|double)-barrier\\/[^/]+\\/((leave\\/[^/]+\\/)?out(\\/|$)|left$)/,',
    replace: '/\\/(cyclic|double)-barrier\\/[^/]+\\/((leave\\/[^/]+\\/)?out(\\/|$))/,',
    simulation: { workload: 'barrier', size: 'micro', rule: 'error' },
  },
];
