import { describe, expect, it } from 'vitest';
import { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome, ticketsOf } from '../../lock/observe.js';

it('a lost session leaves no timer after close', async () => {
  await using world = await World.open();
  const peer = world.peer();
  const { runtime, transport } = peer;
  const conclave = Conclave.over(transport, { runtime, sessionTtlMs: 3_000 });
  const hold = await conclave.mutex('m').acquire();
  world.partition(peer);
  while (!hold.signal.aborted) await world.advance(50);
  world.heal(peer);
  await world.run(conclave.close());
  expect(runtime.pendingTimers).toEqual([]);
});

describe('a lost session', () => {
  it('is revoked only once its TTL has elapsed, even if a leader change extended the lease', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 5_000 });
    const hold = await client.mutex('m').acquire();
    world.partition(client);
    await world.advance(3_900);
    world.leaderChange();
    await world.advance(150);
    expect(hold.signal.aborted).toBe(true);
    world.heal(client);
    await world.advance(900);

    expect(await ticketsOf(world, 'm')).toHaveLength(1); // the holder has this time to stop
    await world.advance(100);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('is closed with the client if it is still being opened', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.delayReply(client, { method: 'leaseGrant', ms: 400 });
    const waiting = outcome(client.mutex('m').acquire());
    await world.settle();

    await world.run(client.close());

    expect(await waiting).toMatchObject({ code: 'CLOSED' });
    expect((await world.store.lease.list()).leases).toEqual([]);
  });
});
