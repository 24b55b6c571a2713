import { describe, expect, it } from 'vitest';
import { expectedRows, mixedQueue } from '../workload/mixed-queue.js';
import { Batch } from './batch.js';
import { mixedQueueOf } from './released.js';
import { survey } from './survey.js';

describe('the mixed queue workload', () => {
  it('reaches every row of the transition table without a violation', async () => {
    const batch = new Batch(mixedQueue);
    const missing = (): string[] => expectedRows.filter((row) => !batch.sometimes.counts.has(row));
    for (let seed = 1; seed <= 100 && missing().length > 0; seed++) await batch.play(seed, 'micro');
    expect(batch.failure?.summary).toBeUndefined();
    expect(missing()).toEqual([]);
  });

  it.each([
    ['a mutated value that is stored', 4, 'table', 'wrong value'],
    ['an older replace that wins', 4, 'replace', 'after that of'],
    ['a replace that ignores its options', 1, 'table', 'as replace, it has the wrong options'],
    ['an un-awaited ack that drops its next job', 1, 'ack', 'next job'],
  ])('finds %s in eed2243', async (_, seed, rule, text) => {
    const findings = await survey(mixedQueueOf(['eed2243']), seed, seed);
    expect(findings.filter((finding) => finding.rule === rule && finding.what.includes(text))).not.toEqual(
      [],
    );
  });

  // guarantees.md: no-job-lost
  it('loses no job and claims none twice while eed2243 shares the queue', async () => {
    expect(await survey(mixedQueueOf(['eed2243', 'current']), 1, 10)).toEqual([]);
  });
});
