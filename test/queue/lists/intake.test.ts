import { describe, expect, it } from 'vitest';
import { type Delivery, type EnqueueOptions, prefix, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { isSettlement } from '../requests.js';
import { Fleet } from './fleet.js';
import { drain, enqueue, mirrorLoads, sizesOf, upTo } from './stretches.js';

describe('concurrent acknowledgments with follow-up jobs', () => {
  /** Acknowledges 50 jobs with chosen ids together. @returns the number of requests that settled them */
  async function ackAll(
    world: World,
    next: (queues: { q: Queue; other: Queue }, index: number) => Parameters<Delivery['ack']>[1],
  ): Promise<number> {
    const client = await world.client();
    const queues = { q: client.queue('q'), other: client.queue('other') };
    await queues.q.enqueueAll(upTo(50).map((id) => ({ id, value: 'first' })));
    const jobs = await world.run(Promise.all(upTo(50).map(() => queues.q.receive())));
    world.latency(client, { requestMs: 5, replyMs: 5 });
    const before = world.calls(client).length;
    await world.run(Promise.all(jobs.map((job, i) => job.ack(undefined, next(queues, i)))));
    await world.advance(2_000);
    expect(mirrorLoads(world, client)).toBe(1);
    const calls = world.calls(client).slice(before);
    return calls.filter((call) => call.method === 'txn' && isSettlement(call.request)).length;
  }

  const queueOf = async (world: World, name: string): Promise<Queue> => (await world.client()).queue(name);

  it('share a transaction and a list', async () => {
    await using world = await World.open();

    expect(await ackAll(world, ({ q }, i) => ({ next: q.nextJob(i) }))).toBe(1);

    expect(await sizesOf(world, 'ready/')).toEqual([50]);
    expect(await drain(world, await queueOf(world, 'q'))).toEqual(upTo(50));
  });

  it.each<EnqueueOptions>([{ group: 'g' }, { delayMs: 1 }, { priority: 3 }])(
    'enqueue jobs with %j in two queues',
    async (options) => {
      await using world = await World.open();

      const requests = await ackAll(world, ({ q, other }, i) => ({
        next: [q.nextJob(i, options), other.nextJob(i, { ...options, id: i })],
      }));

      expect(requests).toBeLessThanOrEqual(3);
      for (const name of ['q', 'other'])
        expect(await drain(world, await queueOf(world, name))).toEqual(upTo(50));
    },
  );

  it('need few requests if each has 40 of them in a group', async () => {
    await using world = await World.open({ trace: false });

    const requests = await ackAll(world, ({ other }) => ({
      next: upTo(40).map((j) => other.nextJob(j, { group: 'g' })),
    }));

    expect(requests).toBeLessThanOrEqual(8);
  });

  it('enqueue one job if they name the same id', async () => {
    await using world = await World.open();

    expect(await ackAll(world, ({ q }, i) => ({ next: q.nextJob(i, { id: 'summary' }) }))).toBe(1);

    expect(await drain(world, await queueOf(world, 'q'))).toEqual([0]);
  });

  it('can reuse the id of a job that an earlier one completes', async () => {
    await using world = await World.open();

    const requests = await ackAll(world, ({ q }, i) =>
      i === 49 ? { next: q.nextJob('again', { id: 0, reuseId: true }) } : {},
    );

    expect(requests).toBe(2);
    expect(await drain(world, await queueOf(world, 'q'))).toEqual(['again']);
  });

  it('fit in their requests if each has 40 of them, with long ids', async () => {
    await using world = await World.open({ trace: false });

    await ackAll(world, ({ other }, i) => ({
      next: upTo(40).map((j) => other.nextJob(0, { id: `${i}-${j}`.padEnd(500, 'x') })),
    }));

    expect(await (await queueOf(world, 'other')).inspect()).toMatchObject({ ready: 2_000 });
  });
});

it('a flow keeps the order of more dependents than a block has positions, and reloads no mirror', async () => {
  await using fleet = await Fleet.open({ workers: 1, handlerMs: 0 });
  const { world, producer } = fleet;
  const dependents = upTo(600).map((value) => ({ id: value, value, after: ['root'] }));

  await world.run(producer.enqueueFlow([{ id: 'root', value: -1, delayMs: 5_000 }, ...dependents]));
  await world.advance(20_000);

  expect(fleet.starts.map(({ job }) => job)).toEqual([-1, ...upTo(600)]);
  expect(mirrorLoads(world, fleet.client(0))).toBe(1);
});

it('the failures of a run share a transaction, and only a job with a next run waits for a read', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  const ids = await enqueue(queue, 20);
  const jobs = await world.run(Promise.all(ids.map(() => queue.receive())));
  await queue.enqueue('next', { id: ids[0]!, replace: true });
  world.latency(client, { requestMs: 5, replyMs: 5 });
  const start = world.now();

  const times = await world.run(
    Promise.all(jobs.map((job) => job.retry({ delayMs: 0 }).then(() => world.now() - start))),
  );

  expect(times).toEqual(upTo(20).map((i) => (i === 0 ? 30 : 20)));
  expect(await drain(world, queue)).toEqual([...upTo(20).slice(1), 'next']);
});

describe('clearing the backlog of one group', () => {
  it.each([false, true])(
    'delays no other job, and reloads no mirror (with a producer: %s)',
    async (isBusy) => {
      await using fleet = await Fleet.open({ workers: 3, handlerMs: (job) => (job < 0 ? 60_000 : 0) });
      const { world, producer } = fleet;
      await world.run(producer.enqueueAll(upTo(1_000).map(() => ({ value: -1, group: 'noisy' }))));
      await world.advance(1_000);
      const times: number[] = [];

      const clearing = producer.clear({ group: 'noisy' });
      for (let i = 0; isBusy && i < 5; i++) times.push(await fleet.timeToStart());

      expect(await world.run(clearing)).toBe(999);
      expect(Math.max(...times, await fleet.timeToStart())).toBeLessThanOrEqual(30);
      expect(mirrorLoads(world, fleet.client(0))).toBe(1);
    },
  );
});

it('a distant clear removes the jobs that are left of a list that a worker keeps shortening', async () => {
  await using fleet = await Fleet.open({ workers: 1, handlerMs: 100 });
  const { world, producer } = fleet;
  const operator = await world.client();
  await world.run(enqueue(producer as Queue, 100));
  world.latency(operator, { requestMs: 100, replyMs: 100 });

  const removed = await world.run(operator.queue('q').clear());

  await world.advance(20_000);
  // The fleet also has a delayed job.
  expect(removed - 1 + fleet.starts.length).toBe(100);
  expect(removed).toBeGreaterThan(50);
  expect(await world.run(producer.inspect())).toMatchObject({ ready: 0, delayed: 0 });
});

it('clear with olderThanMs deletes whole lists, and only the old jobs of a list that also has new ones', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await enqueue(queue, 1_000);
  await world.advance(10_000);
  await queue.enqueue('new');
  const { kvs } = await world.store.get(prefix('conclave/queue/q/job/'), {
    sort: ['create', 'ascend'],
    limit: 1,
  });
  await world.store.put(
    kvs[0]!.key,
    toText(kvs[0]!.value).replace(/"enqueuedAt":\d+/, `"enqueuedAt":${world.wallNow()}`),
  );

  expect(await world.run(queue.clear({ olderThanMs: 5_000 }))).toBe(999);

  expect(await sizesOf(world, 'ready/')).toEqual([80, 1]);
  expect(await drain(world, queue)).toEqual([0, 'new']);
});
