import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { completeAll } from '../pair.js';

it('a job is ready immediately even if its group was busy a moment ago', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  for (const value of ['a', 'b']) await queue.enqueue(value, { group: 'ann' });
  await queue.clear();
  // The producer considers the group busy for 10 s. That period elapses while its request is in flight.
  await world.advance(9_990);
  world.latency(client, { replyMs: 20 });

  await world.run(queue.enqueue('c', { group: 'ann' }));
  await world.advance(1_000);

  expect(await world.run(queue.inspect())).toMatchObject({ ready: 1, grouped: 0 });
});

it('a stale producer enqueues behind the ready jobs with one retry and no fill #idle-group-order', async () => {
  await using world = await World.open();
  const client = await world.client();
  const [stale, other] = [client.queue('q'), (await world.client()).queue('q')];
  await stale.enqueue('creates the floors', { group: 'ann' });
  await other.clear();
  for (const value of ['a', 'b']) await other.enqueue(value);
  const before = world.calls(client).length;

  await stale.enqueue('c', { group: 'ann' });
  await world.settle();

  expect(world.calls(client).length - before).toBe(2);
  expect(await completeAll(other, 3)).toEqual(['a', 'b', 'c']);
});

it('a job that arrives while the ack is in flight gets the slot in one write #idle-group-arrival', async () => {
  await using world = await World.open();
  const worker = await world.client();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('a', { group: 'ann' });
  const delivery = await worker.queue('q').receive();
  for (let i = 0; i < 40; i++) await queue.enqueue('makes the floor lag', { delayMs: 60_000 });
  await world.settle();
  world.latency(worker, { requestMs: 10 });

  const acking = delivery.ack();
  await world.advance(5);
  await queue.enqueue('b', { group: 'ann' });
  await world.run(acking);
  const { revision } = world;
  await world.advance(100);

  expect(await queue.inspect()).toMatchObject({ ready: 1, grouped: 0 });
  expect(world.revision - revision).toBe(1n);
});

it('a producer does not search the lane of a full group', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.queue('q').enqueue('a', { group: 'ann' });
  const before = world.calls(client).length;

  await client.queue('q').enqueue('b', { group: 'ann' });
  await world.settle();

  expect(world.calls(client).length - before).toBe(3); // the enqueue, the slots, and the options of the workers
});

it('the fills of a busy group do not starve a distant producer', async () => {
  await using world = await World.open({ trace: false });
  const [near, distant] = [(await world.client()).queue('q'), await world.client()];
  await distant.queue('q').enqueue('first', { group: 'ann' });
  world.latency(distant, { requestMs: 25, replyMs: 25 });
  let enqueueing: Promise<unknown> | undefined;

  for (let ms = 0; ms < 500; ms += 10) {
    if (ms === 100) enqueueing = distant.queue('q').enqueue('distant', { group: 'ann', id: 'distant' });
    await near.enqueue('near', { group: 'ann' });
    await (await world.run(near.receive())).ack();
    await world.advance(10);
  }

  expect(await near.get('distant')).toMatchObject({ state: 'completed' });
  await enqueueing;
});
