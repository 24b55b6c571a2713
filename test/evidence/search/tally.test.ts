import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../../project/program.js';
import type { Regression } from '../simulation/corpus.js';
import { lastFixOf, readLastFix, type Tally, tallyIn, withFix, withSearch } from './tally.js';

const empty = 'before\n| old | 0 | 0.00 <!-- tally: 0 ms --> | 0 | none |\nafter';
const part: Tally = { lastFix: 'old', seeds: 700, cpuMs: 35_999, failed: 1, commit: 'abc' };
const entry = (bugOf: string, seed: number): Regression =>
  ({ bugOf, plan: { workload: 'mutex', seed } }) as Regression;

it('evidence.md counts from the last fix in corpus.json', () => {
  const { lastFix } = tallyIn(readFileSync(join(root, 'docs/internals/evidence.md'), 'utf8'));
  expect(lastFix, 'run `npm run search -- --reset`, and commit evidence.md').toBe(readLastFix(root));
});

it('searches add up without rounding drift', () => {
  expect(Array.from({ length: 100 }, () => part).reduce(withSearch, empty)).toBe(
    'before\n| old | 70,000 | 0.99 <!-- tally: 3599900 ms --> | 100 | abc |\nafter',
  );
});

it('a search after a new fix restarts the tally', () => {
  const next = { ...part, lastFix: 'new', seeds: 5, commit: 'def' };
  expect(tallyIn(withSearch(withSearch(empty, part), next))).toEqual(next);
});

it('a reset clears the tally only if there is a new fix', () => {
  const page = withSearch(empty, part);
  expect(withFix(page, 'old')).toBe(page);
  expect(withFix(page, 'new')).toBe(empty.replace('old', 'new'));
});

it('every new corpus entry is a new fix, wherever it is inserted, unless it corrects a checker', () => {
  const fix = entry('library', 1);
  const before = lastFixOf([fix]);
  expect(lastFixOf([fix, entry('checker', 2)])).toBe(before);
  expect(lastFixOf([fix, entry('library', 2)])).not.toBe(before);
  expect(lastFixOf([fix, entry('guarantee', 2)])).not.toBe(before);
  expect(lastFixOf([entry('library', 2), fix])).not.toBe(before);
});
