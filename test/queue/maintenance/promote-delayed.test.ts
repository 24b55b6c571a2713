import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Queue } from '../../../src/index.js';
import { hex16 } from '../../../src/queue/model/lane.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';
import { completeAll, startMaintenance } from '../pair.js';
import { isCorrection, isPromotion } from '../requests.js';

it('a delayed job is ready on time, even after a watch fell behind a compaction', async () => {
  await using world = await World.open();
  const client = await world.client();
  const producer = (await world.client()).queue('q');
  const queue = client.queue('q');
  const first = queue.receive();
  await producer.enqueue('first');
  await (await world.run(first)).ack();
  await world.advance(31_000);
  world.compactUnderWatches(client);
  await world.advance(1_000);

  const now = 1_700_000_000_000 + world.now();
  await producer.enqueue('x', { runAt: now + 2_000 });
  await world.advance(2_500);

  expect(await producer.inspect()).toMatchObject({ delayed: 0, ready: 1 });
});

// guarantees.md: clock-skew
describe.each([
  ['ahead', 300_000],
  ['behind', -300_000],
])('a worker whose clock is minutes %s', (_, byMs) => {
  it('gets the delay that it specifies', async () => {
    await using world = await World.open();
    const [maintainer, worker] = [await world.client(), await world.client()];
    await startMaintenance(maintainer.queue('q'));
    await world.advance(1_000);
    world.jumpWall(worker, byMs);
    const queue = worker.queue('q');
    const waited = async (): Promise<number> => {
      const before = world.now();
      await (await world.run(queue.receive())).retry({ delayMs: 10_000 });
      return world.now() - before;
    };

    await queue.enqueue('x', { delayMs: 20_000 });

    expect(await waited()).toBeCloseTo(20_000, -3);
    expect(await waited()).toBeCloseTo(10_000, -3);
    expect(await waited()).toBeCloseTo(10_000, -3);
  });
});

// guarantees.md: clock-skew
it('jobs from a process whose clock is behind keep their delay, even if they arrive in quick succession', async () => {
  await using world = await World.open();
  const [maintainer, producer] = [await world.client(), await world.client()];
  await startMaintenance(maintainer.queue('q'));
  await world.advance(1_000);
  world.latency(maintainer, { replyMs: 20 });
  world.jumpWall(producer, -3_600_000);
  const queue = producer.queue('q');
  for (let i = 0; i < 10; i++) {
    await queue.enqueue(i, { delayMs: 600_000 });
    await world.advance(30);
  }
  await world.advance(10_000);

  expect(await queue.inspect()).toMatchObject({ ready: 0, delayed: 10 });
});

it('a late duplicate of the request that promotes a delayed job has no effect', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  const fault = world.repeatRequest(client, { method: 'txn', where: isPromotion, ms: 5_000 });
  await queue.enqueue('x', { delayMs: 1_000 });

  await (await world.run(queue.receive())).ack();
  await world.advance(10_000);

  expect(fault.hasFired).toBe(true);
  expect(await queue.inspect()).toMatchObject({ ready: 0, dead: 0 });
});

it('the cost per job does not grow with the number of jobs that are due at the same time', async () => {
  const walkedFor = async (count: number): Promise<number> => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const runAt = 1_700_000_000_000 + 60_000;
    await queue.enqueueAll(Array.from({ length: count }, (_, value) => ({ value, runAt })));
    await world.advance(30_000);
    await startMaintenance(queue);
    const before = world.engine.keysWalked;
    await world.advance(40_000);
    expect(await queue.inspect()).toMatchObject({ delayed: 0, ready: count });
    return (world.engine.keysWalked - before) / count;
  };

  expect(await walkedFor(800)).toBeLessThan(1.3 * (await walkedFor(100)));
});

it('a delay is correct despite clock skew, even if the request that corrects it is lost', async () => {
  await using world = await World.open();
  const [maintainer, ahead] = [await world.client(), await world.client()];
  const receiving = maintainer.queue('q').receive();
  await world.advance(2_000);
  world.jumpWall(ahead, 300_000);
  const lost = world.dropRequest(maintainer, { method: 'txn', where: isCorrection });
  const putAt = world.now();

  await world.run(ahead.queue('q').enqueue('x', { delayMs: 10_000 }));
  const delivery = await world.run(receiving);

  expect(lost.hasFired).toBe(true);
  expect(world.now() - putAt).toBeGreaterThanOrEqual(9_000);
  expect(world.now() - putAt).toBeLessThan(20_000);
  await world.run(delivery.ack());
});

// guarantees.md: queue-fifo
describe('jobs with one due time keep their enqueue order', () => {
  const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);

  it('across producers, batches and changes', async () => {
    await using world = await World.open();
    const [one, other] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
    const options = (n: number) => ({ id: 9 - n, delayMs: 1_000, group: 'g' });
    for (const n of [0, 1, 2, 3]) await (n % 2 ? one : other).enqueue(n, options(n));
    await one.enqueueAll([4, 5, 6].map((value) => ({ value, ...options(value) })));
    for (const value of [0, 6]) await one.change(9 - value, { value });

    expect(await world.run(completeAll(one, 7))).toEqual(upTo(7));
  });

  it.each([
    ['across the pages of a scan', 1_020, 0],
    ['when their clock skew is corrected', 50, 300_000],
  ])('%s', async (_, count, skewMs) => {
    await using world = await World.open({ trace: false });
    const [worker, producer] = [await world.client(), await world.client()];
    const started: unknown[] = [];
    void worker.queue('q').work(({ value }) => void started.push(value), { concurrency: 50 });
    await world.advance(2_000);
    world.jumpWall(producer, skewMs);

    await producer
      .queue('q')
      .enqueueAll(upTo(count).map((value) => ({ value, id: 9_999 - value, delayMs: 1_000 })));
    await world.advance(2_000);

    expect(started).toEqual(upTo(count));
  });
});

describe.each([300_000, -300_000])('just before a skew of %i ms is corrected', (byMs) => {
  it.each<[string, (queue: Queue) => Promise<unknown>, number]>([
    ['a new value keeps the delay', (queue) => queue.change('a', { value: 1 }), 20_000],
    ['a new priority keeps the delay', (queue) => queue.change('a', { priority: 1 }), 20_000],
    ['a replacement keeps the delay', (queue) => queue.enqueue(1, { id: 'a', replace: true }), 20_000],
    ['a new delay applies', (queue) => queue.change('a', { delayMs: 40_000 }), 40_000],
  ])('%s', async (_, change, delayMs) => {
    await using world = await World.open();
    const [maintainer, producer] = [await world.client(), await world.client()];
    const receiving = maintainer.queue('q').receive();
    await world.advance(2_000);
    world.jumpWall(producer, byMs);
    world.latency(maintainer, { requestMs: 50 });
    const startedAt = world.now();
    await producer.queue('q').enqueue(0, { id: 'a', delayMs: 20_000 });
    await world.advance(10);

    await change(producer.queue('q'));

    const delivery = await world.run(receiving, { limitMs: 400_000 });
    expect(world.now() - startedAt).toBeCloseTo(delayMs, -3);
    await world.run(delivery.ack());
  });
});

// guarantees.md: clock-skew
describe('a stall of the process that runs maintenance', () => {
  it.each([
    [4_000, 3_000],
    [4_000, 10_000],
    [90_000, 60_000],
  ])('of %d ms does not restart a delay of %d ms', async (stallMs, delayMs) => {
    await using world = await World.open({ trace: false });
    const maintainer = await world.client({ keepAlive: 'thread' });
    const receiving = maintainer.queue('q').receive();
    await world.advance(2_000);
    world.stall(maintainer);
    const startedAt = world.now();
    await (await world.client()).queue('q').enqueue(0, { delayMs });
    await world.advance(stallMs);
    world.resume(maintainer);

    await world.run(receiving);

    expect(world.now() - startedAt).toBeCloseTo(Math.max(stallMs, delayMs), -3);
  });

  it('does not hide the skew of a later job', async () => {
    await using world = await World.open({ trace: false });
    const [maintainer, behind] = [await world.client({ keepAlive: 'thread' }), await world.client()];
    const receiving = maintainer.queue('q').receive();
    await world.advance(2_000);
    world.stall(maintainer);
    await world.advance(30_000);
    world.resume(maintainer);
    await world.advance(3_000);
    world.jumpWall(behind, -20_000);
    const startedAt = world.now();

    await behind.queue('q').enqueue(0, { delayMs: 10_000 });
    await world.run(receiving);

    expect(world.now() - startedAt).toBeCloseTo(10_000, -3);
  });
});

// Format 2 compares each delayed job, so it promotes fewer per round trip.
it(`a maintenance process with slow round trips keeps up with ${byFormat(500, 200)} delayed jobs per second`, async () => {
  await using world = await World.open({ trace: false });
  const maintainer = await world.client();
  await startMaintenance(maintainer.queue('q'));
  await world.advance(1_000);
  world.latency(maintainer, { replyMs: 200 });
  const queue = (await world.client()).queue('q');

  for (let step = 0; step < 50; step++) {
    await queue.enqueueAll(Array.from({ length: byFormat(100, 40) }, () => ({ value: 0, delayMs: 1_000 })));
    await world.advance(200);
  }
  await world.advance(2_000);

  expect(await queue.inspect()).toMatchObject({ delayed: 0, ready: byFormat(5_000, 2_000) });
});

it.each([128, 32])(
  '1,200 jobs that are due together keep their order, with --max-txn-ops=%d',
  async (maxTxnOps) => {
    await using world = await World.open({ trace: false });
    world.engine.maxTxnOps = maxTxnOps;
    const queue = (await world.client()).queue<number>('q');
    const values = Array.from({ length: 1_200 }, (_, i) => i);
    const runAt = 1_700_000_000_000 + world.now() + 5_000;
    const priorityOf = (value: number) => 9 - Math.floor(value / 120);
    await queue.enqueueAll(values.map((value) => ({ value, runAt, priority: priorityOf(value) })));
    const errors: unknown[] = [];
    const onRetry = (event: unknown) => void errors.push(event);
    subscribe('conclave:retry', onRetry);
    onTestFinished(() => void unsubscribe('conclave:retry', onRetry));

    const started: number[] = [];
    await world.run(queue.work(({ value }) => void started.push(value), { untilEmpty: true }));

    expect(started).toEqual(values);
    expect(errors).toEqual([]);
  },
);

it('jobs that one read finds keep their order across transactions', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  const values = Array.from({ length: 100 }, (_, i) => i);
  await queue.enqueueAll(values.map((value) => ({ value, group: 'g', delayMs: 1_000 })));

  expect(await world.run(completeAll(queue, 100))).toEqual(values);
});

it('a due job is not inserted below a floor that moves during its promotion', async () => {
  assertsFormat1('floors');
  await using world = await World.open({ trace: false });
  const maintainer = await world.client();
  await startMaintenance(maintainer.queue('q'));
  await world.advance(1_000);
  const queue = (await world.client()).queue('q');
  await queue.enqueue('due', { delayMs: 1_000 });
  world.delayRequest(maintainer, { method: 'txn', where: isPromotion, ms: 500, isSilent: true });
  await world.advance(1_100);

  await queue.enqueue('advances the revision', { delayMs: 60_000 });
  await world.store.put('conclave/queue/q/floor/ready/0', hex16(world.revision));
  await world.advance(1_000);

  expect(await world.run(completeAll(queue, 1))).toEqual(['due']);
});

it('a due job is promoted on time if its floor is missing', async () => {
  assertsFormat1('floors');
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('x', { group: 'g', delayMs: 1_000 });
  await world.store.remove('conclave/queue/q/floor/group/g/0');

  expect(await world.run(queue.receive({ timeoutMs: 1_010 }))).toMatchObject({ value: 'x' });
});

// guarantees.md: queue-progress
it('a delayed job is at most a second late after many failed promotions', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  for (let round = 0; round < 12; round++) {
    world.dropRequest(client, { method: 'txn', where: isPromotion });
    await queue.enqueue(round, { delayMs: 100 });
    const dueAt = world.now() + 100;
    await (await world.run(queue.receive())).ack();
    expect(world.now() - dueAt).toBeLessThanOrEqual(1_000);
  }
});
