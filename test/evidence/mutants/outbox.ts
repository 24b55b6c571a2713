import type { Mutant } from './mutant.js';

export const outboxMutants: readonly Mutant[] = [
  {
    name: 'refused rows hold up the outbox',
    file: 'src/outbox/batches.ts',
    find: ' + Math.min(this.#rejected.size, maxRejected)',
    replace: '',
    test: 'outbox-6',
  },
  {
    name: 'a new leader of an outbox forgets what was enqueued',
    file: 'src/outbox/checkpoint.ts',
    find: 'return { ids, modRevision',
    replace: 'return { ids: [], modRevision',
    test: 'outbox-1',
  },
  {
    name: 'an outbox at rest keeps ids to remove',
    file: 'src/outbox/relay.ts',
    find: ' || checkpoint.ids.length > 0',
    replace: '',
    test: 'outbox-5',
  },
  {
    name: 'enqueues a row that has survived remove',
    file: 'src/outbox/relay.ts',
    find: 'if (unremoved)',
    replace: 'if (false)',
    test: 'outbox-4',
  },
  {
    name: 'enqueues rows although the checkpoint has moved',
    file: 'src/outbox/relay.ts',
    find: '[unchanged, ',
    replace: '[',
    test: 'outbox-3',
  },
  {
    name: 'enqueues rows without leading',
    file: 'src/outbox/relay.ts',
    find: '...leadership.guard(), ',
    replace: '',
    test: 'outbox-2',
  },
  {
    name: 'enqueues rows into a queue that has just filled',
    file: 'src/outbox/relay.ts',
    find: '...room.if, ',
    replace: '',
    test: 'outbox-7',
  },
  {
    name: 'removes rows that the store has refused',
    file: 'src/outbox/relay.ts',
    find: 'if (succeeded)',
    replace: 'if (true)',
    test: 'outbox-7',
  },
];
