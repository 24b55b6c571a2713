import type { Mutant } from './mutant.js';

export const nodeCronMutants: readonly Mutant[] = [
  {
    name: 'claims an instant that is in the log',
    file: 'src/node-cron/run-log.ts',
    find: 'if (keys.includes(key)) return false;',
    replace: '',
    test: 'node-cron-1',
  },
  {
    name: 'claims an instant that is forgotten',
    file: 'src/node-cron/run-log.ts',
    find: 'if (dropped.includes(key)) throw this.#tooOld(instant);',
    replace: '',
    test: 'node-cron-2',
  },
  {
    name: 'claims an instant that another has just claimed',
    file: 'src/node-cron/run-log.ts',
    find: "compare.modRevision(log, '<', header.revision + 1n)",
    replace: '',
    test: 'node-cron-1',
  },
  {
    name: 'a late claim of an instant looks only at its own key',
    file: 'src/node-cron/run-log.ts',
    find: "compare.modRevision(log, '<', header.revision + 1n)",
    replace: "compare.modRevision(key, '=', 0n)",
    test: 'node-cron-3',
  },
  {
    name: 'keeps every instant',
    file: 'src/node-cron/run-log.ts',
    find: '...dropped.map((old) => remove(old))',
    replace: '...[]',
    test: 'node-cron-2',
  },
];
