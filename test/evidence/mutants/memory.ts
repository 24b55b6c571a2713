import type { Mutant } from './mutant.js';

export const memoryMutants: readonly Mutant[] = [
  {
    name: 'the embedded engine keeps what was deleted and compacted',
    file: 'src/memory/engine.ts',
    find: 'this.#store.purge(maxPurgedPerWrite);',
    replace: '',
    test: 'memory-1',
  },
  {
    name: 'the embedded engine forgets everything at once',
    file: 'src/memory/engine.ts',
    find: 'this.#store.purge(maxPurgedPerWrite);',
    replace: 'this.#store.purge();',
    test: 'memory-2',
  },
  {
    name: 'a read of the present walks the past',
    file: 'src/memory/mvcc.ts',
    find: 'return at >= this.#changedAt ? this.#current.walk(span.first, span.end) : this.#pastPairs(span, at);',
    replace: 'return this.#pastPairs(span, at);',
    test: 'memory-1',
  },
];
