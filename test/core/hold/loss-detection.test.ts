import { describe, expect, it } from 'vitest';
import { HoldLostError, put } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

describe('a holder', () => {
  // guarantees.md: process-pause
  // ttl.md: ttl
  it('that was paused past its deadline detects the loss on its first check, before reading any response', async () => {
    await using world = await World.open();
    const stopped = await world.client({ sessionTtlMs: 3_000 });
    const other = await world.client();
    const hold = await stopped.mutex('m').acquire();
    const guard = hold.guard();
    const waiting = other.mutex('m').acquire();
    world.pause(stopped);
    await world.advance(10_000);
    await using next = await waiting;

    expect(hold.isHeld()).toBe(false);
    expect(hold.signal.aborted).toBe(true);
    expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: { reason: 'stalled' } });
    world.resume(stopped);

    const write = await world.store.txn({ if: guard, then: [put('data', 'stale')] });
    expect(write.succeeded).toBe(false);
    expect(await outcome(hold.commit([put('data', 'stale')]))).toBeInstanceOf(HoldLostError);
    expect(next.isHeld()).toBe(true);
  });

  // guarantees.md: process-crash
  // guarantees.md: network-partition
  it('is notified of the loss before etcd can grant the lock to another client', async () => {
    await using world = await World.open();
    const crashed = await world.client({ sessionTtlMs: 3_000 });
    const hold = await crashed.mutex('m').acquire();
    const next = (await world.client()).mutex('m').acquire();
    await world.settle();
    const lostAt: number[] = [];
    hold.signal.addEventListener('abort', () => lostAt.push(world.now()));
    const grantedAt: number[] = [];
    void next.then(() => grantedAt.push(world.now()));
    world.partition(crashed);

    await world.advance(5_000);

    expect(lostAt).toHaveLength(1);
    expect(lostAt[0]).toBeLessThan(grantedAt[0] ?? 0);
    expect((await next).fencingToken).toBeGreaterThan(hold.fencingToken);
    await (await next).release();
    world.heal(crashed);
  });

  // guarantees.md: process-pause
  it('does not compute its deadline from the arrival of a late response', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 10_000 });
    const hold = await client.mutex('m').acquire();
    const t0 = world.now();
    // The response to the renewal sent at TTL/3 takes a second, and no responses follow it.
    world.latency(client, { replyMs: 1_000 });
    await world.advance(10_000 / 3 + 1_100);
    world.partition(client);
    await world.advance(t0 + 10_000 / 3 + 8_000 - world.now() + 1);

    expect(hold.isHeld()).toBe(false);
    world.heal(client);
    await world.advance(10_000);
  });

  // guarantees.md: network-partition
  it('is not kept alive by a member with an old Raft term', async () => {
    await using world = await World.open({ members: 3 });
    const client = await world.client({ sessionTtlMs: 3_000 });
    const hold = await client.mutex('m').acquire();
    const lost = new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
    // The member that confirms the renewals is cut off from the current leader, so they have no effect.
    world.staleTerms(client);

    await world.run(lost, { limitMs: 3_000 });

    // The holder's own clock detects the loss before etcd expires the lease.
    expect(hold.signal.reason).toMatchObject({ cause: { reason: 'expired' } });
  });

  // guarantees.md: clock-jump
  // ttl.md: ttl
  // runbooks.md: runbooks
  it('is in doubt but not aborted after a wall clock jump, until a renewal succeeds', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 9_000 });
    await using hold = await client.mutex('m').acquire();
    world.latency(client, { replyMs: 200 });

    world.jumpWall(client, 60_000);

    const heldAfterJump = hold.isHeld();
    const abortedAfterJump = hold.signal.aborted;
    await world.advance(1_000);
    world.latency(client, {});
    await world.advance(1_000); // lets in-flight responses arrive
    expect({ heldAfterJump, abortedAfterJump }).toEqual({ heldAfterJump: false, abortedAfterJump: false });
    expect(hold.isHeld()).toBe(true);
  });

  // guarantees.md: clock-jump
  it('with a slow clock on a briefly suspended machine loses its lock before etcd grants it to another client', async () => {
    await using world = await World.open();
    const other = await world.client({ sessionTtlMs: 60_000 });
    await (await other.mutex('warm-up').acquire()).release();
    await world.advance(450); // makes etcd check for expired leases soon after this one expires
    const client = await world.client({ sessionTtlMs: 5_000, clockRate: 0.95 });
    const hold = await client.mutex('m').acquire();
    const next = other.mutex('m').acquire();
    let wasHeld: boolean | undefined;
    void next.then(() => (wasHeld = hold.isHeld()));
    await world.settle();

    world.suspend(client);
    await world.advance(1_040); // less than the margin, as measured by the client's own clock
    world.resume(client);
    world.partition(client);
    await world.run(next);

    expect(wasHeld).toBe(false);
    await (await next).release();
    world.heal(client);
  });

  // guarantees.md: clock-jump
  it('is not granted a lock while its session is in doubt', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 9_000 });
    await (await client.mutex('warm-up').acquire()).release();
    world.jumpWall(client, 60_000);
    world.latency(client, { replyMs: 200 });
    let isGranted = false;

    const acquiring = client.mutex('m').acquire();
    void acquiring.then(() => (isGranted = true));
    await world.advance(200);
    expect(isGranted).toBe(false);
    await world.advance(1_000);
    world.latency(client, {});
    await world.advance(1_000); // lets in-flight responses arrive

    await using hold = await acquiring;
    expect(hold.isHeld()).toBe(true);
  });

  // guarantees.md: etcd-leader-change
  // guarantees.md: force-release
  // versions.md: versions
  it('detects a revoked lease through its watch, even if keep-alives still get responses', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();

    await world.expireSession(client);
    await world.settle();

    expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: { reason: 'revoked' } });
  });

  // guarantees.md: force-release
  // versions.md: versions
  it('detects a deleted ticket through the periodic resync', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    const hold = await client.mutex('m').acquire();

    await world.store.remove(hold.key);
    await world.advance(10_500);

    expect(hold.signal.reason).toBeInstanceOf(HoldLostError);
  });

  // guarantees.md: etcd-leader-change
  it('keeps its lock across etcd leader changes', async () => {
    await using world = await World.open({ members: 3 });
    const client = await world.client({ sessionTtlMs: 3_000 });
    await using hold = await client.mutex('m').acquire();

    for (let i = 0; i < 5; i++) {
      world.leaderChange();
      await world.advance(2_000);
    }

    expect(hold.isHeld()).toBe(true);
  });
});
