import { expect, it } from 'vitest';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';

it('a receive that waits for a permit continues in a new session after losing its own', async () => {
  await using world = await World.open();
  const [busy, waiter] = [await world.client(), await world.client()];
  const options = { maxRunning: 1 };
  await busy.queue('q').enqueueAll([{ value: 1 }, { value: 2 }]);
  const first = await world.run(busy.queue('q', options).receive());
  const waiting = waiter
    .queue('q', options)
    .receive()
    .catch((error: unknown) => error);
  await world.advance(1_000);

  await world.expireSession(waiter);
  await world.advance(1_000);
  await world.run(first.ack());

  expect(await world.run(waiting)).toMatchObject({ value: 2 });
});

it('continues to receive in a single session after its permit is deleted', async () => {
  await using world = await World.open();
  world.allowKeys('conclave/queue/');
  const queue = (await (await world.client()).withSession()).queue<number>('q', { maxRunning: 1 });
  const receiving = queue.receive();
  await world.settle();
  await world.store.remove(prefix(new QueueLayout('conclave', 'q').permits));
  await world.advance(10_000);
  await queue.enqueue(1);
  expect((await world.run(receiving)).value).toBe(1);
});
