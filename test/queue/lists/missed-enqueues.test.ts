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
