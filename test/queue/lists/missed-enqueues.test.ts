import { expect, it } from 'vitest';
import { Random, World } from '../../../src/testing/index.js';
import { Frontend } from '../../evidence/simulation/frontend.js';

it('jobs keep their order if the mirror misses two enqueues, and then sees a cancel split the second', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const producer = (await world.client()).queue('q');
  const receiving = (await world.client()).queue('q').receive();
  await world.advance(1_000);

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
  await producer.enqueue('first');
  const [, last] = await producer.enqueueAll([{ value: 'second' }, { value: 'third' }]);
  await world.settle();
  frontend.eventLosses.clear();
  await producer.cancel(last?.id ?? '');

  await using delivery = await world.run(receiving);
  expect(delivery.value).toBe('first');
});

it('`receive` gets the job with the highest priority, although the mirror has missed its enqueue', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const producer = (await world.client()).queue('q');
  const consumer = (await world.client()).queue('q');
  await expect(world.run(consumer.receive({ timeoutMs: 100 }))).rejects.toThrow('timed out');
  await producer.enqueue('low');
  await world.advance(500);

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
  await producer.enqueue('high', { priority: 9 });
  await world.settle();
  frontend.eventLosses.clear();

  await using delivery = await world.run(consumer.receive());
  expect(delivery.value).toBe('high');
});
