import { expect, it, vi } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { visitsDuring } from '../../support/visits.js';

assertsFormat1('the slices of a search for due jobs');

/** Long enough for the search from the beginning, which runs every ten minutes. */
const resyncMs = 660_000;

async function startMaintainer(world: World, client: Conclave): Promise<void> {
  await client.queue('q').schedule('s', { everyMs: 86_400_000 }, 'x');
  await world.advance(1_000);
}

const enqueue = (queue: Queue, length: number, delayOf: (index: number) => number) =>
  queue.enqueueAll(Array.from({ length }, (_, value) => ({ value, delayMs: delayOf(value) })));

/** Returns the number of keys in each range of delayed jobs that etcd visits during this time. */
async function visitsFor(world: World, ms: number): Promise<readonly number[]> {
  const requests = await visitsDuring(world, () => world.advance(ms));
  return requests.flatMap(({ visits }) =>
    visits.filter(({ from }) => from.includes('/delayed/')).map(({ keys }) => keys),
  );
}

it.each<[string, (index: number) => number, boolean]>([
  ['together', () => 30_000, false],
  ['one after the other', (index) => 30_000 + 50 * Math.floor(index / 10), false],
  ['after they were cleared', (index) => 30_000 + index, true],
])('no range grows with the number of delayed jobs that are due %s', async (_, delayOf, isCleared) => {
  const largestFor = async (count: number): Promise<number> => {
    await using world = await World.open({ members: 1, trace: false });
    await startMaintainer(world, await world.client({ sessionTtlMs: 600_000 }));
    const queue = (await world.client({ sessionTtlMs: 600_000 })).queue('q');
    await enqueue(queue, count, delayOf);
    if (isCleared) await world.run(queue.clear());
    const visits = await visitsFor(world, resyncMs);
    expect(await queue.inspect()).toMatchObject({ delayed: 0, ready: isCleared ? 0 : count });
    return Math.max(...visits);
  };

  const [small, large] = [await largestFor(300), await largestFor(3_000)];
  expect(large).toBeLessThanOrEqual(2 * small + 100);
});

it('after its first pass, maintenance reads jobs that were delayed before it started in small ranges', async () => {
  await using world = await World.open({ members: 1, trace: false });
  const client = await world.client({ sessionTtlMs: 600_000 });
  await enqueue(client.queue('q'), 3_000, (index) => 5_000 + 20 * Math.floor(index / 20));
  await startMaintainer(world, client);

  const visits = await visitsFor(world, resyncMs);

  expect(Math.max(...visits)).toBeLessThan(500);
  expect(await client.queue('q').inspect()).toMatchObject({ delayed: 0, ready: 3_000 });
});

it('a job whose watch event was lost is found behind more slices than fit in a request', async () => {
  await using world = await World.open({ members: 1, trace: false });
  const client = await world.client();
  const listen = client.store.listen.bind(client.store);
  let losesEvents = false;
  vi.spyOn(client.store, 'listen').mockImplementation((keys, options, listener) =>
    listen(keys, options, {
      ...listener,
      events: (...args) => {
        if (!losesEvents) listener.events(...args);
      },
    }),
  );
  await startMaintainer(world, client);
  const queue = (await world.client()).queue('q');
  await enqueue(queue, 16_000, () => 1_000);
  await world.advance(500);
  await world.store.remove(prefix('conclave/queue/q/delayed/'));
  await world.advance(1_000);
  losesEvents = true;

  const { id } = await queue.enqueue('lost', { delayMs: 1 });
  await world.advance(resyncMs);

  expect(await queue.get(id)).toMatchObject({ state: 'ready' });
});
