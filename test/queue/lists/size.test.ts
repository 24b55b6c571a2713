import { describe, expect, it } from 'vitest';
import type { World } from '../../../src/testing/index.js';
import { openWorld } from '../../contract/backlogs.js';
import { largestVisit, type VisitingRequest, visitsDuring } from '../../support/visits.js';
import { Fleet } from './fleet.js';

describe('200 workers', () => {
  it.each([
    ['a backlog', 1, 4_000],
    ['70% load', 300, 14],
  ])('all get jobs from %s, for a few requests each', async (_, rounds, jobsPerRound) => {
    await using fleet = await Fleet.open({ workers: 200, handlerMs: 200 });
    const { world } = fleet;
    const jobs = rounds * jobsPerRound;
    const before = fleet.requests;
    const startedAt = world.now();
    for (let round = 0; round < rounds; round++) {
      await fleet.enqueue(jobsPerRound);
      await world.advance(10);
    }
    while (fleet.starts.length < jobs && world.now() - startedAt < 30_000) await world.advance(100);
    const elapsedMs = world.now() - startedAt;
    await world.advance(300);

    const shares = [...Map.groupBy(fleet.starts, ({ worker }) => worker).values()].map(
      ({ length }) => length,
    );
    expect(new Set(fleet.starts.map(({ job }) => job)).size).toBe(jobs);
    expect(fleet.starts).toHaveLength(jobs);
    expect(shares).toHaveLength(200);
    expect((fleet.requests - before) / jobs).toBeLessThan(3);
    expect(elapsedMs).toBeLessThan(6_500);
  });
});

/** Returns the requests of a new worker that runs 10,000 jobs of a backlog, while another client uses a lock. */
async function workBesideLock(world: World): Promise<readonly VisitingRequest[]> {
  const [worker, locker] = [await world.client(), await world.client()];
  world.latency(worker, { requestMs: 5, replyMs: 5 });
  const stop = new AbortController();
  const { signal } = stop;
  let left = 10_000;
  const handler = (): void => {
    if (--left === 0) stop.abort();
  };
  const lock = async (): Promise<void> => {
    while (!signal.aborted) await locker.mutex('m').run(() => world.sleep(locker, 50));
  };
  const options = { concurrency: 50, signal, drain: true };
  return visitsDuring(world, () =>
    world.run(Promise.all([worker.queue('q').work(handler, options), lock()])),
  );
}

it.each([
  { ids: 'generated', size: 200_000, lists: 2_000 },
  { ids: 'chosen', size: 30_000, lists: 30_000 },
])('a worker visits the lists of $size jobs with $ids ids once', async ({ ids, size, lists }) => {
  await using world = await openWorld();
  const queue = (await world.client()).queue('q');
  for (let first = 0; first < size; first += 100) {
    const idOf = (i: number): object => (ids === 'chosen' ? { id: `${first + i}` } : {});
    await world.run(queue.enqueueAll(Array.from({ length: 100 }, (_, i) => ({ value: 0, ...idOf(i) }))));
  }

  const requests = await workBesideLock(world);

  expect(requests.filter(({ keys }) => keys > 0.8 * lists)).toHaveLength(1);
  expect(requests.filter(({ isWrite, keys }) => isWrite && keys > 256)).toEqual([]);
});

it('the jobs of one large call are counted in slices', async () => {
  await using world = await openWorld();
  const queue = (await world.client()).queue('q');
  await world.run(queue.enqueueAll(Array.from({ length: 10_000 }, () => ({ value: 0 }))));

  const requests = await visitsDuring(world, () => world.run(queue.inspect()));

  expect(largestVisit(requests).keys).toBeLessThan(10_000 / 4);
});
