import { expect, it } from 'vitest';
import { prefix } from '../../../src/index.js';
import { contentOf } from '../../../src/core/wait-queue/ticket-value.js';
import { World } from '../../../src/testing/index.js';

/** Returns the rate of each ticket, oldest first, and whether the ticket is kept. */
async function tickets(world: World, start: string): Promise<{ rate: unknown; isKept: boolean }[]> {
  const { kvs } = await world.store.get(prefix(start));
  return kvs
    .toSorted((a, b) => Number(a.createRevision - b.createRevision))
    .map((kv) => ({ rate: contentOf(kv)?.rate, isKept: contentOf(kv)?.keepMs !== undefined }));
}

it('the kept and waiting tickets of a rate limiter record its rate', async () => {
  await using world = await World.open();
  const rate = { max: 1, perMs: 10_000 };
  const limiter = (await world.client()).rateLimiter('api', rate);
  await world.run(limiter.take());

  const waiting = limiter.take();
  await world.advance(5_000);

  expect(await tickets(world, 'conclave/rate/api/')).toEqual([
    { rate, isKept: true },
    { rate, isKept: false },
  ]);
  await world.run(waiting);
});

it('a ticket still records the rate after its client has closed', async () => {
  await using world = await World.open();
  const rate = { max: 100, perMs: 10_000 };
  const client = await world.client();
  await world.run(client.rateLimiter('api', rate).tryTake());

  await world.run(client.close());

  expect(await tickets(world, 'conclave/rate/api/')).toEqual([{ rate, isKept: true }]);
});

it("the kept and waiting tickets of a queue record its workers' rate", async () => {
  await using world = await World.open();
  const rate = { max: 1, perMs: 10_000 };
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll([{ value: 1 }, { value: 2 }]);

  void queue.work(() => {}, { rate });
  await world.advance(5_000);

  expect(await tickets(world, 'conclave/queue/q/rate/')).toEqual([
    { rate, isKept: true },
    { rate, isKept: false },
  ]);
});
