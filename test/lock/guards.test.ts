import { describe, expect, it } from 'vitest';
import { type Conclave, type Hold, type Lock as LockOf, put, remove } from '../../src/index.js';
import { World, type RequestTo } from '../../src/testing/index.js';
import {
  isTicketCreation,
  isWriteTo,
  mutexPrefix,
  opened,
  rwLockPrefix,
  storedTickets,
} from './wait-queues.js';
import { outcome, ticketsOf } from './observe.js';

type Lock = Pick<LockOf<Hold>, 'acquire'>;

/** The two ways of waiting: a mutex watches its predecessor, and a writer watches the whole wait queue. */
const waits = [
  ['for a mutex', (client: Conclave): Lock => client.mutex('m'), mutexPrefix('m')],
  ['for a write lock', (client: Conclave): Lock => client.rwLock('m').write, rwLockPrefix('m')],
] as const;

/** Covers safety checks that no other test exercises. */
describe.each(waits)('a waiter %s', (_, lockOf, keyPrefix) => {
  it('waits behind an older ticket regardless of key order #lock-10', async () => {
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

  it('sees changes made between creating its ticket and starting its watch #lock-11', async () => {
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

describe('ticket creation', () => {
  it('finds the ticket that an earlier duplicate of the request created', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const { engine } = world;
    const execute = engine.execute.bind(engine);
    // Simulates a proxy that resends the request once and forwards the second response.
    engine.execute = ((method, request) => {
      if (method !== 'txn' || !isTicketCreation(request as RequestTo<'txn'>)) return execute(method, request);
      engine.execute = execute;
      execute(method, request);
      return execute(method, request);
    }) satisfies typeof engine.execute;

    const hold = await world.run(client.mutex('m').acquire(), { limitMs: 1_000 });

    expect(await ticketsOf(world, 'm')).toHaveLength(1);
    await hold.commit([put('x', 'y')]);
    await hold.release();
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('continues after a late duplicate request advances the epoch', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    await (await client.mutex('warm-up').acquire()).release();
    const isBump = ({ then: [first] }: RequestTo<'txn'>): boolean =>
      first?.kind === 'put' && first.ignoreValue;
    world.dropRequest(client, { method: 'txn' });
    world.repeatRequest(client, { method: 'txn', where: isBump, ms: 5_000 });
    await (await world.run(client.mutex('m').acquire())).release();
    await world.advance(6_000);

    await using hold = await world.run(client.mutex('m').acquire(), { limitMs: 1_000 });

    expect(hold.isHeld()).toBe(true);
  });
});

describe('a handover within a process', () => {
  const isRequeue = ({ then }: RequestTo<'txn'>): boolean =>
    then.some(({ kind }) => kind === 'remove') && then.some(({ kind }) => kind === 'put');

  it('leaves no ticket if a duplicate request arrives late #lock-15', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    world.repeatRequest(client, { method: 'txn', where: isRequeue, ms: 20_000 });

    await world.run(hold.release());
    await (await world.run(next)).release();
    await world.advance(30_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('reports a loss if the ticket was deleted, and the next task joins the wait queue', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    await world.store.remove(hold.key);

    expect(await outcome(hold.release())).toMatchObject({ code: 'HOLD_LOST' });
    await using nextHold = await next;
    expect(nextHold.fencingToken).toBeGreaterThan(hold.fencingToken);
  });

  it('falls back to a plain release while etcd is over quota', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client({ sessionTtlMs: 60_000 }), await world.client()];
    const hold = await client.mutex('m').acquire();
    const elsewhere = other.mutex('m').acquire();
    await world.settle();
    const next = outcome(client.mutex('m').acquire());
    await world.settle();
    world.engine.noSpace = true;

    await world.run(hold.release(), { limitMs: 1_000 });

    world.engine.noSpace = false;
    await using nextHold = await elsewhere;
    expect(nextHold.isHeld()).toBe(true);
    expect(await next).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  });

  it('happens even if the lock is lost and never released', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();

    await world.store.remove(hold.key);
    await world.advance(11_000); // the periodic resync

    await using nextHold = await next;
    expect([hold.isHeld(), nextHold.isHeld()]).toEqual([false, true]);
  });
});

describe('a hold', () => {
  it('is marked as lost when its commit is rejected #lock-18', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    await world.store.remove(hold.key);

    expect(await outcome(hold.commit([put('data', 'x')]))).toMatchObject({ code: 'FENCED_OUT' });

    expect(hold.isHeld()).toBe(false);
    expect((await world.store.get('data')).kvs).toEqual([]);
  });

  it('commits even if the epoch of its session has advanced', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    await using hold = await client.mutex('m').acquire();
    const isCommit = isWriteTo('data');
    world.delayRequest(client, { method: 'txn', where: isCommit, ms: 300, isSilent: true });
    const committed = hold.commit([put('data', 'x')]);
    world.dropReply(client, { method: 'txn', where: (txn) => !isCommit(txn) });
    const settled = client.mutex('n').tryAcquire(); // resolving its lost response advances the epoch

    await (await world.run(settled))?.release();

    expect(await world.run(committed)).toMatchObject({ succeeded: true });
    world.allowKeys('data');
  });

  it('is not held from the moment its release starts #lock-20', async () => {
    await using world = await World.open();
    const hold = await (await world.client()).mutex('m').acquire();

    const released = hold.release();

    expect(hold.isHeld()).toBe(false);
    expect(await outcome(hold.commit([put('data', 'x')]))).toMatchObject({ code: 'HOLD_LOST' });
    await released;
  });

  it('detects a revoked lease through its watch, even after a compaction', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    world.compactUnderWatches(client);
    await world.advance(2_000);

    await world.expireSession(client);

    expect(hold.isHeld()).toBe(false);
  });
});

describe('a lost session', () => {
  it('is revoked only once its TTL has elapsed, even if a leader change extended the lease #lock-22', async () => {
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

describe('inspect', () => {
  it('rejects tickets from a newer version, and lists foreign tickets without a holder', async () => {
    await using world = await World.open();
    const client = await world.client();
    await world.store.put('conclave/lock/m/1-1', '');
    await world.store.put('conclave/lock/m/1-2', '{"v":1,"later":true}');
    const { holder, waiters } = await client.mutex('m').inspect();
    expect([holder, ...waiters].map((ticket) => ticket?.holder)).toEqual([undefined, undefined]);

    await world.store.put('conclave/lock/m/1-3', '{"v":2}');
    expect(await outcome(client.mutex('m').inspect())).toMatchObject({ code: 'CONFLICT' });
    world.allowKeys('conclave/lock/m/');
  });
});
