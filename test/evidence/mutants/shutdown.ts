import type { Mutant } from './mutant.js';

export const shutdownMutants: readonly Mutant[] = [
  {
    name: 'shutdown: close crashes a process that has not awaited work()',
    file: 'src/queue/queue.ts',
    find: 'handledOnClose(this.#connection, this.#work(handler, options))',
    replace: 'this.#work(handler, options)',
    test: 'shutdown-1',
  },
  {
    name: 'shutdown: close crashes a process that has not awaited lead()',
    file: 'src/election/election.ts',
    find: 'handledOnClose(this.#connection, leading)',
    replace: 'leading',
    test: 'shutdown-1',
  },
  {
    name: 'shutdown: close crashes a process that has not awaited its shards',
    file: 'src/membership/shards.ts',
    find: 'handledOnClose(this.#connection, this.#run(work, options))',
    replace: 'this.#run(work, options)',
    test: 'shutdown-1',
  },
  {
    name: 'shutdown: close crashes a process that has not awaited its outbox relay',
    file: 'src/outbox/relay-outbox.ts',
    find: 'handledOnClose(Queue.contextOf(queue).connection, relaying)',
    replace: 'relaying',
    test: 'shutdown-1',
  },
  {
    name: 'shutdown: a caller that awaits does not get the ClosedError',
    file: 'src/hold/handled-on-close.ts',
    find: 'result.catch(() => {});',
    replace: 'return;',
    test: 'shutdown-1',
  },
  {
    name: 'shutdown: a call on a closed Conclave fails silently',
    file: 'src/hold/handled-on-close.ts',
    find: 'if (closed.aborted) return call;',
    replace: '',
    test: 'shutdown-2',
  },
  {
    name: 'shutdown: any error during close is marked as handled',
    file: 'src/hold/handled-on-close.ts',
    find: " && isConclaveError(error, 'CLOSED')",
    replace: '',
    test: 'shutdown-3',
  },
  {
    name: 'shutdown: the ClosedError of another Conclave is marked as handled',
    file: 'src/hold/handled-on-close.ts',
    find: 'closing.aborted && ',
    replace: '',
    test: 'shutdown-4',
  },
];
