import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

// guarantees.md: recent-records
it.each([
  ['thread', 60_000],
  ['main', 2_000],
] as const)('a job that blocks its worker has a record, with keepAlive %s', async (keepAlive, blockedMs) => {
  await using world = await World.open({ trace: false });
  const heavy = await world.client(keepAlive === 'thread' ? { keepAlive } : {});
  const queue = (await world.client()).queue('q', { keepRecent: 2 });
  await queue.enqueue('heavy');
  const job = await heavy.queue('q', { keepRecent: 2 }).receive();
  world.latency(heavy, { replyMs: 5 });
  world.stall(heavy);
  for (let i = 0; i < 6; i++) {
    await queue.enqueue(i);
    await (await world.run(queue.receive())).ack();
  }
  await world.advance(blockedMs);
  world.resume(heavy);
  await world.run(job.ack());

  expect((await queue.recent()).jobs.map(({ value }) => value)).toEqual(['heavy', 5, 4]);
});
