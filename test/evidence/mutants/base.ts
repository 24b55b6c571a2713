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
];
