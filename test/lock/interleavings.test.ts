import { describe, expect, it, vi } from 'vitest';
import {
  type Conclave,
  HoldLostError,
  prefix,
  put,
  type ReadHold,
  SessionLostError,
  WaitTimeoutError,
} from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome, ticketsOf } from './observe.js';

/** Interleavings of sessions and locks, each of which has been a real bug in some system. */
describe('a waiter', () => {
  // guarantees.md: one-holder
  it('whose ticket is gone is not granted the lock when the holder releases', async () => {
    await using world = await World.open();
    const holder = await world.client();
    const dead = await world.client();
    const hold = await holder.mutex('m').acquire();
    const waiting = outcome(dead.mutex('m').acquire());
    await world.settle();
    world.partition(dead); // it does not learn that its session has ended
    await world.expireSession(dead);

    await hold.release();
    world.heal(dead);
    await world.advance(1_000);

    expect(await waiting).toBeInstanceOf(SessionLostError);
  });

  // A mutex waiter watches the preceding ticket, and a reader has a view of the whole wait queue.
  it.each([
    ['a mutex', (client: Conclave) => client.mutex('m'), (client: Conclave) => client.mutex('m')],
    [
      'a read lock',
      (client: Conclave) => client.rwLock('m').write,
      (client: Conclave) => client.rwLock('m').read,
    ],
  ])(
    'whose ticket was deleted is not granted %s when the holder releases #lock-25',
    async (_, held, wanted) => {
      await using world = await World.open();
      const holder = await world.client();
      const other = await world.client();
      const hold = await held(holder).acquire();
      const waiting = outcome(wanted(other).acquire());
      await world.settle();
      const range = prefix(hold.key.slice(0, hold.key.lastIndexOf('/') + 1));
      const [, mine] = (await world.store.get(range, { sort: ['create', 'ascend'] })).kvs;
      world.lagWatches(other, 1_000); // it sees both tickets disappear together

      await world.store.remove(mine?.key ?? '');
      await hold.release();
      await world.advance(2_000);

      expect(await waiting).toMatchObject({ code: 'CONFLICT' });
    },
  );

  // guarantees.md: force-release
  it('rejects as soon as its session is revoked, while the lock is still held', async () => {
    await using world = await World.open();
    const holder = await world.client();
    const dead = await world.client();
    await using hold = await holder.mutex('m').acquire();
    const waiting = outcome(dead.mutex('m').acquire());
    await world.settle();

    await world.expireSession(dead);
    await world.settle();

    expect(await waiting).toMatchObject({ code: 'SESSION_LOST', reason: 'revoked' });
    expect(hold.isHeld()).toBe(true);
  });

  // guarantees.md: network-partition
  it('rejects at its own session deadline if etcd is unreachable', async () => {
    await using world = await World.open();
    const holder = await world.client({ sessionTtlMs: 60_000 });
    const partitioned = await world.client({ sessionTtlMs: 3_000 });
    await using hold = await holder.mutex('m').acquire();
    const waiting = outcome(partitioned.mutex('m').acquire());
    await world.settle();

    world.partition(partitioned);
    await world.advance(3_000);

    expect(await waiting).toMatchObject({ code: 'SESSION_LOST', reason: 'expired' });
    expect(hold.isHeld()).toBe(true);
  });

  // guarantees.md: etcd-compaction
  it('acquires the lock even if its watch was compacted while it waited #lock-27', async () => {
    await using world = await World.open();
    const holder = await world.client({ sessionTtlMs: 60_000 });
    const waiter = await world.client({ sessionTtlMs: 60_000 });
    const hold = await holder.mutex('m').acquire();
    const waiting = waiter.mutex('m').acquire();
    await world.settle();

    world.partition(waiter, { refuses: true }); // its watch breaks
    await hold.release();
    await world.store.put('elsewhere', 'x');
    world.compact();
    world.heal(waiter);
    await world.advance(5_000); // well before the periodic resync

    await using next = await waiting;
    expect(next.isHeld()).toBe(true);
  });

  // guarantees.md: one-holder
  // versions.md: versions
  it('is not granted the lock based on a view older than its ticket', async () => {
    await using world = await World.open();
    const { write } = (await world.client()).rwLock('m');
    const lagging = await world.client();
    const { read } = lagging.rwLock('m');
    const firstWriter = await write.acquire();
    const firstRead = read.acquire(); // opens the view that both readers share
    await world.settle();
    world.lagWatches(lagging, 1_000);
    await firstWriter.release();
    const secondWrite = write.acquire();
    await world.settle();

    // The delayed events describe a wait queue that has no writer.
    const onSecondRead = vi.fn((hold: ReadHold) => hold);
    const secondRead = read.acquire().then(onSecondRead);
    await world.advance(2_000);
    expect(onSecondRead).not.toHaveBeenCalled();

    await (await firstRead).release();
    const secondWriter = await secondWrite;
    await world.advance(2_000);
    expect(onSecondRead).not.toHaveBeenCalled();

    await secondWriter.release();
    await using secondReader = await world.run(secondRead);
    expect(secondReader.fencingToken).toBeGreaterThan(secondWriter.fencingToken);
  });
});

describe('ticket creation', () => {
  // guarantees.md: lost-response
  it('is recovered if its response is lost, and the lock is held', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.dropReply(client, { method: 'txn', nth: 1 });

    await using hold = await world.run(client.mutex('m').acquire());

    expect(hold.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });

  it('is retried if its request is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.dropRequest(client, { method: 'txn', nth: 1 });

    await using hold = await world.run(client.mutex('m').acquire());

    expect(hold.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });

  // guarantees.md: lost-response
  it('leaves no ticket if it arrives after its retry was granted and released #lock-28', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.delayRequest(client, { method: 'txn', nth: 1, ms: 20_000 });

    const hold = await world.run(client.mutex('m').acquire());
    await hold.release();
    await world.advance(30_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('leaves no ticket if it arrives after the wait timed out #lock-29', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.delayRequest(client, { method: 'txn', nth: 1, ms: 8_000, isSilent: true });
    const waiting = outcome(client.mutex('m').acquire({ timeoutMs: 100 }));

    await world.advance(200);
    expect(await waiting).toBeInstanceOf(WaitTimeoutError);

    await world.advance(30_000);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('leaves no ticket if it is aborted in flight #lock-30', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    const caller = new AbortController();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 300 });
    const waiting = outcome(client.mutex('m').acquire({ signal: caller.signal }));
    await world.settle();

    caller.abort('enough');

    expect(await waiting).toBe('enough');
    await world.advance(1_000);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });
});

describe('tryAcquire', () => {
  it('leaves no ticket if the lock is held', async () => {
    await using world = await World.open();
    await using hold = await (await world.client()).mutex('m').acquire();

    expect(await (await world.client()).mutex('m').tryAcquire()).toBeUndefined();

    expect((await ticketsOf(world, 'm')).map(({ key }) => key)).toEqual([hold.key]);
  });

  it('recognizes its own ticket if the response was lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.dropReply(client, { method: 'txn', nth: 1 });

    await using hold = await world.run(client.mutex('m').tryAcquire());

    expect(hold?.isHeld()).toBe(true);
  });

  it('returns undefined only once its request cannot acquire the lock later', async () => {
    await using world = await World.open();
    const client = await world.client();
    const other = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.delayRequest(client, { method: 'txn', nth: 1, ms: 20_000 });
    const trying = client.mutex('m').tryAcquire();
    const hold = await other.mutex('m').acquire();

    expect(await world.run(trying)).toBeUndefined();
    await hold.release();
    await world.advance(30_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });
});

describe('a release', () => {
  // guarantees.md: lost-response
  it('succeeds without reporting a loss if its response is lost #lock-31', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    world.dropReply(client, { method: 'txn', nth: 1 });

    await world.run(hold.release());

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  // guarantees.md: lost-response
  it('does not delete a newer ticket if it arrives late #lock-32', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    world.delayRequest(client, { method: 'txn', nth: 1, ms: 20_000 });
    await world.run(hold.release());
    await using next = await client.mutex('m').acquire();

    await world.advance(30_000);

    expect((await ticketsOf(world, 'm')).map(({ key }) => key)).toEqual([next.key]);
    expect(next.isHeld()).toBe(true);
  });

  it('does not admit a local successor before etcd has responded #lock-33', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 400 });
    let isGranted = false;
    void next.then(() => (isGranted = true));

    const released = hold.release();
    await world.advance(300);
    expect(isGranted).toBe(false);
    await world.advance(200);

    await released;
    await using nextHold = await next;
    expect(nextHold.fencingToken).toBeGreaterThan(hold.fencingToken);
  });

  it('leaves no orphaned ticket if its handover is applied just before etcd goes over quota #lock-34', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    world.dropReply(client, { method: 'txn', nth: 1 });
    const released = hold.release();
    await world.settle(); // applied, but the response is lost
    world.engine.noSpace = true;

    await world.run(released);
    await using nextHold = await world.run(next);

    expect((await ticketsOf(world, 'm')).map(({ key }) => key)).toEqual([nextHold.key]);
    world.engine.noSpace = false;
  });

  it('creates no new ticket while etcd is over quota, and the next local task rejects', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = outcome(client.mutex('m').acquire());
    await world.settle();
    world.engine.noSpace = true;

    await world.run(hold.release());

    expect(await world.run(next)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    expect(await ticketsOf(world, 'm')).toEqual([]);
    world.engine.noSpace = false;
    await world.advance(5_000);
  });

  // guarantees.md: force-release
  it('reports a loss if the ticket was deleted #lock-36', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    await world.store.remove(hold.key);

    expect(await outcome(hold.release())).toBeInstanceOf(HoldLostError);
  });

  it('settles no later than the session deadline', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    const hold = await client.mutex('m').acquire();
    world.partition(client);

    const released = outcome(hold.release());
    await world.advance(3_000);

    expect(await released).toBeUndefined();
    world.heal(client);
    await world.advance(10_000);
  });
});

describe('a holder', () => {
  // guarantees.md: process-pause
  // ttl.md: ttl
  it('that was paused past its deadline detects the loss on its first check, before reading any response #lock-37', async () => {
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
  it('is notified of the loss before etcd can grant the lock to another client #lock-38', async () => {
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
  it('does not compute its deadline from the arrival of a late response #lock-39', async () => {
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
  it('is not kept alive by a member with an old Raft term #lock-40', async () => {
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
  it('is in doubt but not aborted after a wall clock jump, until a renewal succeeds #lock-41', async () => {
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
  it('with a slow clock on a briefly suspended machine loses its lock before etcd grants it to another client #lock-42', async () => {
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
  it('is not granted a lock while its session is in doubt #lock-43', async () => {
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
  it('detects a revoked lease through its watch, even if keep-alives still get responses #lock-44', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();

    await world.expireSession(client);
    await world.settle();

    expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: { reason: 'revoked' } });
  });

  // guarantees.md: force-release
  // versions.md: versions
  it('detects a deleted ticket through the periodic resync #lock-45', async () => {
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

  it('computes its first deadline from the first attempt of the grant #lock-48', async () => {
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

  it('is never reused after a loss, and the next call opens a new one #lock-49', async () => {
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

describe('run', () => {
  it('rejects with the callback error, not the release error', async () => {
    await using world = await World.open();
    const client = await world.client();
    const failing = client.mutex('m').run(async (hold) => {
      await world.store.remove(hold.key);
      throw new Error('from the body');
    });

    expect(await outcome(failing)).toMatchObject({ message: 'from the body' });
  });

  it('rejects if the lock was lost before the callback finished', async () => {
    await using world = await World.open();
    const client = await world.client();
    const losing = client.mutex('m').run(async (hold) => {
      await world.store.remove(hold.key);
      return 'done';
    });

    expect(await outcome(losing)).toBeInstanceOf(HoldLostError);
  });

  it('waits for its callback even if the lock is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    let isDone = false;
    const running = outcome(
      client.mutex('m').run(async (hold) => {
        await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
        await Promise.resolve();
        isDone = true;
      }),
    );
    await world.settle();
    await world.expireSession(client);

    expect(await running).toBeInstanceOf(HoldLostError);
    expect(isDone).toBe(true);
  });
});
