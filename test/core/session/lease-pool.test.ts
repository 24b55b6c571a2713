import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { Conclave, type Hold, prefix } from '../../../src/index.js';
import { keysPerLeaseWithUser, withLeaseCapacity } from '../../../src/core/session/lease-pool.js';
import { Session } from '../../../src/core/session/session.js';
import { World } from '../../../src/testing/index.js';

/** A lease is renewed every 2,000 ms, trusted for 4,800 ms, and has a safety margin of 1,200 ms. */
const options = { keysPerLease: 4, sessionTtlMs: 6_000 } as const;
const marginMs = 1_200;
/** Long enough for an unused extension to be closed. */
const idleMs = 11_000;
let world: World;
let client: Conclave;
let rival: Conclave;

beforeEach(async () => {
  world = await World.open({ trace: false });
  client = await world.client(options);
  rival = await world.client();
});

afterEach(() => world[Symbol.asyncDispose]());

function times<T>(count: number, start: (i: number) => Promise<T>): Promise<T[]> {
  return world.run(Promise.all(Array.from({ length: count }, (_, i) => start(i))));
}

function acquire(count: number, owner = client): Promise<Hold[]> {
  return times(count, (i) => owner.mutex(`m${i}`).acquire());
}

/** Acquires locks until the session's own lease is full, so that the next key needs an extension. */
function fill(owner = client): Promise<Hold[]> {
  return times(options.keysPerLease, (i) => owner.mutex(`filler${i}`).acquire());
}

async function leaseCount(): Promise<number> {
  return (await world.store.lease.list()).leases.length;
}

/** Returns the number of keys on each lease, without the session keys. */
async function keysPerLease(start = 'conclave/'): Promise<number[]> {
  const { kvs } = await world.store.get(prefix(start));
  const counts = new Map<bigint, number>();
  for (const { key, lease } of kvs)
    if (lease !== 0n && !toText(key).includes('/session/')) counts.set(lease, (counts.get(lease) ?? 0) + 1);
  return [...counts.values()].sort((a, b) => b - a);
}

async function leaseOf(hold: Hold | undefined): Promise<bigint> {
  return (await world.store.get(hold?.key ?? '')).kvs[0]?.lease ?? 0n;
}

function sessionEvents(): string[] {
  const events: string[] = [];
  for (const name of ['conclave:session-opened', 'conclave:session-lost']) {
    const record = (event: unknown): void =>
      void events.push((event as { reason?: string }).reason ?? 'opened');
    subscribe(name, record);
    onTestFinished(() => void unsubscribe(name, record));
  }
  return events;
}

describe('the number of keys per lease', () => {
  it.each([
    { hasUser: true, locks: keysPerLeaseWithUser, leases: 1 },
    { hasUser: true, locks: 2 * keysPerLeaseWithUser + 1, leases: 3 },
    { hasUser: false, locks: 2 * keysPerLeaseWithUser + 1, leases: 1 },
  ])('needs $leases leases for $locks locks if hasUser is $hasUser', async ({ hasUser, locks, leases }) => {
    const { transport, runtime } = world.peer();
    await using conclave = Conclave.over(Object.assign(transport, { hasUser }), { runtime });
    await acquire(locks, conclave);
    expect(await leaseCount()).toBe(leases);
  });

  it.each<[string, (i: number) => Promise<unknown>]>([
    ['mutexes', (i) => client.mutex(`m${i}`).acquire()],
    ['mutexes that are tried', (i) => client.mutex(`m${i}`).tryAcquire()],
    ['permits of one semaphore', () => client.semaphore('s', { limit: 40 }).acquire()],
    ['readers of one lock', () => client.rwLock('rw').read.acquire()],
    ['leaderships', (i) => client.election(`e${i}`).campaign('me')],
    ['parties of a double barrier', () => client.doubleBarrier('b', { parties: 40 }).enter()],
    ['receipts', (i) => client.counter(`c${i}`).add()],
  ])('is bounded for %s', async (_, create) => {
    await times(40, create);
    expect(Math.max(...(await keysPerLease()))).toBeLessThanOrEqual(4);
    expect((await keysPerLease()).length).toBeLessThanOrEqual(20);
  });

  it('counts the locks that are already held, and each key of a multi-lock', async () => {
    for (let i = 0; i < 5; i++) await client.multiLock([`a${i}`, `b${i}`]).acquire();
    expect(await keysPerLease()).toEqual([4, 4, 2]);
  });

  it('does not count released locks', async () => {
    for (let round = 0; round < 5; round++) for (const hold of await acquire(4)) await hold.release();
    expect(await leaseCount()).toBe(1);
  });

  it('is bounded for the claims and the results of jobs', async () => {
    world.allowKeys('conclave/queue/');
    const queue = client.queue<number>('q', { keepMs: 60_000 });
    for (let i = 0; i < 20; i++) await queue.enqueue(i);
    const jobs = [];
    for (let i = 0; i < 20; i++) jobs.push(await world.run(queue.receive()));
    expect(Math.max(...(await keysPerLease('conclave/queue/')))).toBeLessThanOrEqual(4);
    for (const job of jobs) await job.ack('done');
    await world.advance(idleMs);
    expect(Math.max(...(await keysPerLease('conclave/queue/')))).toBe(4);
    await world.advance(66_000);
  });

  it('is bounded for the waiters of rate limiters', async () => {
    world.allowKeys('conclave/rate/');
    const rate = { max: 1, perMs: 10_000 };
    await times(12, (i) => rival.rateLimiter(`r${i}`, rate).take());
    const acquiring = Promise.all(
      Array.from({ length: 12 }, (_, i) => client.rateLimiter(`r${i}`, rate).take()),
    );
    await world.advance(1_000);
    expect(Math.max(...(await keysPerLease()))).toBe(4);
    await world.run(acquiring);
    await world.advance(60_000);
  });

  it('is bounded for the receipts of release requests', async () => {
    const holds = await times(20, () => rival.semaphore('s', { limit: 20 }).acquire());
    await client.requestRelease('semaphore', 's');
    expect(Math.max(...(await keysPerLease('conclave/did/')))).toBe(4);
    await world.advance(idleMs);
    expect(holds.every(({ releaseRequested }) => releaseRequested.aborted)).toBe(true);
    expect((await world.store.get(prefix('conclave/session/'))).count).toBe(2 + 20);
  });

  it('is not bounded under withSession, whose lease ID is public', async () => {
    await using single = await client.withSession();
    const holds = await acquire(10, single);
    expect(await leaseOf(holds.at(-1))).toBe(single.leaseId);
  });
});

describe('a lock on an extension', () => {
  it('passes between local tasks in call order, and takes turns with other processes', async () => {
    await fill();
    const order: string[] = [];
    const first = await client.mutex('m').acquire();
    const run = (owner: Conclave, name: string): Promise<unknown> =>
      owner.mutex('m').run(() => order.push(name));
    const runs = [run(client, 'a'), run(client, 'b'), run(rival, 'rival'), run(client, 'c')];
    await world.settle();
    expect((await world.store.get(prefix('conclave/lock/m/'))).count).toBe(2);
    await first.release();
    await world.run(Promise.all(runs));
    expect(order).toEqual(['rival', 'a', 'b', 'c']);
  });

  it('is reentrant', async () => {
    await fill();
    const mutex = client.mutex('m', { reentrant: true });
    expect(await mutex.run((outer) => mutex.run((inner) => inner.key === outer.key))).toBe(true);
  });

  it('can be upgraded', async () => {
    await fill();
    const reader = await client.rwLock('rw').read.acquire();
    const lease = await leaseOf(reader);
    const writer = await reader.tryUpgrade();
    await world.advance(idleMs);
    expect(writer?.isHeld()).toBe(true);
    expect(await leaseOf(writer)).toBe(lease);
  });

  it('receives release requests, and is the only one lost when it is force-released', async () => {
    const others = await fill();
    const hold = await client.mutex('m').acquire();
    await rival.requestRelease('mutex', 'm');
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(true);
    await rival.forceRelease('mutex', 'm');
    await world.advance(idleMs);
    expect(hold.isHeld()).toBe(false);
    expect(others.every((other) => other.isHeld())).toBe(true);
    expect(await leaseCount()).toBe(2);
  });

  it('is kept by the keep-alive thread while the event loop is blocked', async () => {
    const busy = await world.client({ ...options, keepAlive: 'thread' });
    const holds = await acquire(10, busy);
    await world.settle();
    world.stall(busy);
    await world.advance(60_000);
    world.resume(busy);
    await world.advance(1_000);
    expect(holds.every((hold) => hold.isHeld())).toBe(true);
  });
});

describe('a session and its extensions', () => {
  it.each([0, 9])('are lost together if the lease of lock %i is revoked', async (i) => {
    const events = sessionEvents();
    const holds = await acquire(10);
    const waiting = client.mutex('m5').acquire();
    waiting.catch(() => {});
    await world.store.lease.revoke(await leaseOf(holds[i]));
    await world.settle();

    expect(holds.filter(({ signal }) => !signal.aborted)).toEqual([]);
    await expect(waiting).rejects.toMatchObject({ code: 'SESSION_LOST', reason: 'revoked' });
    expect(events).toEqual(['opened', 'revoked']);
    await world.advance(marginMs);
  });

  it('give the holders of healthy leases the safety margin to stop, and no more', async () => {
    const holds = await acquire(10);
    await world.store.lease.revoke(await leaseOf(holds[0]));
    await world.advance(marginMs - 10);
    expect(await leaseCount()).toBe(2);
    await world.advance(20);
    expect(await leaseCount()).toBe(0);
    await acquire(10);
  });

  it.each([
    { expired: 'first lease', runMs: 0, pauseMs: 4_000 },
    { expired: 'extension', runMs: 1_500, pauseMs: 3_500 },
  ])('are lost after a pause past the deadline of the $expired', async (row) => {
    const [first] = await fill();
    await world.advance(1_000);
    const extended = await client.mutex('m').acquire();
    const hold = row.expired === 'extension' ? first : extended;
    await world.advance(row.runMs);
    world.pause(client);
    await world.advance(row.pauseMs);

    const seen = { isHeld: hold?.isHeld(), aborted: [first?.signal.aborted, extended.signal.aborted] };

    world.resume(client);
    await world.advance(options.sessionTtlMs);
    expect(seen).toEqual({ isHeld: false, aborted: [true, true] });
  });

  it('report the earliest deadline as their health', async () => {
    await fill();
    await world.advance(1_000);
    await client.mutex('m').acquire();
    await world.advance(1_500); // only the first lease has been renewed
    expect((await world.run(client.health())).sessionRemainingMs).toBe(4_800 - 1_500);
  });

  it('are closed together, once the callbacks on all leases have returned', async () => {
    const events = sessionEvents();
    await fill();
    const running = client.mutex('m').run(async ({ signal }) => {
      await world.sleep(client, 3_000);
      expect(signal.reason).toMatchObject({ code: 'CLOSED' });
    });
    await world.settle();
    const closing = client.close();
    await world.advance(2_000);
    expect(await leaseCount()).toBe(2);
    await world.run(Promise.all([running, closing]));
    expect(await leaseCount()).toBe(0);
    expect(events).toEqual(['opened', 'closed']);
  });

  it('leave nothing behind if the client closes while an extension is being opened', async () => {
    await fill();
    world.delayReply(client, { method: 'leaseGrant', ms: 500 });
    const acquiring = client.mutex('m').acquire();
    acquiring.catch(() => {});
    await world.settle();
    await world.run(client.close());
    await expect(acquiring).rejects.toMatchObject({ code: 'CLOSED' });
    expect(await leaseCount()).toBe(0);
  });

  it('leave nothing behind if the session is lost while an extension is being opened', async () => {
    const [hold] = await fill();
    world.delayReply(client, { method: 'leaseGrant', ms: 500 });
    const acquiring = client.mutex('m').acquire();
    acquiring.catch(() => {});
    await world.settle();
    await world.store.lease.revoke(await leaseOf(hold));
    await world.advance(1_000);
    await expect(acquiring).rejects.toMatchObject({ code: 'SESSION_LOST' });
    expect(await leaseCount()).toBe(0);
  });
});

describe('an extension', () => {
  it('is closed when it is unused, and only then', async () => {
    const events = sessionEvents();
    const holds = await acquire(12);
    const kept = holds.pop();
    for (const hold of holds) await hold.release();
    await world.advance(3 * idleMs);
    expect(kept?.isHeld()).toBe(true);
    expect(await leaseCount()).toBe(2);
    await kept?.release();
    await world.advance(idleMs);
    expect(await leaseCount()).toBe(1);
    expect(events).toEqual(['opened']);
  });

  it('is not closed while room on it is reserved', async () => {
    const { runtime } = world.peer();
    const holder = { name: 'me', host: 'host', pid: 1, ns: 'conclave' };
    const settings = { runtime, namespace: 'conclave', ttlMs: 6_000, holder, keysPerLease: 1 };
    const session = await Session.open(client.store, settings, new AbortController().signal);
    const areAlive = await times(2, () =>
      withLeaseCapacity(session, { keys: 1, signal: session.signal }, async (owner) => {
        await world.sleep(client, 2 * idleMs);
        return owner.isAlive();
      }),
    );
    expect(areAlive).toEqual([true, true]);
    await session.close(new Error('the test is over'), 1_000);
  });

  it('is not needed to learn that etcd is over quota', async () => {
    await fill();
    world.engine.noSpace = true;
    await expect(world.run(client.mutex('m').acquire())).rejects.toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
    });
    world.engine.noSpace = false;
  });

  it('does not end the session if it passed its deadline while it was being opened', async () => {
    const shortTtl = await world.client({ ...options, sessionTtlMs: 2_000 });
    const holds = await fill(shortTtl);
    world.delayReply(shortTtl, { method: 'txn', ms: 1_800 }); // the session key of the extension
    holds.push(await world.run(shortTtl.mutex('m').acquire()));
    expect(holds.every((hold) => hold.isHeld())).toBe(true);
  });

  it('is awaited by acquire, but not by tryAcquire, while etcd is unreachable', async () => {
    const longTtl = await world.client({ ...options, sessionTtlMs: 60_000 });
    await fill(longTtl);
    world.partition(longTtl, { refuses: true });
    const acquiring = longTtl.mutex('m').acquire();
    await expect(world.run(longTtl.mutex('n').tryAcquire())).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await world.advance(idleMs);
    world.heal(longTtl);
    expect((await world.run(acquiring)).isHeld()).toBe(true);
  });
});

it('a release during an upgrade frees the room of both tickets', async () => {
  for (let i = 0; i < 3 * options.keysPerLease; i++) {
    const reader = await world.run(client.rwLock('l').read.acquire());
    await world.run(Promise.allSettled([reader.tryUpgrade(), reader.release()]));
  }
  await world.advance(idleMs);

  expect(await leaseCount()).toBe(1);
});
