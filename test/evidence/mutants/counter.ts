import type { Mutant } from './mutant.js';

export const counterMutants: readonly Mutant[] = [
  {
    name: 'adds beyond 64 bits',
    file: 'src/counter/counter.ts',
    find: 'isInRange(sum + amount)',
    replace: 'isInRange(amount)',
    test: 'counter-2',
  },
  {
    name: 'reserves ids when none is left',
    file: 'src/counter/ids.ts',
    find: 'this.#left() * 2 <= this.#block',
    replace: 'this.#left() < 0',
    test: 'counter-3',
  },
  {
    name: 'gives ids out before they are reserved',
    file: 'src/counter/ids.ts',
    find: 'this.#blocks.push({ next: first, end: first + size });',
    replace: 'this.#blocks.push({ next: first, end: first + size + 1n });',
    test: 'counter-4',
  },
  {
    name: 'says no to a comparison by an old value',
    file: 'src/counter/stored-number.ts',
    find: 'value = next(before);\n      if',
    replace: 'if',
    test: 'counter-1',
  },
  {
    name: 'adds to a counter that others have changed',
    file: 'src/counter/stored-number.ts',
    find: "if: [compare.modRevision(this.key, '=', modRevision)],",
    replace: 'if: [],',
    test: 'counter-1',
  },
  {
    name: 'a number of another store is taken for one that was seen',
    file: 'src/counter/stored-number.ts',
    find: 'if (this.#generation !== store.generation) this.#cached = absent;',
    replace: '',
    test: 'store-38',
  },
];
