import { describe, expect, it } from 'vitest';
import { ClosedError, type Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';

describe('another namespace over the same connection', () => {
  it('has its own locks and opens its session lazily', async () => {
    await using world = await World.open();
    const client = await world.client();
    await using here = await client.mutex('m').acquire();
    const other = client.inNamespace('billing/eu');
    expect((await other.mutex('m').inspect()).holder).toBeUndefined();
    expect((await world.store.lease.list()).leases).toHaveLength(1);

    await using there = await other.mutex('m').acquire();

    expect(there.key).toMatch(/^billing\/eu\/lock\/m\//);
    expect(other.namespace).toBe('billing/eu');
    expect([here.isHeld(), there.isHeld()]).toEqual([true, true]);
    expect((await world.store.lease.list()).leases).toHaveLength(2);
  });

  it('sends release requests to holders in that namespace', async () => {
    await using world = await World.open();
    const holder = await world.client({ namespace: 'billing' });
    const hold = await holder.mutex('m').acquire();
    const client = (await world.client()).inNamespace('billing');

    const requested = await client.requestRelease('mutex', 'm', { reason: 'deploy' });
    await world.settle();

    expect(requested).toHaveLength(1);
    expect(hold.releaseRequested.reason).toMatchObject({ by: { ns: 'billing' } });
    await hold.release();
  });

  it('opens a new session after a loss, even if its parent is bound to a lost session', async () => {
    await using world = await World.open();
    const own = await (await world.client()).withSession();
    const other = own.inNamespace('billing');
    const hold = await other.mutex('m').acquire();

    for (const lease of (await world.store.lease.list()).leases) await world.store.lease.revoke(lease);
    await world.settle();

    expect(hold.isHeld()).toBe(false);
    await using again = await other.mutex('m').acquire();
    expect(again.isHeld()).toBe(true);
  });

  it('closes independently or together with its parent', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [first, second, idle] = ['a', 'b', 'c'].map((name) => client.inNamespace(name)) as [
      Conclave,
      Conclave,
      Conclave,
    ];
    const holds = [await client.mutex('m').acquire(), await first.mutex('m').acquire()];
    holds.push(await second.mutex('m').acquire());

    await first.close();
    expect(holds.map((hold) => hold.isHeld())).toEqual([true, false, true]);
    await client.close();

    expect(holds.map((hold) => hold.isHeld())).toEqual([false, false, false]);
    expect((await world.store.lease.list()).leases).toEqual([]);
    expect(await outcome(idle.mutex('m').acquire())).toBeInstanceOf(ClosedError);
    expect(() => client.inNamespace('d')).toThrow(ClosedError);
  });

  it.each(['', '/a', 'a/', '\ud800', undefined])('rejects the name %j', async (name) => {
    await using world = await World.open();
    const client = await world.client();

    expect(() => client.inNamespace(name as string)).toThrow(TypeError);
  });
});
