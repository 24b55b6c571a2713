import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releases, releasesSince } from './released.js';

it.each(releases)(
  '$commit takes over the maintenance of a stalled process, and returns it',
  async ({ commit }) => {
    await using world = await World.open({ trace: false });
    const started: unknown[] = [];
    const current = await world.client({ keepAlive: 'thread', sessionTtlMs: 3_000 });
    const { transport, runtime } = world.peer();
    const released = libraryOf(commit).open(transport, { runtime });
    for (const client of [current, released]) {
      client
        .queue('q')
        .work(({ value }) => void started.push(value))
        .catch(() => {});
      await world.advance(100);
    }
    await current.queue('q').enqueue('during', { delayMs: 1_000 });
    await current.queue('q').enqueue('after', { delayMs: 6_000 });

    world.stall(current);
    await world.advance(5_000);
    expect(started).toEqual(['during']);
    world.resume(current);
    await world.run(released.close());
    await world.advance(2_000);

    expect(started).toEqual(['during', 'after']);
  },
);

it.each(releasesSince('eed2243'))('%s gets only the idle permit of a stalled process', async (commit) => {
  await using world = await World.open({ trace: false });
  const current = await world.client({ keepAlive: 'thread', sessionTtlMs: 3_000 });
  const { transport, runtime } = world.peer();
  const released = libraryOf(commit).open(transport, { runtime });
  const [ours, theirs] = [current.queue('q', { maxRunning: 2 }), released.queue('q', { maxRunning: 2 })];
  let received = 0;
  for (const queue of [ours, ours, theirs, theirs]) {
    queue.receive().then(
      () => received++,
      () => {},
    );
    if (received === 0) await ours.enqueue('running');
    await world.advance(100);
  }

  world.stall(current);
  for (const value of [1, 2]) await theirs.enqueue(value);
  await world.advance(10_000);

  expect(received).toBe(2);
  world.resume(current);
  await world.run(released.close());
});
