import { expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

const faults: Record<string, (world: World, client: Conclave) => unknown> = {
  pause: (world, client) => world.pause(client),
  suspend: (world, client) => world.suspend(client),
  stall: (world, client) => world.stall(client),
  killThread: (world, client) => world.killThread(client),
  resume: (world, client) => world.resume(client),
  crash: (world, client) => world.crash(client),
  partition: (world, client) => world.partition(client),
  heal: (world, client) => world.heal(client),
  staleTerms: (world, client) => world.staleTerms(client),
  dropRequest: (world, client) => world.dropRequest(client),
  dropReply: (world, client) => world.dropReply(client),
  allow: (world, client) => world.allow(client),
  rotatePassword: (world, client) => world.rotatePassword(client),
  updatePassword: (world, client) => world.updatePassword(client),
  expireSession: (world, client) => world.expireSession(client),
  stalledLeaderRevokes: (world, client) => world.stalledLeaderRevokes(client),
  compactUnderWatches: (world, client) => world.compactUnderWatches(client),
  jumpWall: (world, client) => world.jumpWall(client, 5),
  latency: (world, client) => world.latency(client, { requestMs: 5 }),
  lagWatches: (world, client) => world.lagWatches(client, 5),
  breakStreams: (world, client) => world.breakStreams(client, 'keepAlive'),
  delayRequest: (world, client) => world.delayRequest(client, { ms: 5 }),
  delayReply: (world, client) => world.delayReply(client, { ms: 5 }),
  repeatRequest: (world, client) => world.repeatRequest(client, { ms: 5 }),
  deny: (world, client) => world.deny(client, ''),
  silence: (world) => world.silence('member-1'),
  wake: (world) => world.wake('member-1'),
  lagMember: (world) => world.lagMember('member-1', 5),
  slowCatchUp: (world) => world.slowCatchUp(5),
  leaderChange: (world) => world.leaderChange(),
  compact: (world) => world.compact(),
  mend: (world) => world.mend(),
};

it.each(Object.entries(faults))('%s can be repeated', async (_, fault) => {
  await using world = await World.open();
  const client = await world.client({ keepAlive: 'thread' });
  await world.run(client.mutex('a').acquire());
  const repeat = async (): Promise<void> => {
    for (let i = 0; i < 3; i++) await fault(world, client);
  };
  await expect(repeat()).resolves.toBeUndefined();
});

it('compact returns the current revision, also if it is already compacted', async () => {
  await using world = await World.open();
  expect([world.compact(), world.compact()]).toEqual([1n, 1n]);
  const { revision } = (await world.store.put('a', '')).header;
  await world.store.compact(revision);
  expect(world.compact()).toBe(revision);
});
