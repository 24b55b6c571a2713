import { expect, it } from 'vitest';
import { percentile, ScenarioReport } from './scenario.js';

it('a percentile is the smallest sample that the given fraction of samples does not exceed', () => {
  const times = Array.from({ length: 200 }, (_, i) => 200 - i);
  expect([0.5, 0.99, 1].map((share) => percentile(times, share))).toEqual([100, 198, 200]);
  expect(percentile([3, 1, 2], 0.5)).toBe(2);
  expect(percentile([1, 9], 0.99)).toBe(9);
  expect(percentile([], 0.5)).toBeNaN();
});

it('omits p99 for fewer than 100 samples', () => {
  const report = new ScenarioReport('scenario', 1);
  report.spread('few', [1, 2, 9]);
  report.spread('none', []);
  report.spread(
    'many',
    Array.from({ length: 100 }, (_, i) => i + 1),
  );
  expect(report.figures).toEqual({
    few: 'p50 2 ms, max 9 ms (3)',
    none: 'none',
    many: 'p50 50 ms, p99 99 ms, max 100 ms (100)',
  });
});
