import { expect, it } from 'vitest';
import { select } from './selection.js';

const simulation = { workload: 'mutex', size: 'micro', rule: 'I1' } as const;
const mutants = [
  { name: 'no guard', file: 'src/lock/mutex.ts' },
  { name: 'no clock', file: 'src/queue/worker/claim.ts' },
  { name: 'no limit', file: 'src/queue/worker-options.ts' },
].map((mutant) => ({ ...mutant, find: 'a', replace: 'b', simulation }));

it.each([
  [[], ['no guard', 'no clock', 'no limit']],
  [['lock'], ['no guard']],
  [['./src/lock/'], ['no guard']],
  [['src/queue/worker'], ['no clock']],
  [['queue/worker-options.ts'], ['no limit']],
  [
    ['clock', 'queue'],
    ['no clock', 'no limit'],
  ],
])('the filters %j select %j', (filters, names) => {
  expect(select(mutants, filters).map(({ name }) => name)).toEqual(names);
});

it('a filter that matches nothing is an error, even if another filter matches', () => {
  expect(() => select(mutants, ['lock', 'src/lok'])).toThrow('src/lok');
});

it('a folder without mutants is an error, even if a name contains it', () => {
  const renamed = mutants.map((mutant) => ({ ...mutant, name: 'no client' }));
  expect(() => select(renamed, ['cli'])).toThrow('"cli"');
});
