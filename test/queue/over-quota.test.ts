import { expect, it } from 'vitest';
import type { Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { fullAfter } from '../lock/wait-queues.js';
import { isCancelled } from './requests.js';
import { completeNext } from './pair.js';

// guarantees.md: queue-quota
it('operations that only delete work while etcd is over quota, and workers resume afterward', async () => {
  await using world = await World.open();
  const [producer, worker] = [await world.client(), await world.client()];
  const queue = producer.queue('q');
  for (const id of ['a', 'b', 'c']) await queue.enqueue(id, { id });
  await queue.enqueue('later', { id: 'later', delayMs: 3_600_000 });
  await queue.schedule('s', { everyMs: 86_400_000 }, 'x');
  await queue.pause();
  const end = queue.waitFor('a');
  await world.settle();
  world.engine.noSpace = true;

  expect(await queue.cancel('a')).toBe('waiting');
  expect(await queue.cancel('later')).toBe('waiting');
  expect(await queue.cancel('a')).toBeUndefined();
  await queue.resume();
  expect(await queue.unschedule('s')).toBe(true);

  expect(await end).toEqual({ state: 'cancelled' });
  expect(await queue.inspect()).toMatchObject({ isPaused: false, ready: 2, delayed: 0 });
  const received = completeNext(worker.queue('q'));
  await world.advance(5_000);
  world.engine.noSpace = false;
  expect((await world.run(received)).value).toBe('b');
  await completeNext(worker.queue('q'));
});

it('a process that starts while etcd is over quota can also cancel and unschedule, without a session', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('a', { id: 'a' });
  await queue.schedule('s', { everyMs: 86_400_000 }, 'x');
  world.engine.noSpace = true;
  const late = (await world.client()).queue('q');

  expect(await world.run(late.cancel('a'))).toBe('waiting');
  expect(await world.run(late.unschedule('s'))).toBe(true);

  expect(await queue.inspect()).toMatchObject({ ready: 0 });
  world.engine.noSpace = false;
});

it('a cancel that takes etcd over quota still reports success', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('a', { id: 'a' });
  fullAfter(world, isCancelled);

  expect(await queue.cancel('a')).toBe('waiting');

  expect(await queue.inspect()).toMatchObject({ ready: 0 });
});

// failures.md: queue-quota
it.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['delayed job', (queue) => queue.enqueue('x', { delayMs: 1_000 })],
  ['schedule', (queue) => queue.schedule('s', { everyMs: 60_000 }, 'x')],
])('a %s starts within a second after there is space again', async (_, add) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await add(queue);
  let startedAt = Infinity;
  const receiving = queue.receive().finally(() => (startedAt = world.now()));
  await world.advance(100);
  world.engine.noSpace = true;
  await world.advance(130_000);
  world.engine.noSpace = false;
  const freedAt = world.now();
  await (await world.run(receiving)).ack();

  expect(startedAt - freedAt).toBeLessThanOrEqual(1_000);
});

// failures.md: queue-quota
it('maintenance that could not start over quota starts within a second after there is space again', async () => {
  await using world = await World.open();
  await (await world.client()).queue('q').enqueue('x', { delayMs: 1_000 });
  const client = await world.client();
  // The first queue opens the leases, so that only the ticket of the second is rejected.
  await client
    .queue('first')
    .receive({ timeoutMs: 0 })
    .catch(() => {});
  await world.advance(100);
  world.engine.noSpace = true;
  let startedAt = Infinity;
  const receiving = client
    .queue('q')
    .receive()
    .finally(() => (startedAt = world.now()));
  await world.advance(130_000);
  world.engine.noSpace = false;
  const freedAt = world.now();
  await (await world.run(receiving)).ack();

  expect(startedAt - freedAt).toBeLessThanOrEqual(1_000);
});
