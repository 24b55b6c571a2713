import type { Mutant } from './mutant.js';

export const outboxMutants: readonly Mutant[] = [
  {
    name: 'outbox: rejected rows block the other rows',
    file: 'src/outbox/batches.ts',
    find: ' + Math.min(this.#rejected.size, maxRejected)',
    replace: '',
    test: 'outbox-6',
  },
  {
    name: 'outbox: a new leader forgets which rows were enqueued',
    file: 'src/outbox/checkpoint.ts',
    find: 'return { ids, modRevision',
    replace: 'return { ids: [], modRevision',
    test: 'outbox-1',
  },
  {
    name: 'outbox: an idle relay keeps the ids of removed rows in its checkpoint',
    file: 'src/outbox/relay.ts',
    find: ' || checkpoint.ids.length > 0',
    replace: '',
    test: 'outbox-5',
  },
  {
    name: 'outbox: a row that remove did not delete is enqueued again',
    file: 'src/outbox/relay.ts',
    find: 'if (unremoved)',
    replace: 'if (false)',
    test: 'outbox-4',
  },
  {
    name: 'outbox: rows are enqueued even though the checkpoint has changed',
    file: 'src/outbox/relay.ts',
    find: '[unchanged, ',
    replace: '[',
    test: 'outbox-3',
  },
  {
    name: 'outbox: a former leader enqueues rows',
    file: 'src/outbox/relay.ts',
    find: '...leadership.guard(), ',
    replace: '',
    test: 'outbox-2',
  },
  {
    name: 'outbox: rows are enqueued into a queue that has just become full',
    file: 'src/outbox/relay.ts',
    find: '...room.if, ',
    replace: '',
    test: 'outbox-7',
  },
  {
    name: 'outbox: rows are removed even though their transaction failed',
    file: 'src/outbox/relay.ts',
    find: 'if (succeeded)',
    replace: 'if (true)',
    test: 'outbox-7',
  },
];
