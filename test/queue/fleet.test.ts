import { expect, it } from 'vitest';
import { runFleet } from '../support/fleet.js';
import { byFormat } from '../support/queue-format.js';

// capacity.md: many-workers
it('a fleet with idle workers starts 700 jobs per second promptly', async () => {
  const figures = await runFleet({ workers: 40, concurrency: 5, load: 0.7, warmUpMs: 400 });

  expect(figures.faults).toBe(0);
  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(97);
  expect(figures.p50Ms).toBeLessThanOrEqual(40);
  expect(figures.p99Ms).toBeLessThanOrEqual(75);
  expect(figures.requests).toBeLessThanOrEqual(5.5);
  expect(figures.events).toBeLessThanOrEqual(byFormat(10, 25)); // the two mirrors see every change
  expect(figures.cost).toBeLessThanOrEqual(5.3);
});

it('a job in a fleet of workers with one runner costs about six requests', async () => {
  const figures = await runFleet({ load: 0.7, jobs: 300 });

  expect(figures.requests).toBeLessThanOrEqual(6.3);
  expect(figures.watches).toBeLessThanOrEqual(2);
  expect(figures.events).toBeLessThanOrEqual(byFormat(6, 28));
  expect(figures.cost).toBeLessThanOrEqual(8);
});

it('a backlog keeps the runners of near and far workers busy', async () => {
  const figures = await runFleet({ jobs: 250 });

  expect(figures.faults).toBe(0);
  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(92);
  expect(figures.requests).toBeLessThanOrEqual(byFormat(2.7, 3)); // a long job needs an offer and a claim
  expect(figures.kB).toBeLessThanOrEqual(6.5);
});

// capacity.md: many-workers
it.each([
  ['a concurrency of 50', { workers: 8, concurrency: 50, joining: 4, handlerMs: 1_000 }],
  ['a concurrency of 200', { workers: 4, concurrency: 200, joining: 1, handlerMs: 1_000 }],
  [
    'mixed concurrencies',
    { workers: 17, concurrency: 4, large: 1, largeConcurrency: 40, joining: 1, handlerMs: 200 },
  ],
  [
    'batches',
    { workers: 17, concurrency: 8, batch: 2, large: 1, joining: 1, largeConcurrency: 60, handlerMs: 300 },
  ],
  [
    'a limit of 32 operations',
    { workers: 8, concurrency: 50, joining: 4, maxTxnOps: 32, handlerMs: 400, nearMs: 1, farMs: 10 },
  ],
])('workers that join a busy fleet get their share, with %s', async (_, shape) => {
  const figures = await runFleet({ nearMs: 5, farMs: 25, jobs: 0, ...shape });

  expect(figures.faults).toBe(0);
  expect(figures.leastPercent).toBeGreaterThanOrEqual(70);
  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(byFormat(80, 78)); // up to 3 round trips between long jobs
});

it('a burst is spread over near and far workers', async () => {
  const figures = await runFleet({ burst: 50, concurrency: 5, handlerMs: 2_000 });

  expect(figures).toMatchObject({ faults: 0, started: 50 });
  expect(figures.unused).toBeLessThanOrEqual(5);
  expect(figures.p99Ms).toBeLessThanOrEqual(200);
});

it('dead idle workers do not hold up the others while busy ones keep claiming', async () => {
  const figures = await runFleet({ load: 0.3, crashed: 0.3, jobs: 300 });

  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(97);
  expect(figures.p99Ms).toBeLessThanOrEqual(500);
});

it('the jobs keep starting promptly when half of 100 workers die', async () => {
  const figures = await runFleet({ workers: 100, load: 0.3, crashed: 0.5, jobs: 300, warmUpMs: 400 });

  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(97);
  expect(figures.p50Ms).toBeLessThanOrEqual(40);
  expect(figures.p99Ms).toBeLessThanOrEqual(byFormat(500, 750)); // format 2 also replaces the dispatcher
});

it('too many workers for their etcd do not reduce the throughput', async () => {
  const figures = await runFleet({ workers: 200, etcdMs: 0.3, warmUpMs: 1_500 });

  expect(figures.faults).toBe(0);
  expect(figures.perSecond).toBeGreaterThanOrEqual(450);
  expect(figures.kB).toBeLessThanOrEqual(18);
});

it('rate-limited and paused tenants do not delay the others, and their jobs cost no more than twice as much', async () => {
  const fleet = { workers: 10, groupConcurrency: 4, heldJobs: 50, jobs: 150 };
  const others = { load: 0.5, tenants: 90 };
  const limited = { throttled: 5, paused: 5 };

  const ordinary = await runFleet({ ...fleet, ...others });
  const both = await runFleet({ ...fleet, ...others, ...limited });
  const throttled = await runFleet({ ...fleet, ...limited, jobs: 50 });

  expect([both.faults, throttled.faults]).toEqual([0, 0]);
  expect(both.percentOfIdeal).toBeGreaterThanOrEqual(97);
  expect(both.p50Ms).toBeLessThanOrEqual(1.5 * ordinary.p50Ms);
  // With 150 jobs, the p99 is the second longest delay, and this ratio varies from 0.5 to 3.6 with the seed.
  expect(both.p99Ms).toBeLessThanOrEqual(4 * ordinary.p99Ms);
  expect(throttled.percentOfIdeal).toBeGreaterThanOrEqual(95);
  expect(throttled.requests).toBeLessThanOrEqual(2 * ordinary.requests);
});
