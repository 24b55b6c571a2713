import { expect, it } from 'vitest';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { World } from '../../../src/testing/index.js';

it('cancels a running job although another application overwrote its next run', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q');
  await world.run(queue.enqueue(1, { id: 'a' }));
  const worker = await world.client();
  await world.run(worker.queue('q').receive());
  world.pause(worker);
  await world.run(client.store.put(new QueueLayout('conclave', 'q').heldOf('a'), 'garbage'));

  expect(await world.run(queue.cancel('a'))).toBe('running');
  world.resume(worker);
});
