import type { Mutant } from './mutant.js';

export const baseMutants: readonly Mutant[] = [
  {
    name: 'a listener that throws skips the remaining listeners',
    file: 'src/base/call-listener.ts',
    find: 'void Promise.reject(error);',
    replace: 'throw error;',
    test: 'throwing-listener',
  },
  {
    name: 'registry: a name in use is forgotten',
    file: 'src/base/registry.ts',
    find: 'if (--entry.users === 0) this',
    replace: 'this',
    test: 'registry-users',
  },
  {
    name: 'registry: a name that is used again still counts as idle',
    file: 'src/base/registry.ts',
    find: 'this.#idle.delete(name);',
    replace: '',
    test: 'registry-idle',
  },
  {
    name: 'call order: an aborted call lets later calls overtake',
    file: 'src/base/call-order.ts',
    find: 'calls.settled?.then(() => ended) ?? ended',
    replace: 'ended',
    test: 'call-order',
  },
  {
    name: 'backlog: an update times out during a callback',
    file: 'src/base/backlog.ts',
    find: 'this.#callbacks > 0',
    replace: 'false',
    test: 'backlog-callback',
  },
  {
    name: 'backlog: overdue calls never time out once the backlog has advanced',
    file: 'src/base/backlog.ts',
    find: 'this.#advancedAt = this.#now();',
    replace: 'this.#advancedAt = Infinity;',
    test: 'backlog-stall',
  },
  {
    name: 'backlog: a blocked event loop fails every pending call',
    file: 'src/base/backlog.ts',
    find: 'now + this.#timeoutMs / stepsPerTimeout',
    replace: 'now + this.#timeoutMs',
    test: 'backlog-blocked',
  },
];
