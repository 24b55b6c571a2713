import { describe, expect, it } from 'vitest';
import { FirstJobs, maxFirstJobs } from '../../src/queue/worker/first-jobs.js';
import { Lane } from '../../src/queue/model/lane.js';
import type { WaitingJob } from '../../src/queue/model/search.js';

function job(number: number, priority = 0): WaitingJob {
  const lane = new Lane('ready/', 'floor/', priority);
  const id = String(number);
  return {
    id,
    lane,
    key: lane.keyOf(BigInt(number), 0, id),
    modRevision: 1n,
    record: { failures: 0, crashes: 0 },
  };
}

const ids = (jobs: FirstJobs): string[] => jobs.all.map(({ id }) => id);

describe('the known first jobs', () => {
  it('are ordered by priority, then by key', () => {
    const jobs = new FirstJobs();
    jobs.reset([], 16);

    for (const each of [job(5), job(3), job(9, 1), job(4), job(7, 1)]) jobs.put(each);

    expect(ids(jobs)).toEqual(['7', '9', '3', '4', '5']);
    expect(jobs.isTruncated).toBe(false);
  });

  it('omit a job beyond a truncated search result, because unknown jobs may precede it #queue-8', () => {
    const jobs = new FirstJobs();
    jobs.reset([job(2), job(5)], 2);

    jobs.put(job(90));
    jobs.put(job(3));
    jobs.remove(job(2).key);
    jobs.remove(job(3).key);
    jobs.remove(job(5).key);
    jobs.put(job(91));

    expect(ids(jobs)).toEqual([]);
    expect(jobs.isTruncated).toBe(true);
  });

  it('have no gaps after they overflow maxFirstJobs', () => {
    const jobs = new FirstJobs();
    jobs.reset([], 16);
    for (let i = 0; i <= maxFirstJobs; i++) jobs.put(job(i));
    expect(jobs.isTruncated).toBe(true);

    for (let i = 0; i < maxFirstJobs; i++) jobs.remove(job(i).key);
    jobs.put(job(5_000));

    expect(ids(jobs)).toEqual([]);
  });

  it('are empty before the first search', () => {
    const jobs = new FirstJobs();
    jobs.put(job(1));
    expect(ids(jobs)).toEqual([]);
  });

  it('list a job once even if it is added twice', () => {
    const jobs = new FirstJobs();
    jobs.reset([job(1)], 16);
    jobs.put(job(1));
    expect(ids(jobs)).toEqual(['1']);
  });
});
