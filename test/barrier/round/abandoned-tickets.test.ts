import { expect, it } from 'vitest';
import { credits } from '../../../src/store/request/throttle.js';
import { World } from '../../../src/testing/index.js';

it("the check of a lost session's lease waits behind a burst of calls", async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client({ sessionTtlMs: 3_000 });
  const abandoned = Promise.allSettled([client.cyclicBarrier('a', { parties: 2 }).wait()]);
  await world.advance(100);
  world.partition(client);
  await world.advance(10_000);
  await world.run(abandoned);
  world.mend();
  await world.advance(10_000);
  world.latency(client, { requestMs: 50, replyMs: 50 });
  const before = world.calls(client).length;

  const burst = Array.from({ length: 20 * credits.initial }, () => client.store.get('k'));
  await world.run(Promise.all([...burst, client.cyclicBarrier('b', { parties: 1 }).wait()]));
  await world.advance(1_000);

  const methods = world
    .calls(client)
    .slice(before)
    .map(({ method }) => method);
  expect(methods.indexOf('leaseTimeToLive')).toBeGreaterThanOrEqual(burst.length);
});
