// `queryObjects` walks the whole heap, which is large in a process that other files share.
import { queryObjects } from 'node:v8';
import { expect, it } from 'vitest';
import { WorkerStats } from '../../../src/queue/worker/worker-stats.js';
import { World } from '../../../src/testing/index.js';
import { profiles } from '../stored.js';

it('a client keeps the statistics of its workers, and of only 256 other queues', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const before = queryObjects(WorkerStats, { format: 'count' });
  void client.queue('q').work(({ signal }) => world.sleep(client, 1_000, { signal }), { concurrency: 2 });

  for (let i = 0; i < 300; i++) {
    const stop = new AbortController();
    const working = client.queue(`worked ${i}`).work(() => {}, { signal: stop.signal });
    stop.abort();
    await world.run(working);
  }
  await client.queue('q').enqueue(1_000);
  await world.advance(100);

  expect(queryObjects(WorkerStats, { format: 'count' }) - before).toBeLessThanOrEqual(257);
  expect(await profiles(world, 'active/')).toEqual([{ concurrency: 2 }]);
});
