import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { Worker } from '../../shared-state/membership/worker.js';
import { releases } from './released.js';

it.each(releases)('no shard moves back when a stalled planner of $commit resumes', async ({ commit }) => {
  await using world = await World.open({ trace: false });
  world.allowKeys('conclave/shards/g');
  const peer = world.peer();
  const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime, sessionTtlMs: 60_000 });
  const planner = new Worker(released, { shards: 12 });
  await world.advance(100);
  const start = async () => new Worker(await world.client({ sessionTtlMs: 3_000 }), { shards: 12 });
  const [survivor, ...others] = [await start(), await start(), await start()];
  await world.advance(1_000);
  survivor.abortReasons.length = 0;

  world.stall(peer);
  for (const leaving of others) {
    await world.run(leaving.stop());
    await world.advance(4_000);
  }
  world.resume(peer);
  await world.advance(1_000);

  expect([planner.owned.length, survivor.owned.length]).toEqual([6, 6]);
  expect(survivor.abortReasons).toEqual([]);
  await world.run(released.close());
});
