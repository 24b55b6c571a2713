import type { Mutant } from './mutant.js';

export const counterMutants: readonly Mutant[] = [
  {
    name: 'counter: an addition overflows 64 bits',
    file: 'src/counter/counter.ts',
    find: 'isInRange(sum + amount)',
    replace: 'isInRange(amount)',
    test: 'counter-2',
  },
  {
    name: 'ids: the next block is not prefetched',
    file: 'src/counter/ids.ts',
    find: 'this.#left() * 2 <= this.#block',
    replace: 'this.#left() < 0',
    test: 'counter-3',
  },
  {
    name: 'ids: an id outside the reserved block is returned',
    file: 'src/counter/ids.ts',
    find: 'this.#blocks.push({ next: first, end: first + size });',
    replace: 'this.#blocks.push({ next: first, end: first + size + 1n });',
    test: 'counter-4',
  },
  {
    name: 'counter: a comparison fails because of a stale cached value',
    file: 'src/counter/stored-number.ts',
    find: 'value = next(before);\n      if',
    replace: 'if',
    test: 'counter-1',
  },
  {
    name: 'counter: an addition overwrites a concurrent change',
    file: 'src/counter/stored-number.ts',
    find: "if: [compare.modRevision(this.key, '=', modRevision)],",
    replace: 'if: [],',
    test: 'counter-1',
  },
  {
    name: 'counter: the cached value is kept after the cluster is replaced',
    file: 'src/counter/stored-number.ts',
    find: 'if (this.#generation !== store.generation) this.#cached = absent;',
    replace: '',
    test: 'store-38',
  },
];
