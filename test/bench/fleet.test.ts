import { createRequire } from 'node:module';
import { expect, it } from 'vitest';
import { type FleetFigures, runFleet } from '../support/fleet.js';

const load = createRequire(new URL('../../bench/fleet/', import.meta.url));
const { parseArguments } = load('./arguments.js') as { parseArguments: (args: string[]) => unknown };
const { figuresOf } = load('./figures.js') as { figuresOf: (shape: object, history: object) => FleetFigures };
const { defaults } = load('./shape.js') as { defaults: object };

it('a fleet in virtual time has the same figures for the same seed', async () => {
  const shape = { workers: 4, load: 0.5, jobs: 20 };
  const figures = await runFleet(shape);

  expect(figures).toMatchObject({ idealPerSecond: 10, faults: 0 });
  expect(await runFleet(shape)).toEqual(figures);
  expect(await runFleet({ ...shape, seed: 2 })).not.toEqual(figures);
});

it.each([
  ['jobs in order', [0, 1, 2], 0],
  ['concurrently enqueued jobs in either order', [1, 0, 2], 0],
  ['a job that overtakes', [0, 2, 1], 1],
  ['a job that starts twice', [0, 1, 1, 2], 1],
])('the fleet benchmark counts the faults of %s', (_, order, faults) => {
  const jobs = [2, 2, 3].map((precedes, value) => ({ value, precedes, queue: 0, options: {}, dueAt: 0 }));
  const starts = order.map((value, at) => ({
    worker: 0,
    job: jobs[value],
    token: BigInt(at + 1),
    at,
    ms: 1,
  }));

  expect(figuresOf(defaults, { jobs, starts, errors: 0, from: 0, to: 10 }).faults).toBe(faults);
});

it.each([
  ['throttled', [0, 1_000], 0],
  ['throttled', [0, 1_000, 1_900], 1],
  ['paused', [0], 1],
])('the fleet benchmark counts the faults of a %s group with starts at %j', (limit, times, faults) => {
  const shape = { ...defaults, throttled: 25 }; // one start per second each
  const starts = times.map((at) => ({ worker: 0, job: { limit, options: { group: 'g' } }, at, ms: 1 }));

  expect(figuresOf(shape, { jobs: [], starts, errors: 0, from: 0, to: 2_000 }).faults).toBe(faults);
});

it("the fleet benchmark measures a worker's share by its concurrency", () => {
  const shape = { ...defaults, workers: 2, large: 1, largeConcurrency: 3 };
  const starts = [0, 1].map((worker) => ({ worker, job: { options: {} }, at: 0, ms: 10 }));

  expect(figuresOf(shape, { jobs: [], starts, errors: 0, from: 0, to: 10 }).leastPercent).toBeCloseTo(
    200 / 3,
  );
});

it.each([
  ['stedy', 'steady'],
  ['worker=5', 'workers'],
  ['workers=5,many', 'many'],
  ['workers=0', 'workers'],
  ['kind=semaphore', 'maxRunning'],
  ['workers=4 joining=4', 'joining'],
  ['concurrency=5 batch=2', 'multiple'],
  ['maxTxnOps=32 --real', 'virtual time'],
  ['--rounds 0', '--rounds'],
  ['--peers checkout', 'BENCH_CHECKOUT'],
  ['--peers bullmq', '--real'],
  ['crash --real', 'crashed'],
  ['stall --real', 'stalled'],
  ['stall crashed=0.8', 'less than 1'],
  ['counter --real', '--peers'],
])('the fleet benchmark rejects "%s", and mentions %s', (args, hint) => {
  expect(() => parseArguments(args.split(' '))).toThrow(hint);
});
