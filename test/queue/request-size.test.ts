import { describe, expect, it, vi } from 'vitest';
import type { Delivery, Queue } from '../../src/index.js';
import { Footprint } from '../../src/store/request/footprint.js';
import { World } from '../../src/testing/index.js';
import { byFormat } from '../support/queue-format.js';
import { visitsDuring } from '../support/visits.js';
import { patchBody } from './stored.js';

const text = (length: number): string => 'x'.repeat(length);

it.each([
  ['40 jobs of 20 kB in 40 groups', 40, 20_000, 1],
  ['one grouped job of the largest size', 1, 899_000, 1],
  ['large jobs', 4, 450_000, 1],
  ['jobs with the longest names', 80, 22_000, 500],
])('%s fit in their requests, together or as concurrent calls', async (_name, count, size, nameLength) => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const name = (n: number): string => text(nameLength) + String(n);
  const jobs = Array.from({ length: count }, (_, n) => ({
    id: name(n),
    group: name(n),
    value: text(size),
  }));
  const [together, concurrent] = [client.queue(name(0)), client.queue(name(1))];

  await together.enqueueAll(jobs);
  await Promise.all([
    ...jobs.map(({ value, ...options }) => concurrent.enqueue(value, options)),
    concurrent.enqueue(0),
  ]);

  expect(await together.inspect()).toMatchObject(byFormat<object>({ ready: count }, { grouped: count }));
  expect(await concurrent.inspect()).toMatchObject(
    byFormat<object>({ ready: count + 1 }, { ready: 1, grouped: count }),
  );
});

describe('an ack with 40 next jobs, each in a new group of a new queue,', () => {
  async function ackWith(world: World, sizes: { name: number; result: number; value: number }) {
    const client = await world.client();
    const name = (n: number): string => text(sizes.name) + String(n);
    await client.queue(name(40)).enqueue(0, { id: name(40), group: name(40) });
    const delivery = await client.queue(name(40)).receive();
    const queues = Array.from({ length: 40 }, (_, n) => client.queue(name(n)));
    const next = queues.map((queue, n) =>
      queue.nextJob(text(sizes.value), { id: name(n), group: name(n), reuseId: n % 2 === 0 }),
    );
    const error = await delivery.ack(text(sizes.result), { next }).catch((error: unknown) => error);
    const jobs = await Promise.all(queues.map((queue, n) => queue.get(name(n))));
    if (error instanceof RangeError) await delivery.ack();
    return { error, enqueued: jobs.filter(Boolean).length };
  }

  it.each([
    ['short names', { name: 1, result: 0, value: 0 }],
    ['the longest names', { name: 510, result: 0, value: 0 }],
    ['the longest names and a large result', { name: 510, result: 899_000, value: 2_000 }],
    ['the largest values and result', { name: 100, result: 899_000, value: 12_400 }],
  ])('succeeds with %s', async (_, sizes) => {
    await using world = await World.open({ trace: false });

    expect(await ackWith(world, sizes)).toMatchObject({ error: undefined, enqueued: 40 });
  });

  it('either succeeds or leaves the delivery unsettled, at every size around the limit', async () => {
    const outcomes = new Set<number>();
    for (let value = 2_500; value <= 5_000; value += 250) {
      await using world = await World.open({ trace: false });

      const { error, enqueued } = await ackWith(world, { name: 510, result: 899_000, value });

      outcomes.add(enqueued);
      expect(error).toEqual(enqueued > 0 ? undefined : expect.any(RangeError));
    }
    expect([...outcomes]).toEqual([40, 0]);
  });
});

it('the largest ack with next jobs that passes validation fits, if the job has the longest group name', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue(0, { id: 'a', group: text(510) });
  const delivery = await queue.receive();
  const next = Array.from({ length: 16 }, (_, n) => {
    const name = text(510) + String(n);
    return client.queue(name).nextJob(text(31_000), { id: name, group: name });
  });
  const ack = (bytes: number): Promise<unknown> =>
    delivery.ack(text(bytes), { next }).catch((error: unknown) => error);
  const tooLarge = await ack(899_000);
  const [needed = 0, maximum = 0] = String(tooLarge).match(/\d{7}/g)?.map(Number) ?? [];

  expect(tooLarge).toBeInstanceOf(RangeError);
  expect(await ack(899_000 - (needed - maximum))).toBeUndefined();
});

it('steps leave room for the dead letter', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await queue.enqueue(text(700_000), { id: 'big' });
  const delivery = await queue.receive();
  await delivery.step('fits', () => text(799_000));

  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  expect(await delivery.step('too much', () => text(2_000))).toHaveLength(2_000);
  expect(warn).toHaveBeenCalledOnce();
  await expect(delivery.step(text(2_000), () => 1)).rejects.toThrow(/ran but was not stored.*1500000/);

  await delivery.fail(new Error('\0'.repeat(10_000)));
  expect(await queue.deadLetters.retryAll()).toBe(1);
  const retried = await queue.receive();
  expect(await retried.step('fits', () => '')).toHaveLength(799_000);
  await expect(retried.step('too much', () => '')).rejects.toMatchObject({ name: 'UnstorableResultError' });
});

it('a stored job that is overfull with steps is dead-lettered without them', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await queue.enqueue('value', { id: 'big' });
  await patchBody(world, 'big', { steps: { huge: { result: text(1_572_300) } } });

  await (await queue.receive()).fail('no room');

  expect(await queue.deadLetters.get('big')).toMatchObject({ value: 'value', error: 'no room' });
});

it('a settlement that etcd rejects gives up the claim, so that the job is recovered', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q', { maxCrashes: 2 });
  await queue.enqueue('value', { id: 'big' });
  await patchBody(world, 'big', { value: text(1_572_300) });

  await expect((await queue.receive()).fail('no room')).rejects.toThrow(/large/);

  expect(await world.run(queue.receive())).toMatchObject({ id: 'big', attempt: 2 });
});

describe('50 calls get their jobs although one request cannot claim them all,', () => {
  const jobs = Array.from({ length: 50 }, (_, value) => ({ value }));
  const receiveAll = (world: World, queue: Queue): Promise<Delivery[]> =>
    world.run(Promise.all(jobs.map(() => queue.receive())));

  it('because of their stored errors', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q', { attempts: 3 });
    const binary = '\0'.repeat(1_000);
    const cause = new AggregateError([`1${binary}`, `2${binary}`], binary, {
      cause: new Error(`3${binary}`, { cause: new Error(`4${binary}`, { cause: `5${binary}` }) }),
    });
    const error = Object.assign(new Error(binary, { cause }), { stack: `\n    at ${binary}` });
    await queue.enqueueAll(jobs);
    for (let attempt = 1; attempt <= 2; attempt++) {
      const deliveries = await receiveAll(world, queue);
      await world.run(Promise.all(deliveries.map((job) => job.retry({ error, delayMs: 0 }))));
    }

    expect((await receiveAll(world, queue)).map(({ attempt }) => attempt)).toEqual(jobs.map(() => 3));
  });

  it("because of the client's name", async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client({ name: text(20_000) })).queue('q');
    await queue.enqueueAll(jobs);

    expect((await receiveAll(world, queue)).map(({ value }) => ({ value }))).toEqual(jobs);
  });
});

it('jobs fit in their requests if their groups have the longest names and several lanes', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue(text(500));
  const jobsAt = (priority: number, size: number) =>
    Array.from({ length: 40 }, (_, n) => ({ value: text(size), group: text(500) + String(n), priority }));
  for (const priority of [1, 3, 5]) await queue.enqueueAll(jobsAt(priority, 1));
  const other = (await world.client()).queue(text(500));

  const requests = await visitsDuring(world, () => other.enqueueAll(jobsAt(3, 1_000)));

  for (const { request } of requests)
    if (request.kind === 'txn') expect(Footprint.of(request).bytes).toBeLessThan(1_500_000);
});
