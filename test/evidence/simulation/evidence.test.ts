import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { type Run, withRun } from './evidence.js';
import { partsOf, type PartsOptions } from './parts.js';

const page = [
  '| First <!-- id: first --> | 1 passed | aaa | `one` |',
  '| Second <!-- id: second --> | 2 passed | aaa | `two` |',
].join('\n');
const run: Run = {
  part: 'second',
  checks: [
    { name: 'a', state: 'passed' },
    { name: 'b', state: 'failed' },
  ],
  commit: 'bbb',
  command: 'again',
};

it('a run replaces the result, commit and command of its own row only', () => {
  expect(withRun(page, run).split('\n')).toEqual([
    '| First <!-- id: first --> | 1 passed | aaa | `one` |',
    '| Second <!-- id: second --> | 1 passed, 1 failed | bbb | `again` |',
  ]);
});

it('a run of a part without a row is an error', () => {
  expect(() => withRun(page, { ...run, part: 'third' })).toThrow('third');
});

it('evidence.md has a row for every part', () => {
  const ids = readFileSync('docs/internals/evidence.md', 'utf8').match(/(?<=<!-- id: )\S+/g);
  expect(ids?.sort()).toEqual(Object.keys(partsOf({ workloads: [] } as unknown as PartsOptions)).sort());
});
