import type { Mutant } from './mutant.js';

export const nodeCronMutants: readonly Mutant[] = [
  {
    name: 'node-cron: part of the log is taken for all of it',
    file: 'src/integrations/node-cron/run-log.ts',
    find: 'if (from !== undefined && keys.length < maxRuns) continue;',
    replace: '',
    test: 'node-cron-partial',
  },
  {
    name: 'node-cron: a replica that is shutting down claims an occurrence',
    file: 'src/integrations/node-cron/run-coordinator.ts',
    find: 'if (client.stopping.aborted && !client.closing.aborted) return false;',
    replace: '',
    test: 'node-cron-drain',
  },
  {
    name: 'node-cron: a shutdown does not wait for a claimed run',
    file: 'src/integrations/node-cron/active-runs.ts',
    find: 'if (!isClaimed) finished.abort(undefined);',
    replace: 'finished.abort(undefined);',
    test: 'node-cron-drain',
  },
  {
    name: 'node-cron: an occurrence that is already in the log is claimed',
    file: 'src/integrations/node-cron/run-log.ts',
    find: 'if (keys.includes(key)) return false;',
    replace: '',
    test: 'node-cron-1',
  },
  {
    name: 'node-cron: an occurrence that is older than the whole log is claimed',
    file: 'src/integrations/node-cron/run-log.ts',
    find: 'if (dropped.includes(key)) throw this.#tooOld(instant);',
    replace: '',
    test: 'node-cron-2',
  },
  {
    name: 'node-cron: an occurrence that another process has just claimed is claimed again',
    file: 'src/integrations/node-cron/run-log.ts',
    find: "compare.modRevision(log, '<', header.revision + 1n)",
    replace: '',
    test: 'node-cron-1',
  },
  {
    name: 'node-cron: a delayed claim compares only its own key',
    file: 'src/integrations/node-cron/run-log.ts',
    find: "compare.modRevision(log, '<', header.revision + 1n)",
    replace: "compare.modRevision(key, '=', 0n)",
    test: 'node-cron-3',
  },
  {
    name: 'node-cron: old occurrences are never pruned',
    file: 'src/integrations/node-cron/run-log.ts',
    find: '...dropped.map((old) => remove(old))',
    replace: '...[]',
    test: 'node-cron-2',
  },
];
