import { describe, expect, it } from 'vitest';
import { Random } from '../../../src/testing/random.js';
import { limitedQueue } from '../workload/limited-queue.js';
import { expectedRows, mixedQueue, recentEvents } from '../workload/mixed-queue.js';
import { drawDefaults } from '../workload/mixed/limit.js';
import { Batch } from './batch.js';
import { drawUnconfigured } from './plan.js';
import { mixedQueueOf } from './released.js';
import { run } from './run.js';
import { survey } from './survey.js';

describe('the mixed queue workload', () => {
  it('reaches every row of the transition table, and trims and clears records, without a violation', async () => {
    const batch = new Batch(mixedQueue);
    const missing = (): string[] =>
      [...expectedRows, ...recentEvents].filter((row) => !batch.sometimes.counts.has(row));
    for (let seed = 1; seed <= 100 && missing().length > 0; seed++) await batch.runSeed(seed, 'micro');
    expect(batch.failure?.summary).toBeUndefined();
    expect(missing()).toEqual([]);
  });

  // guarantees.md: limits-at-claim
  // guarantees.md: pause-not-shortened
  it('obeys limits that keep changing', async () => {
    expect(await survey(limitedQueue, 1, 3)).toEqual([]);
  });

  it("does not wait for the cleanup of the workers' own group rate", async () => {
    const seed = 1798821433;
    expect(drawDefaults(new Random(seed)).groupRate).toBeDefined();
    const plan = drawUnconfigured({ ...limitedQueue, usesKeepRecent: false }, 'micro', seed);
    const { violations, ms } = await run({ ...plan, faults: [] }, limitedQueue);
    expect(violations).toEqual([]);
    expect(ms).toBeLessThan(150_000);
  });

  it('finds known bugs of eed2243', async () => {
    const bugs = {
      'a value that a handler mutated is stored': /^table .*wrong value$/,
      'an older replace wins': /^replace .*after that of/,
      'a replace ignores its options': /^table .*as replace, it has the wrong options/,
      'an un-awaited ack drops its next job': /^ack .*next job/,
    };
    const findings = await survey(mixedQueueOf(['eed2243']), 1, 10);
    const isFound = (pattern: RegExp): boolean =>
      findings.some(({ rule, what }) => pattern.test(`${rule} ${what}`));
    expect(Object.entries(bugs).filter(([, pattern]) => !isFound(pattern))).toEqual([]);
  });

  // guarantees.md: no-job-lost
  it.each([
    ['eed2243', 10],
    ['26dedad', 3],
    ['6248ebd', 3],
    ['12a7474', 3],
  ])('loses no job and claims none twice while %s shares the queue', async (commit, lastSeed) => {
    expect(await survey(mixedQueueOf([commit, 'current']), 1, lastSeed)).toEqual([]);
  });
});
