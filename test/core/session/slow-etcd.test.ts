import { expect, it } from 'vitest';
import { memberProbe } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';

it.each([
  { ttlMs: 2_000, writeMs: 700 },
  { ttlMs: 2_000, writeMs: 1_500 },
  { ttlMs: 15_000, writeMs: 6_000 },
])(
  'an etcd whose writes take $writeMs ms is treated as slow, not unavailable, with a TTL of $ttlMs ms',
  async ({ ttlMs, writeMs }) => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: ttlMs });
    const first = await world.run(client.mutex('first').acquire());
    for (let i = 0; i < 200; i++) world.delayReply(client, { method: 'txn', ms: writeMs });
    const writes = (): number =>
      world.calls(client).filter(({ method, request }) => method === 'txn' && request !== memberProbe).length;
    const before = writes();
    const startedAt = world.now();
    await world.run(Promise.all([client.mutex('second').acquire(), first.release()]), { limitMs: 60_000 });
    expect(world.now() - startedAt, 'a few attempts with growing timeouts').toBeLessThan(6 * writeMs);
    expect(writes() - before, 'each of three members is tried').toBeLessThanOrEqual(15);
    world.mend();
  },
);

it('a write that took ten minutes because the process was paused does not make close wait that long', async () => {
  await using world = await World.open({ members: 1 });
  const client = await world.client();
  await world.run(client.mutex('m').run(() => {}));
  world.delayReply(client, { method: 'put', ms: 600_000 });
  await world.run(client.store.put('a', 'b', { timeoutMs: Infinity }), { limitMs: 700_000 });
  world.partition(client);
  const startedAt = world.now();
  await world.run(client.close(), { limitMs: 3_600_000 });
  expect(world.now() - startedAt).toBeLessThan(20_000);
  world.mend();
});
