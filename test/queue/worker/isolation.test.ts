import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

const minute = 60_000;
const limitMs = 30 * minute;

it.each([
  [2, 10],
  [undefined, 0],
])(
  'with maxCrashes %s, a short job waits %i minutes behind a long job after one crash',
  async (maxCrashes, minutes) => {
    await using world = await World.open({ trace: false });
    const [crashed, next] = [await world.client(), await world.client()];
    const queue = next.queue<number>('q', { maxCrashes });
    await queue.enqueue(15 * minute, { id: 'long' });
    await queue.enqueue(1_000, { id: 'short' });
    for (const _ of [1, 2]) await crashed.queue('q', { maxCrashes }).receive();
    world.pause(crashed);

    void queue.work(({ value }) => world.sleep(next, value), { concurrency: 2 });
    await world.run(queue.waitFor('short'), { limitMs });

    expect(Math.floor(world.now() / minute)).toBe(minutes);
    await world.run(queue.waitFor('long'), { limitMs });
  },
);
