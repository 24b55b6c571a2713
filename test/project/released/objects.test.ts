import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

it('a barrier entry can be spread, and cloned for a worker thread', async () => {
  await using world = await World.open();
  const entry = await world.run((await world.client()).doubleBarrier('b', { parties: 1 }).enter());
  const { key, round, signal } = entry;

  expect(Object.assign({}, entry).signal).toBe(signal);
  expect(structuredClone(entry)).toMatchObject({ key, round, index: 0 });
});

it('ack ignores the index that it receives as a callback', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  const { id } = await world.run(queue.enqueue(1));
  const delivery = await world.run(queue.receive());

  await world.run(Promise.all(['sent'].map(delivery.ack.bind(delivery))));

  expect(await world.run(queue.waitFor(id))).toMatchObject({ result: 'sent' });
});
