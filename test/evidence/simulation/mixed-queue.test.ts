import { describe, expect, it } from 'vitest';
import { Random } from '../../../src/testing/random.js';
import { limitedQueue } from '../workload/limited-queue.js';
import { expectedRows, mixedQueue, recentEvents } from '../workload/mixed-queue.js';
import { drawDefaults } from '../workload/mixed/limit.js';
import { Batch } from './batch.js';
import { drawUnconfigured } from './plan.js';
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
});
