import type { Mutant } from './mutant.js';

export const memoryMutants: readonly Mutant[] = [
  {
    name: 'the in-memory engine keeps keys that were deleted and compacted',
    file: 'src/transport/memory/engine.ts',
    find: 'this.#store.purge(maxPurgedPerWrite);',
    replace: '',
    test: 'memory-1',
  },
  {
    name: 'the in-memory engine purges all deleted keys in one step',
    file: 'src/transport/memory/engine.ts',
    find: 'this.#store.purge(maxPurgedPerWrite);',
    replace: 'this.#store.purge();',
    test: 'memory-2',
  },
  {
    name: 'a read at the current revision scans the history',
    file: 'src/transport/memory/mvcc.ts',
    find: 'return at >= this.#changedAt ? this.#current.walk(span.first, span.end) : this.#pastPairs(span, at);',
    replace: 'return this.#pastPairs(span, at);',
    test: 'memory-1',
  },
];
