import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

it('a client keeps its locks when it is denied the renewal of another lease', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 2_000 });
  const hold = await client.mutex('m').acquire();
  const { id } = await client.store.lease.grant({ ttlSeconds: 600 });
  world.engine.forbiddenLeases.add(id);
  const rejected = client.store.lease.keepAlive(id).next();
  await expect(world.run(rejected)).rejects.toMatchObject({ code: 'AUTH' });
  await world.advance(10_000);
  expect(hold.isHeld()).toBe(true);
  expect(new Set(world.calls(client).map(({ endpoint }) => endpoint)).size, 'no member is penalized').toBe(1);
  await client.store.lease.revoke(id);
});
