import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { openWorld } from '../../contract/backlogs.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';
import { isForgetting } from '../requests.js';

async function keysOf(world: World): Promise<readonly string[]> {
  const { kvs } = await world.store.get(prefix('conclave/queue/q/'), { keysOnly: true });
  return kvs.map(({ key }) => Buffer.from(key).toString().replace('conclave/queue/q/', ''));
}

/** Starts the only client that runs maintenance for the queue. */
async function startMaintainer(world: World): Promise<Conclave> {
  const maintainer = await world.client({ name: 'maintainer' });
  await maintainer.queue('q').schedule('s', { everyMs: 86_400_000 }, 'x');
  await world.advance(1_000);
  return maintainer;
}

async function drain(world: World, queue: Queue, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await (await world.run(queue.receive())).ack();
}

describe('a group without jobs', () => {
  it('leaves no keys and causes no requests', async () => {
    await using world = await World.open();
    const maintainer = await startMaintainer(world);
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll(Array.from({ length: 30 }, (_, i) => ({ value: i, group: `tenant ${i}` })));
    await drain(world, queue, 30);
    await world.advance(130_000);

    expect((await keysOf(world)).filter((key) => /group|slot/.test(key))).toEqual([]);
    const before = world.calls(maintainer).length;
    await world.advance(600_000);
    const calls = world.calls(maintainer).slice(before);
    expect(calls.filter((call) => JSON.stringify(call, textual).includes('/group/'))).toEqual([]);
  });

  it('that are ready is kept until its delayed job has run', async () => {
    await using world = await World.open();
    await startMaintainer(world);
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { group: 'g', delayMs: 300_000 });
    await queue.enqueue('x', { group: 'h' });
    await drain(world, queue, 1);
    await world.advance(130_000);

    expect((await keysOf(world)).filter((key) => key.includes('group/'))).toEqual(['floor/group/g/0']);
    await world.advance(180_000);
    await drain(world, queue, 1);
    await world.advance(130_000);
    expect((await keysOf(world)).filter((key) => key.includes('group/'))).toEqual([]);
  });

  it('is removed once its last delayed job is canceled', async () => {
    await using world = await World.open();
    await startMaintainer(world);
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'a', group: 'g', delayMs: 3_600_000 });
    await world.advance(130_000);

    await queue.cancel('a');
    await world.advance(61_000);

    expect((await keysOf(world)).filter((key) => key.includes('group/'))).toEqual([]);
  });

  it('is removed by a write that does not visit the delayed jobs that have run', async () => {
    await using world = await World.open({ trace: false });
    await startMaintainer(world);
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll(Array.from({ length: 200 }, (_, value) => ({ value, delayMs: 10 })));
    await world.advance(10_000);
    await queue.enqueue('x', { group: 'g', priority: 1 });
    await drain(world, queue, 1);

    const requests = await visitsDuring(world, () => world.advance(130_000));

    expect((await keysOf(world)).filter((key) => key.includes('group/'))).toEqual([]);
    expect(largestVisit(requests.filter(({ isWrite }) => isWrite)).keys).toBeLessThan(10);
  });

  it.each(['delayed', 'waiting'])(
    'is not removed if it gets a %s job just before the removal',
    async (mode) => {
      await using world = await World.open();
      const maintainer = await startMaintainer(world);
      const queue = (await world.client()).queue('q');
      await queue.enqueue('x', { group: 'g' });
      await drain(world, queue, 1);
      const fault = world.delayRequest(maintainer, { method: 'txn', where: isForgetting, ms: 5_000 });
      while (!fault.hasFired) await world.advance(500);

      await queue.enqueue('next', { group: 'g', ...(mode === 'delayed' && { delayMs: 60_000 }) });
      await world.advance(10_000);

      expect(await keysOf(world)).toContain('floor/group/g/0');
      expect(await world.run(queue.receive(), { limitMs: 70_000 })).toMatchObject({ value: 'next' });
    },
  );
});

it('a slot is freed within a minute if another application deletes its job, among many groups', async () => {
  await using world = await World.open({ trace: false });
  await startMaintainer(world);
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(Array.from({ length: 100 }, (_, value) => ({ value, group: `g${value}` })));
  await queue.enqueue('x', { id: 'next', group: 'g99' });
  await world.advance(130_000);

  const { kvs } = await world.store.get(prefix('conclave/queue/q/ready/'));
  await world.store.remove(kvs.at(-1)!.key);
  await world.advance(61_000);

  expect(await queue.get('next')).toMatchObject({ state: 'ready' });
});

it('a backlog that arrives far above the floor of a full group is not visited by every check', async () => {
  await using world = await openWorld();
  await startMaintainer(world);
  const queue = (await world.client()).queue('q');
  await queue.enqueue('first', { group: 'g' });
  for (let i = 0; i < 100; i++) await queue.enqueue(i);
  for (let i = 0; i < 300; i++) await queue.enqueue(i, { group: 'g' });
  await world.advance(5_000);

  const requests = await visitsDuring(world, () => world.advance(180_000));

  expect(largestVisit(requests).keys).toBeLessThan(100);
});

function textual(_: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString();
  return typeof value === 'bigint' ? String(value) : value;
}

it('a job whose producer crashed gets a free slot within a minute, even if its watch event is lost', async () => {
  await using world = await World.open({ trace: false });
  const worker = await world.client();
  const listen = worker.store.listen.bind(worker.store);
  let losesEvents = false;
  worker.store.listen = (target, options, listener) =>
    listen(target, options, {
      ...listener,
      events: (...args) => (losesEvents ? undefined : listener.events(...args)),
    });
  const producer = await world.client();
  const queue = producer.queue('q');
  for (let i = 0; i < 100; i++) await queue.enqueue(i, { group: `g${i}`, delayMs: 86_400_000 });
  await queue.enqueue('running', { group: 'last' });
  await world.run(worker.queue('q', { groupConcurrency: 2 }).receive());
  await world.advance(185_000);

  losesEvents = true;
  world.latency(producer, { requestMs: 5, replyMs: 5 });
  await world.run(queue.enqueue('waiting', { group: 'last', id: 'waiting' }));
  world.crash(producer);
  await world.advance(100);
  losesEvents = false;
  await world.advance(61_000);

  expect(await worker.queue('q').get('waiting')).toMatchObject({ state: 'ready' });
});
