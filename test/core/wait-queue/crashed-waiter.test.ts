import { expect, it } from 'vitest';
import type { Conclave, Hold } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { watched } from '../../lock/wait-queues.js';

// guarantees.md: process-crash
it.each<[string, (client: Conclave) => Promise<Hold>]>([
  ['a mutex', (client) => client.mutex('m').acquire()],
  ['an election', (client) => client.election('e').campaign('candidate')],
])('a crashed waiter for %s delays the next one until its session expires', async (_, acquire) => {
  await using world = await World.open();
  const hold = await acquire(await world.client());
  const crashed = await world.client();
  void acquire(crashed).catch(() => {});
  await world.settle();
  const next = watched(world, acquire(await world.client()));
  await world.settle();

  world.crash(crashed);
  await hold.release();

  await world.advance(14_900);
  expect(next.isResolved).toBe(false);
  await world.advance(1_100);
  expect(next.isResolved).toBe(true);
});
