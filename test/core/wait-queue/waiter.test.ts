import { describe, expect, it, vi } from 'vitest';
import {
  type Conclave,
  type Hold,
  type Lock as LockOf,
  prefix,
  type ReadHold,
  remove,
  SessionLostError,
} from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { mutexPrefix, rwLockPrefix, storedTickets } from '../../lock/wait-queues.js';

type Lock = Pick<LockOf<Hold>, 'acquire'>;

/** The two ways of waiting: a mutex watches its predecessor, and a writer watches the whole wait queue. */
const waits = [
  ['for a mutex', (client: Conclave): Lock => client.mutex('m'), mutexPrefix('m')],
  ['for a write lock', (client: Conclave): Lock => client.rwLock('m').write, rwLockPrefix('m')],
] as const;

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
  ])('whose ticket was deleted is not granted %s when the holder releases', async (_, held, wanted) => {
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
  });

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
  it('acquires the lock even if its watch was compacted while it waited', async () => {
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

describe.each(waits)('a waiter %s', (_, lockOf, keyPrefix) => {
  it('waits behind an older ticket regardless of key order', async () => {
    await using world = await World.open();
    const [low, high] = [
      await world.client({ sessionTtlMs: 60_000 }),
      await world.client({ sessionTtlMs: 60_000 }),
    ];
    await using hold = await lockOf(high).acquire();
    const waiting = lockOf(low).acquire();
    let isGranted = false;
    void waiting.then(() => (isGranted = true));
    await world.settle();
    const keys = (await storedTickets(world, keyPrefix)).map(({ key }) => key);
    expect(keys).not.toEqual([...keys].sort());
    expect(isGranted).toBe(false);

    world.compactUnderWatches(low); // forces a re-read of the wait queue, which is returned in key order
    await world.advance(5_000);
    expect(isGranted).toBe(false);
    await hold.release();
    await (await waiting).release();
  });

  it('sees changes made between creating its ticket and starting its watch', async () => {
    await using world = await World.open();
    const [holder, waiter] = [await world.client(), await world.client()];
    const hold = await lockOf(holder).acquire();
    world.onProbe('ticket.waiting', () => void world.engine.execute('remove', remove(hold.key)), {
      client: waiter,
    });

    await using next = await lockOf(waiter).acquire(); // without time passing

    expect(next.isHeld()).toBe(true);
    await outcome(hold.release());
  });

  it('does not treat its watch as complete until that gap is filled', async () => {
    await using world = await World.open();
    const [holder, between, last] = [await world.client(), await world.client(), await world.client()];
    const hold = await lockOf(holder).acquire();
    const giveUp = new AbortController();
    const second = outcome(lockOf(between).acquire({ signal: giveUp.signal }));
    await world.settle();
    const [, ticket] = await storedTickets(world, keyPrefix);
    world.onProbe('ticket.waiting', () => void world.engine.execute('remove', remove(ticket?.key ?? '')), {
      client: last,
    });
    world.delayReply(last, { method: 'get', ms: 500 });
    const third = lockOf(last).acquire();
    await world.settle();

    await hold.release(); // the watch reports this release, but not the deletion of the middle ticket
    await world.advance(600);

    await using next = await third;
    expect(next.isHeld()).toBe(true);
    giveUp.abort();
    await second;
  });
});
