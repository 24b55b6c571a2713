import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { openWorld } from '../../contract/backlogs.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';
import { isForgetting, isPromotion } from '../requests.js';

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

  it('is removed without visiting the delayed jobs', async () => {
    assertsFormat1('floors');
    await using world = await World.open({ trace: false });
    await startMaintainer(world);
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll(Array.from({ length: 200 }, (_, value) => ({ value, delayMs: 10 })));
    await queue.enqueueAll(Array.from({ length: 1_000 }, (_, value) => ({ value, delayMs: 86_400_000 })));
    await world.advance(10_000);
    await queue.enqueue('x', { group: 'g', priority: 1 });
    await drain(world, queue, 1);

    const requests = await visitsDuring(world, () => world.advance(130_000));

    expect((await keysOf(world)).filter((key) => key.includes('group/'))).toEqual([]);
    expect(largestVisit(requests.filter(({ isWrite }) => isWrite)).keys).toBeLessThan(10);
    const ofDelayed = requests
      .flatMap(({ visits }) => visits)
      .filter(({ from }) => from.includes('/delayed/'));
    expect(Math.max(...ofDelayed.map(({ keys }) => keys))).toBeLessThanOrEqual(200); // the promoter's search
  });

  it.each(['delayed', 'waiting'])('runs a %s job that it gets just before its removal', async (mode) => {
    assertsFormat1('floors');
    await using world = await World.open();
    const maintainer = await startMaintainer(world);
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { group: 'g' });
    await drain(world, queue, 1);
    const fault = world.delayRequest(maintainer, { method: 'txn', where: isForgetting, ms: 5_000 });
    while (!fault.hasFired) await world.advance(500);

    await queue.enqueue('next', { group: 'g', ...(mode === 'delayed' && { delayMs: 60_000 }) });
    await world.advance(10_000);

    expect((await keysOf(world)).includes('floor/group/g/0')).toBe(mode === 'waiting');
    expect(await world.run(queue.receive(), { limitMs: 70_000 })).toMatchObject({ value: 'next' });
  });
});

describe.each<[string, (delay: object) => object | undefined]>([
  ['all details', (delay) => delay],
  ['no priority or group', (delay) => ({ ...delay, priority: undefined, group: undefined })],
  ['stale details', (delay) => ({ ...delay, until: 1, group: 'other' })],
  ['no details', () => undefined],
])('a group whose delayed jobs were stored with %s', (_, stored) => {
  assertsFormat1('floors');
  const delayMs = 300_000;

  /** Delays the jobs `a` and `b`, and waits until maintenance has removed the floor of their group. */
  async function withoutFloor(world: World): Promise<{ maintainer: Conclave; queue: Queue }> {
    const queue = (await world.client()).queue('q');
    await queue.enqueue('a', { id: 'a', group: 'g', priority: 3, delayMs });
    await queue.enqueue('b', { id: 'b', group: 'g', priority: 3, delayMs: delayMs + 1 });
    for (const { key, value } of (await world.store.get(prefix('conclave/queue/q/delayed/'))).kvs) {
      const record = JSON.parse(toText(value)) as { readonly delay: object };
      await world.store.put(key, JSON.stringify({ ...record, delay: stored(record.delay) }));
    }
    const maintainer = await startMaintainer(world);
    await world.advance(delayMs - 2_000);
    expect((await keysOf(world)).filter((key) => key.includes('group/'))).toEqual([]);
    return { maintainer, queue };
  }

  it('runs them on time and one at a time after its removal, without a pin', async () => {
    await using world = await World.open();
    const { maintainer, queue } = await withoutFloor(world);
    const { length } = world.calls(maintainer);

    await world.advance(1_001);

    expect(await queue.inspect({ group: 'g' })).toMatchObject({ ready: 1, delayed: 0 });
    expect(await queue.get('b')).toMatchObject({ state: 'grouped', group: 'g', priority: 3 });
    expect(JSON.stringify(world.calls(maintainer).slice(length), textual)).not.toMatch(/"put"[^}]*\/pin\//);
    for (const id of ['a', 'b']) {
      const job = await world.run(queue.receive());
      expect(job).toMatchObject({ id, group: 'g' });
      await job.ack();
    }
    await world.advance(130_000);
    expect((await keysOf(world)).filter((key) => /group|slot/.test(key))).toEqual([]);
  });

  it.each<[string, (queue: Queue) => Promise<unknown>]>([
    ['change', (queue) => queue.change('b', { delayMs: 0 })],
    [
      'replace',
      (queue) => queue.enqueue('b', { id: 'b', group: 'g', priority: 3, delayMs: 0, replace: true }),
    ],
  ])('runs one that %s makes due after its removal', async (_name, makeDue) => {
    await using world = await World.open();
    const { queue } = await withoutFloor(world);

    await makeDue(queue);

    expect(await world.run(queue.receive({ timeoutMs: 100 }))).toMatchObject({ id: 'b', group: 'g' });
  });

  it('lists and clears them after its removal', async () => {
    await using world = await World.open();
    const { queue } = await withoutFloor(world);

    expect((await queue.jobs({ state: 'delayed', group: 'g' })).jobs).toMatchObject([
      { id: 'a' },
      { id: 'b' },
    ]);
    expect(await queue.clear({ group: 'g' })).toBe(2);
  });
});

it('a delayed job runs if its floor is removed between the read and the write of its promotion', async () => {
  assertsFormat1('floors');
  await using world = await World.open();
  const maintainer = await startMaintainer(world);
  const queue = (await world.client()).queue('q');
  await queue.enqueue('x', { group: 'g', delayMs: 59_000 });
  const fault = world.delayRequest(maintainer, {
    method: 'txn',
    where: isPromotion,
    ms: 3_000,
    isSilent: true,
  });
  await world.advance(61_000);
  expect(fault.hasFired).toBe(true);
  expect(await keysOf(world)).not.toContain('floor/group/g/0');

  expect(await world.run(queue.receive({ timeoutMs: 1_100 }))).toMatchObject({ value: 'x', group: 'g' });
});

it('a slot is freed within a minute if another application deletes its job, among many groups', async () => {
  assertsFormat1('slots');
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
  assertsFormat1('slots');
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
