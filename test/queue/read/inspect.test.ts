import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

const minute = 60_000;

it('inspect counts a worker only while it is waiting for a job', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  void queue.work(() => world.sleep(client, minute), { concurrency: 2 });
  const counts = [];

  for (const value of [1, 2, 3]) {
    await world.advance(5_000);
    counts.push((await queue.inspect()).workers);
    await queue.enqueue(value);
  }
  await world.advance(2 * minute);

  expect(counts).toEqual([1, 1, 0]);
});
