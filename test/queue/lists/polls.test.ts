import { expect, it } from 'vitest';
import type { Delivery, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const poll = (world: World, queue: Queue): Promise<Delivery | undefined> =>
  world.run(queue.receive({ timeoutMs: 0 })).catch(() => undefined);

it('repeated polls of an empty queue only read, however many clients poll', async () => {
  await using world = await World.open({ trace: false });
  const queues = await Promise.all([1, 2, 3, 4].map(async () => (await world.client()).queue('q')));
  await queues[0]!.enqueue('later', { delayMs: 60_000 });
  for (const queue of queues) await poll(world, queue);
  await world.advance(1_000);
  const { revision } = world;

  for (let round = 0; round < 5; round++)
    for (const queue of queues) expect(await poll(world, queue)).toBeUndefined();

  expect(world.revision).toBe(revision);
});

// guarantees.md: no-false-empty
it.each<[string, (running: Delivery, queue: Queue) => Promise<unknown>]>([
  ['an enqueue', (_, queue) => queue.enqueue(0)],
  ['a release', (running) => running.release()],
  ['a retry', (running) => running.retry({ delayMs: 0 })],
  ['a follow-up job', (running, queue) => running.ack(undefined, { next: queue.nextJob(0) })],
  ['a change', (_, queue) => queue.change('delayed', { delayMs: 0 })],
])('a repeated poll finds the job of %s that no dispatcher has seen', async (_, act) => {
  await using world = await World.open({ trace: false });
  const [other, poller] = [await world.client(), await world.client()];
  await other.queue('q').enqueueAll([{ value: 0 }, { id: 'delayed', value: 0, delayMs: 60_000 }]);
  await using running = await world.run(other.queue('q').receive());
  expect(await poll(world, poller.queue('q'))).toBeUndefined();
  for (const client of [other, poller]) world.lagWatches(client, 100);

  await world.run(act(running, other.queue('q')));

  await using found = await poll(world, poller.queue('q'));
  expect(found).toBeDefined();
});

// guarantees.md: no-false-empty
it('a repeated poll finds a job as soon as the rate of its group has room', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q', { groupRate: { max: 1, perMs: 5_000 } });
  await queue.enqueueAll([0, 1].map((value) => ({ value, group: 'a' })));
  await (await poll(world, queue))?.ack();
  expect(await poll(world, queue)).toBeUndefined();

  await world.advance(5_000);

  await using found = await poll(world, queue);
  expect(found?.value).toBe(1);
});
