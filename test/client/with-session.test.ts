import { describe, expect, it } from 'vitest';
import { ClosedError, SessionLostError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';

describe('a session from withSession', () => {
  it('is lost independently of the shared session', async () => {
    await using world = await World.open();
    const client = await world.client();
    const own = await client.withSession({ ttlMs: 3_000 });
    await using shared = await client.mutex('a').acquire();
    const mine = await own.mutex('b').acquire();
    await world.store.lease.revoke(own.leaseId);
    await world.settle();

    expect(own.isValid()).toBe(false);
    expect(own.signal.reason).toBeInstanceOf(SessionLostError);
    expect(mine.isHeld()).toBe(false);
    expect(shared.isHeld()).toBe(true);
    expect(await outcome(own.mutex('c').acquire())).toBeInstanceOf(SessionLostError);
    expect(await outcome(own.mutex('c').tryAcquire())).toBeInstanceOf(SessionLostError);
  });

  it('has already marked its holds as lost when its signal fires', async () => {
    await using world = await World.open();
    const client = await world.client();
    const own = await client.withSession();
    const hold = await own.mutex('m').acquire();
    const seen: unknown[] = [];
    const outcomes: Promise<unknown>[] = [];
    own.signal.addEventListener('abort', () => {
      seen.push(hold.isHeld(), hold.signal.aborted);
      outcomes.push(outcome(hold.release()), outcome(hold.commit([])));
    });

    await world.expireSession(client);

    expect(seen).toEqual([false, true]);
    for (const end of await Promise.all(outcomes))
      expect(end).toMatchObject({ code: 'HOLD_LOST', cause: { reason: 'revoked' } });
  });

  it('closes with its parent Conclave', async () => {
    await using world = await World.open();
    const client = await world.client();
    const own = await client.withSession();
    const hold = await own.mutex('m').acquire();

    await client.close();

    expect(hold.isHeld()).toBe(false);
    expect((await world.store.lease.list()).leases).toEqual([]);
    expect(await outcome(own.mutex('m').acquire())).toBeInstanceOf(ClosedError);
  });

  it.each([1_000, 2_500, Number.NaN, 0])('rejects a TTL of %s ms before any request', async (ttlMs) => {
    await using world = await World.open();
    const client = await world.client();

    expect(await outcome(client.withSession({ ttlMs }))).toBeInstanceOf(RangeError);
    expect(world.calls(client)).toEqual([]);
  });
});
