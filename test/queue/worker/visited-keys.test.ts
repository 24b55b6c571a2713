import { expect, it } from 'vitest';
import { prefix, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';

const base = 'conclave/queue/q/';

/** Uses a new producer, because one that has found the group busy would not try to take its slot. */
async function enqueueInIdleGroup(world: World): Promise<void> {
  await (await world.client()).queue('q').enqueue(0, { group: 'g' });
}

async function runOne(world: World, queue: Queue): Promise<void> {
  await (await world.run(queue.receive())).ack();
  await world.settle();
}

it('a worker with untilEmpty does not count a backlog while it is running jobs, and stops promptly', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueueAll(Array.from({ length: 50 }, (_, value) => ({ value })));
  const startedAt = world.now();

  const requests = await visitsDuring(world, () =>
    world.run(queue.work(() => world.sleep(client, 250), { untilEmpty: true })),
  );

  const counts = requests.filter(({ visits }) => visits.some(({ from }) => from === `${base}dead/`));
  expect(counts.length).toBeLessThan(5);
  expect(world.now() - startedAt).toBeLessThanOrEqual(50 * 250 + 300);
});

it('an idle worker does not visit the backlog of a paused queue', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await queue.pause();
  await queue.enqueue(0);
  const receiving = queue.receive();
  await world.advance(1_000);
  await queue.enqueueAll(Array.from({ length: 200 }, (_, value) => ({ value })));

  const requests = await visitsDuring(world, () => world.advance(60_000));

  expect(largestVisit(requests).keys).toBeLessThan(10);
  await queue.resume();
  await (await world.run(receiving)).ack();
});

it('only the first settlement in an idle group visits the jobs that have waited there', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  for (let i = 0; i < 200; i++) await queue.enqueue(i, { group: 'g' });
  for (let i = 0; i < 200; i++) await runOne(world, queue);
  await enqueueInIdleGroup(world);
  await runOne(world, queue);
  await enqueueInIdleGroup(world);
  const job = await queue.receive();
  await world.settle();

  const requests = await visitsDuring(world, () => job.ack().then(() => world.settle()));

  expect(requests).toHaveLength(1);
  expect(largestVisit(requests).keys).toBeLessThan(40);
});

it('a settlement fills its group if the floor has become lower than the worker remembers', async () => {
  assertsFormat1('floors');
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await enqueueInIdleGroup(world);
  await runOne(world, queue);
  await enqueueInIdleGroup(world);
  const job = await queue.receive();
  await queue.enqueue('third', { group: 'g' });
  await world.settle();
  const [waiting] = (await world.store.get(prefix(`${base}group/`))).kvs;
  await world.store.remove(waiting!.key);
  await world.store.put(toText(waiting!.key).replace(/\w{16}-/, `${'0'.repeat(16)}-`), waiting!.value);
  await world.store.put(`${base}floor/group/g/0`, '0'.repeat(16));

  await job.ack();
  await world.settle();

  expect(await queue.inspect()).toMatchObject({ ready: 1, grouped: 0 });
});
