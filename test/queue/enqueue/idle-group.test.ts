import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

it('a job is ready immediately even if its group was busy a moment ago', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  for (const value of ['a', 'b']) await queue.enqueue(value, { group: 'ann' });
  await queue.clear();
  // The producer considers the group busy for 10 s. That period elapses while its request is in flight.
  await world.advance(9_990);
  world.latency(client, { replyMs: 20 });

  await world.run(queue.enqueue('c', { group: 'ann' }));
  await world.advance(1_000);

  expect(await world.run(queue.inspect())).toMatchObject({ ready: 1, grouped: 0 });
});
