import { describe, expect, it } from 'vitest';
import { WaitTimeoutError } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

describe('a session', () => {
  it('is opened once for many concurrent first calls', async () => {
    await using world = await World.open();
    const client = await world.client();

    const first = ['a', 'b', 'c'].map((name) => client.mutex(name).acquire());
    world.delayReply(client, { method: 'leaseGrant', nth: 1, ms: 200 });
    await world.advance(100); // the session is still being opened
    const later = ['d', 'e'].map((name) => client.mutex(name).acquire());
    const holds = await world.run(Promise.all([...first, ...later]));

    expect((await world.store.lease.list()).leases).toHaveLength(1);
    await Promise.all(holds.map((hold) => hold.release()));
  });

  it('uses the same lease if the response to its grant was lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.dropReply(client, { method: 'leaseGrant', nth: 1 });

    await using hold = await world.run(client.mutex('m').acquire());

    expect((await world.store.lease.list()).leases).toHaveLength(1);
    expect(hold.isHeld()).toBe(true);
  });

  it('computes its first deadline from the first attempt of the grant', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 10_000 });
    const t0 = world.now();
    world.dropReply(client, { method: 'leaseGrant', nth: 1 });
    const hold = await world.run(client.mutex('m').acquire());
    world.partition(client);

    await world.advance(t0 + 8_000 - world.now() + 1);

    expect(hold.isHeld()).toBe(false);
    world.heal(client);
    await world.advance(10_000);
  });

  it('is never reused after a loss, and the next call opens a new one', async () => {
    await using world = await World.open();
    const client = await world.client();
    const before = await client.mutex('m').acquire();
    await world.expireSession(client);
    await world.settle();

    await using after = await client.mutex('m').acquire();

    expect(before.isHeld()).toBe(false);
    expect(after.isHeld()).toBe(true);
    expect(after.fencingToken).toBeGreaterThan(before.fencingToken);
  });

  // guarantees.md: one-holder
  it("does not let one task acquire another task's lock", async () => {
    await using world = await World.open();
    const client = await world.client();
    await using hold = await client.mutex('m').acquire();

    expect(await client.mutex('m').tryAcquire()).toBeUndefined();
    expect(await outcome(client.mutex('m').acquire({ timeoutMs: 0 }))).toBeInstanceOf(WaitTimeoutError);
    expect(hold.isHeld()).toBe(true);
  });

  it('stops renewing once it is closed', async () => {
    await using world = await World.open();
    const client = await world.client();
    const own = await client.withSession({ ttlMs: 3_000 });
    await own.mutex('m').acquire();
    await own.close(); // the connection stays open
    const renewals = (): number => world.calls(client).filter(({ method }) => method === 'keepAlive').length;
    const before = renewals();

    await world.advance(20_000);

    expect(renewals()).toBe(before);
    expect((await world.store.lease.list()).leases).toEqual([]);
  });
});
