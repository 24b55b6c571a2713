import { expect, it } from 'vitest';
import { runFleet } from '../support/fleet.js';

// capacity.md: many-workers
it('a fleet with idle workers starts 700 jobs per second promptly #fleet-steady', async () => {
  const figures = await runFleet({ workers: 40, concurrency: 5, load: 0.7, warmUpMs: 400 });

  expect(figures.faults).toBe(0);
  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(97);
  expect(figures.p50Ms).toBeLessThanOrEqual(40);
  expect(figures.p99Ms).toBeLessThanOrEqual(75);
  expect(figures.requests).toBeLessThanOrEqual(7);
  expect(figures.events).toBeLessThanOrEqual(10);
});

it('a backlog keeps the slots of near and far workers in use #fleet-backlog', async () => {
  const figures = await runFleet({ jobs: 250 });

  expect(figures.faults).toBe(0);
  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(92);
  expect(figures.requests).toBeLessThanOrEqual(2.7);
});

it('a burst is spread over near and far workers', async () => {
  const figures = await runFleet({ burst: 50, concurrency: 5, handlerMs: 2_000 });

  expect(figures).toMatchObject({ faults: 0, started: 50 });
  expect(figures.unused).toBeLessThanOrEqual(5);
  expect(figures.p99Ms).toBeLessThanOrEqual(200);
});

it('dead idle workers do not hold up the others while busy ones keep claiming #fleet-crash', async () => {
  const figures = await runFleet({ load: 0.3, crashed: 0.3, jobs: 300 });

  expect(figures.percentOfIdeal).toBeGreaterThanOrEqual(97);
  expect(figures.p99Ms).toBeLessThanOrEqual(500);
});

it('too many workers for their etcd do not reduce the throughput #fleet-overload', async () => {
  const figures = await runFleet({ workers: 200, etcdMs: 0.3, warmUpMs: 1_500 });

  expect(figures.faults).toBe(0);
  expect(figures.perSecond).toBeGreaterThanOrEqual(450);
});
