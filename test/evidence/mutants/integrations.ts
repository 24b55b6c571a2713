import type { Mutant } from './mutant.js';

export const integrationMutants: readonly Mutant[] = [
  {
    name: 'node-cron: an occurrence that is already in the log is claimed',
    file: 'src/integrations/node-cron/run-log.ts',
    find: 'if (keys.includes(key)) return false;',
    replace: '',
    test: 'node-cron-1',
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
    name: 'outbox: rows are enqueued even though the checkpoint has changed',
    file: 'src/integrations/outbox/relay.ts',
    find: '[unchanged, ',
    replace: '[',
    test: 'outbox-3',
  },
  {
    name: 'outbox: a former leader enqueues rows',
    file: 'src/integrations/outbox/relay.ts',
    find: '...leadership.guard(), ',
    replace: '',
    test: 'outbox-2',
  },
  {
    name: 'outbox: rows are enqueued into a queue that has just become full',
    file: 'src/integrations/outbox/relay.ts',
    find: '...sizeGuard.if, ',
    replace: '',
    test: 'outbox-7',
  },
];
