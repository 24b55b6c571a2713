import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

let world: World;
let api: Conclave;
let worker: Conclave;

beforeEach(async () => {
  world = await World.open({ trace: false, members: 1 });
  api = await world.client({ name: 'api' });
  worker = await world.client({ name: 'worker' });
});
afterEach(() => world[Symbol.asyncDispose]());

it('a timeout at a barrier names the parties that have arrived, by id or else by process', async () => {
  const barrier = worker.cyclicBarrier('b', { parties: 4 });
  await world.run(barrier.wait({ id: 'withdrawn', timeoutMs: 100 })).catch(() => {});
  barrier.wait({ id: 'eu/1' }).catch(() => {});
  await world.settle();
  const waiting = api.cyclicBarrier('b', { parties: 4 }).wait({ timeoutMs: 1_000 });
  await expect(world.run(waiting)).rejects.toThrow(/2 of 4 have arrived: eu\/1 and api$/);
});

it('a refused arrival and a timeout of leave name the party that is still inside', async () => {
  const barrier = api.doubleBarrier('b', { parties: 2 });
  const [entry] = await world.run(
    Promise.all([barrier.enter({ id: 'eu' }), worker.doubleBarrier('b', { parties: 2 }).enter({ id: 'us' })]),
  );
  await expect(world.run(entry.leave({ timeoutMs: 1_000 }))).rejects.toThrow(
    /1 of 2 have left; still inside: worker \(id us, \S+:\d+\)$/,
  );
  await expect(world.run(barrier.enter())).rejects.toThrow('1 yet to leave: worker (id us, ');
});

it('a timeout at a latch names up to 10 ids, but no generated id', async () => {
  const latch = api.latch('l', { count: 20 });
  const wait = (): Promise<void> => world.run(latch.wait({ timeoutMs: 1_000 }));
  await latch.arrive();
  await expect(wait()).rejects.toThrow(/1 of 20 have arrived$/);
  await latch.arrive('eu/1');
  await expect(wait()).rejects.toThrow(/2 of 20 have arrived: eu\/1 and 1 more$/);
  for (let i = 0; i < 12; i++) await latch.arrive(`s${i}`);
  await expect(wait()).rejects.toThrow(/14 of 20 have arrived: eu\/1, s0, .* s7 and 5 more$/);
});
