import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  type Hold,
  prefix,
  put,
  type ReadHold,
  remove,
  type WriteHold,
} from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import {
  networkFaults,
  fullAfter,
  isBump,
  isExchange,
  isRemoval,
  isRewrite,
  isTicketCreation,
  isWriteTo,
  opened,
  rwLockPrefix,
  storedTickets,
  watched,
} from './wait-queues.js';
import { outcome } from './observe.js';

/** Returns the modes of the tickets in the lock that all these tests use. */
const modes = async (world: World): Promise<(string | undefined)[]> =>
  (await storedTickets(world, rwLockPrefix('l'))).map(({ mode }) => mode);

describe.each(networkFaults)('a downgrade %s', (_, inject) => {
  it('admits the readers directly behind it but no writer, and overwrites nothing later', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const writer = await client.rwLock('l').write.acquire();
    const reading = watched(world, other.rwLock('l').read.acquire());
    await world.settle();
    const writing = watched(world, other.rwLock('l').write.acquire());
    await world.settle();
    const fault = inject(world, client, { method: 'txn', where: isRewrite });

    const reader = await world.run(writer.downgrade());

    expect(fault.hasFired).toBe(true);
    expect(reader.isHeld()).toBe(true);
    await world.settle();
    expect([reading.isResolved, writing.isResolved]).toEqual([true, false]);
    await (await reading.promise).release();
    await world.advance(100);
    expect(writing.isResolved).toBe(false);
    const upgrade = await reader.tryUpgrade();
    expect(upgrade).toBeUndefined();
    await reader.release();
    await using next = await writing.promise;
    await world.advance(30_000);
    expect(await modes(world)).toEqual(['write']);
    expect(next.isHeld()).toBe(true);
  });

  it("invalidates the writer's guard but not the reader's", async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    const writer = await client.rwLock('l').write.acquire();
    const guard = writer.guard();
    const isTrue = async (): Promise<boolean> => (await world.store.txn({ if: guard })).succeeded;
    expect(await isTrue()).toBe(true);
    inject(world, client, { method: 'txn', where: isRewrite });

    await using reader = await world.run(writer.downgrade());

    expect(await isTrue()).toBe(false);
    expect((await world.store.txn({ if: reader.guard() })).succeeded).toBe(true);
    await using again = await reader.tryUpgrade();
    expect(await isTrue()).toBe(false);
    expect((await world.store.txn({ if: again!.guard() })).succeeded).toBe(true);
  });

  it('does not change a later ticket if a duplicate arrives after it completed', async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    inject(world, client, { method: 'txn', where: isRewrite });
    const reader = await world.run((await client.rwLock('l').write.acquire()).downgrade());
    await using writer = await reader.tryUpgrade();

    await world.advance(30_000);

    expect(await modes(world)).toEqual(['write']);
    expect((await world.store.txn({ if: writer!.guard() })).succeeded).toBe(true);
  });
});

describe('a downgrade', () => {
  // guarantees.md: downgrade-upgrade
  it('ends the write hold immediately, and grants the read hold only after etcd responds', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const writer = await client.rwLock('l').write.acquire();
    world.delayReply(client, { method: 'txn', where: isRewrite, ms: 300 });

    const downgrading = watched(world, writer.downgrade());

    expect(writer.isHeld()).toBe(false);
    await world.advance(200);
    expect(downgrading.isResolved).toBe(false);
    await world.advance(200);
    await (await downgrading.promise).release();
  });

  it("cancels the writer's in-flight commits", async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const writer = await client.rwLock('l').write.acquire();
    world.delayRequest(client, { method: 'txn', where: isWriteTo('data'), ms: 10_000 });
    const committed = outcome(writer.commit([put('data', 'late')]));
    await world.settle();

    await using reader = await world.run(writer.downgrade());
    await using another = await other.rwLock('l').read.acquire();
    await world.advance(20_000);

    expect(await committed).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect((await world.store.get('data')).kvs).toEqual([]);
    expect([reader.isHeld(), another.isHeld()]).toEqual([true, true]);
  });

  it('loses both holds if the session ends while it is in flight', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    const writer = await client.rwLock('l').write.acquire();
    const next = other.rwLock('l').write.acquire();
    await world.settle();
    world.dropRequest(client, { method: 'txn', where: isRewrite, isSilent: true });
    const downgrading = outcome(writer.downgrade());
    await world.settle();

    await world.expireSession(client);

    expect(await downgrading).toMatchObject({ code: 'HOLD_LOST', cause: { code: 'SESSION_LOST' } });
    expect(writer.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
    await (await next).release();
  });

  it('rejects with CLOSED if close interrupts it', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const writer = await client.rwLock('l').write.acquire();
    world.dropRequest(client, { method: 'txn', where: isRewrite });
    const downgrading = outcome(writer.downgrade());
    await world.settle(); // the request is about to be retried

    const closing = client.close();

    expect(await world.run(downgrading)).toMatchObject({ code: 'CLOSED' });
    await closing;
    expect(writer.signal.reason).toMatchObject({ code: 'CLOSED' });
  });

  it('is not granted while its session is in doubt, and reports a loss if the session ends', async () => {
    await using world = await World.open();
    const client = await opened(world, 9_000);
    for (const isLost of [false, true]) {
      const writer = await client.rwLock('l').write.acquire();
      world.delayReply(client, { method: 'keepAlive', ms: 500 });
      const downgrading = watched(world, outcome(writer.downgrade()));
      world.jumpWall(client, 60_000);
      await world.advance(100); // its response has arrived, but the renewal's has not

      expect(downgrading.isResolved).toBe(false);
      if (isLost) world.partition(client);
      await world.advance(isLost ? 10_000 : 1_000);

      const result = await downgrading.promise;
      if (isLost) expect(result).toMatchObject({ code: 'HOLD_LOST' });
      else await (result as ReadHold).release();
    }
  });

  it('releases the lock if etcd is over quota', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    const writer = await client.rwLock('l').write.acquire();
    const next = other.rwLock('l').write.acquire();
    await world.settle();
    world.engine.noSpace = true;

    expect(await outcome(writer.downgrade())).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });

    await using nextHold = await next;
    expect(nextHold.isHeld()).toBe(true);
    world.engine.noSpace = false;
  });

  it('that fails inside a callback leaves no ticket after the callback finishes', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const running = client.rwLock('l').write.run(async (writer) => {
      world.engine.noSpace = true;
      await writer.downgrade();
    });

    expect(await outcome(running)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });

    world.engine.noSpace = false;
    expect(await modes(world)).toEqual([]);
  });

  it('is seen by readers whose watches lag or were compacted', async () => {
    await using world = await World.open();
    const [client, lagging, broken] = [await opened(world), await opened(world), await opened(world)];
    const writer = await client.rwLock('l').write.acquire();
    const readers = [
      watched(world, lagging.rwLock('l').read.acquire()),
      watched(world, broken.rwLock('l').read.acquire()),
    ];
    await world.settle();
    world.lagWatches(lagging, 2_000);
    world.partition(broken, { refuses: true });

    await using reader = await writer.downgrade();
    world.compactUnderWatches(broken);
    world.heal(broken);
    await world.advance(5_000);

    expect(readers.map(({ isResolved }) => isResolved)).toEqual([true, true]);
    expect(reader.isHeld()).toBe(true);
    for (const { promise } of readers) await (await promise).release();
  });

  it('reports a loss if the ticket was deleted', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const writer = await client.rwLock('l').write.acquire();
    await world.store.remove(writer.key);

    expect(await outcome(writer.downgrade())).toMatchObject({ code: 'HOLD_LOST' });

    expect(await modes(world)).toEqual([]);
  });
});

describe('a ticket that was downgraded', () => {
  it('still ends with its session', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const reader = await (await client.rwLock('l').write.acquire()).downgrade();

    await world.expireSession(client);

    expect(reader.isHeld()).toBe(false);
    expect(await modes(world)).toEqual([]);
  });
});

describe.each(networkFaults)('an upgrade %s', (_, inject) => {
  it('succeeds with one ticket and leaves none after the release', async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    const reader = await client.rwLock('l').read.acquire();
    const fault = inject(world, client, { method: 'txn', where: isExchange });

    const writer = await world.run(reader.tryUpgrade());

    expect(fault.hasFired).toBe(true);
    expect(writer?.isHeld()).toBe(true);
    expect(await modes(world)).toEqual(['write']);
    expect((await world.store.txn({ if: writer!.guard() })).succeeded).toBe(true);
    await world.advance(12_000); // lets the periodic resync run
    expect(writer?.isHeld()).toBe(true);
    expect(reader.signal.aborted).toBe(false);
    await writer?.release();
    await world.advance(30_000);
    expect(await modes(world)).toEqual([]);
  });

  it('never replaces the ticket after it has failed because of another reader', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const reader = await client.rwLock('l').read.acquire();
    const second = await other.rwLock('l').read.acquire();
    inject(world, client, { method: 'txn', where: isExchange });

    expect(await world.run(reader.tryUpgrade())).toBeUndefined();
    await second.release();
    await world.advance(30_000);

    expect((await storedTickets(world, rwLockPrefix('l'))).map(({ key }) => key)).toEqual([reader.key]);
    expect(reader.isHeld()).toBe(true);
    await reader.release();
  });
});

describe('an upgrade', () => {
  it('is not granted while its session is in doubt, and reports a loss if the session ends', async () => {
    await using world = await World.open();
    const client = await opened(world, 9_000);
    for (const isLost of [false, true]) {
      const reader = await client.rwLock('l').read.acquire();
      world.latency(client, { replyMs: 200 });
      const upgrading = watched(world, outcome(reader.tryUpgrade()));
      world.jumpWall(client, 60_000);
      await world.advance(200); // its response has arrived, but the renewal's has not

      expect(upgrading.isResolved).toBe(false);
      if (isLost) world.partition(client);
      world.latency(client, {});
      await world.advance(isLost ? 10_000 : 1_000);

      const result = await upgrading.promise;
      if (isLost) expect(result).toMatchObject({ code: 'HOLD_LOST' });
      else await (result as WriteHold).release();
    }
  });

  // guarantees.md: downgrade-upgrade
  it('is not applied if another reader arrives while it is in flight, even if a duplicate arrives later', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const reader = await client.rwLock('l').read.acquire();
    world.delayRequest(client, { method: 'txn', where: isExchange, ms: 20_000 });
    const upgrading = reader.tryUpgrade();
    const second = await other.rwLock('l').read.acquire();

    expect(await world.run(upgrading)).toBeUndefined();
    await second.release(); // the first reader is now the only one
    await world.advance(30_000);

    expect((await storedTickets(world, rwLockPrefix('l'))).map(({ mode }) => mode)).toEqual(['read']);
    expect((await world.store.txn({ if: reader.guard() })).succeeded).toBe(true);
    await reader.release();
  });

  it('continues after a late duplicate request advances the epoch', async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    world.dropRequest(client, { method: 'txn', where: isTicketCreation });
    world.repeatRequest(client, { method: 'txn', where: isBump, ms: 5_000 });
    const reader = await world.run(client.rwLock('l').read.acquire());
    await world.advance(6_000);

    await using writer = await world.run(reader.tryUpgrade());

    expect(writer?.isHeld()).toBe(true);
  });

  it('reports a loss if it exceeds the quota and its new ticket is then deleted', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    const reader = await client.rwLock('l').read.acquire();
    fullAfter(world, (request) => {
      if (isExchange(request)) world.engine.execute('remove', remove(prefix('conclave/rw/l/')));
      return isExchange(request);
    });

    expect(await outcome(reader.tryUpgrade())).toMatchObject({ code: 'HOLD_LOST' });

    expect(reader.isHeld()).toBe(false);
    expect(reader.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
    await using next = await other.rwLock('l').write.acquire();
    expect(await modes(world)).toEqual(['write']);
    expect(next.isHeld()).toBe(true);
  });

  it('fails for both of two readers that try concurrently', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    await using reader = await client.rwLock('l').read.acquire();
    await using second = await other.rwLock('l').read.acquire();

    expect(await Promise.all([reader.tryUpgrade(), second.tryUpgrade()])).toEqual([undefined, undefined]);
    expect(await modes(world)).toEqual(['read', 'read']);
  });

  it('is applied once if it is requested twice concurrently', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const reader = await client.rwLock('l').read.acquire();

    const [writer, second] = await Promise.all([reader.tryUpgrade(), reader.tryUpgrade()]);

    expect([writer?.isHeld(), second]).toEqual([true, undefined]);
    expect(await modes(world)).toEqual(['write']);
    await writer?.release();
  });

  it('is not reported as a loss by a resync that finds the old ticket gone', async () => {
    await using world = await World.open();
    const client = await opened(world, 3_000);
    const reader = await client.rwLock('l').read.acquire();
    world.delayReply(client, { method: 'txn', where: isExchange, ms: 900 });
    // The resync runs every 10 s after the session opens, so it falls between the upgrade and its response.
    await world.advance(9_500);

    const writer = await world.run(reader.tryUpgrade());

    expect(world.now()).toBeGreaterThan(10_000);
    expect(reader.signal.aborted).toBe(false);
    expect(writer?.isHeld()).toBe(true);
    await writer?.release();
  });

  it('reports a loss if the ticket was deleted', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const reader = await client.rwLock('l').read.acquire();
    await world.store.remove(reader.key);

    expect(await outcome(reader.tryUpgrade())).toMatchObject({ code: 'HOLD_LOST' });

    expect(reader.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
    expect(await modes(world)).toEqual([]);
  });

  it('reports a loss and leaves no ticket if the session ends while it is in flight', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    const reader = await client.rwLock('l').read.acquire();
    world.delayRequest(client, { method: 'txn', where: isExchange, ms: 2_000, isSilent: true });
    const upgrading = outcome(reader.tryUpgrade());
    const next = other.rwLock('l').write.acquire();
    await world.settle();

    await world.expireSession(client);

    expect(await upgrading).toMatchObject({ code: 'HOLD_LOST', cause: { code: 'SESSION_LOST' } });
    await using nextHold = await next;
    await world.advance(10_000);
    expect(await modes(world)).toEqual(['write']);
    expect(nextHold.isHeld()).toBe(true);
  });

  it('rejects and keeps the read hold while etcd is unreachable', async () => {
    await using world = await World.open();
    const client = await opened(world);
    await using reader = await client.rwLock('l').read.acquire();
    world.partition(client, { refuses: true });

    expect(await world.run(outcome(reader.tryUpgrade()))).toMatchObject({ code: 'UNAVAILABLE' });

    world.heal(client);
    await world.advance(3_000);
    expect(reader.isHeld()).toBe(true);
    const writer = await world.run(reader.tryUpgrade());
    expect(writer?.isHeld()).toBe(true);
    await writer?.release();
  });

  it('succeeds if its own write exceeds the quota', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const reader = await client.rwLock('l').read.acquire();
    fullAfter(world, isExchange);

    await using writer = await reader.tryUpgrade();

    expect(writer?.isHeld()).toBe(true);
    expect(await modes(world)).toEqual(['write']);
    world.engine.noSpace = false;
  });

  it('rejects and keeps the read hold while etcd is over quota', async () => {
    await using world = await World.open();
    const client = await opened(world);
    await using reader = await client.rwLock('l').read.acquire();
    world.engine.noSpace = true;

    expect(await outcome(reader.tryUpgrade())).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });

    expect(reader.isHeld()).toBe(true);
    expect(await modes(world)).toEqual(['read']);
    world.engine.noSpace = false;
    await world.advance(2_000);
  });
});

/** The interval at which the round trip of an upgrade is sampled. */
const stepMs = 50;

describe('a release during an upgrade', () => {
  it.each([
    ['that succeeds', false],
    ['that fails', true],
  ])('%s removes the current ticket without reporting a loss, and ends the upgrade', async (_, isShared) => {
    for (let atMs = 0; atMs <= 250; atMs += stepMs) {
      await using world = await World.open();
      const [client, other] = [await opened(world), await opened(world)];
      const reader = await client.rwLock('l').read.acquire();
      const second = isShared ? await other.rwLock('l').read.acquire() : undefined;
      world.latency(client, { requestMs: 100, replyMs: 100 });
      const upgrading = outcome(reader.tryUpgrade());
      await world.advance(atMs);
      const released = outcome(reader.release());

      const [upgraded] = await world.run(Promise.all([upgrading, released]));

      expect(await released).toBeUndefined();
      const isDone = !isShared && atMs >= 200; // the upgrade had completed, so the release did nothing
      if (isDone) expect((upgraded as WriteHold).isHeld()).toBe(true);
      else if (atMs < 200) expect(upgraded).toMatchObject({ code: 'HOLD_LOST' });
      const left = isDone ? ['write'] : [];
      expect(await modes(world)).toEqual(isShared ? ['read'] : left);
      if (isDone) await world.run((upgraded as WriteHold).release());
      await second?.release();
    }
  });

  it('whose response is lost leaves no ticket', async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    const reader = await client.rwLock('l').read.acquire();
    world.repeatRequest(client, { method: 'txn', where: isExchange, ms: 20_000, isSilent: true });
    const upgrading = outcome(reader.tryUpgrade());
    await world.settle();

    expect(await world.run(outcome(reader.release()))).toBeUndefined();

    expect(await upgrading).toMatchObject({ code: 'HOLD_LOST' });
    expect(await modes(world)).toEqual([]);
    await world.advance(30_000);
    expect(await modes(world)).toEqual([]);
  });
});

const changes = {
  downgrade: async (client: Conclave): Promise<() => Promise<ReadHold | WriteHold | undefined>> => {
    const writer = await client.rwLock('l').write.acquire();
    return () => writer.downgrade();
  },
  tryUpgrade: async (client: Conclave): Promise<() => Promise<ReadHold | WriteHold | undefined>> => {
    const reader = await client.rwLock('l').read.acquire();
    return () => reader.tryUpgrade();
  },
} as const;

describe.each(Object.entries(changes))('close at any point during %s', (name, start) => {
  it('aborts every granted hold and leaves no key', async () => {
    for (let turns = 0; turns < 40; turns++) {
      await using world = await World.open();
      const client = await opened(world);
      const change = await start(client);

      const changed = outcome(change());
      for (let turn = 0; turn < turns; turn++) await Promise.resolve();
      await client.close();

      const result = await changed;
      if (result instanceof Error)
        expect(['CLOSED', 'HOLD_LOST']).toContain((result as Error & { code: string }).code);
      else expect((result as ReadHold).signal.reason).toMatchObject({ code: 'CLOSED' });
      expect((await world.store.lease.list()).leases).toEqual([]);
    }
  });

  it('inside a callback aborts the callback and keeps its key until it finishes', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const seen: unknown[] = [];
    const work = async (hold: ReadHold | WriteHold): Promise<void> => {
      const next = 'downgrade' in hold ? await hold.downgrade() : await hold.tryUpgrade();
      await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
      seen.push(next?.isHeld(), next?.signal.reason, await modes(world));
    };
    const lock = client.rwLock('l');
    const running = name === 'downgrade' ? lock.write.run(work) : lock.read.run(work);
    await world.settle();

    await client.close();

    expect(seen).toMatchObject([true, { code: 'CLOSED' }, [name === 'downgrade' ? 'read' : 'write']]);
    await running;
  });
});

describe('an aborted callback', () => {
  it('also sees the abort on the new hold if an upgrade was in flight', async () => {
    await using world = await World.open();
    const client = await opened(world);
    world.latency(client, { requestMs: 50, replyMs: 50 });
    const reasons: unknown[] = [];
    const running = client.rwLock('l').read.run(async (reader) => {
      const writer = await reader.tryUpgrade();
      if (!writer?.signal.aborted)
        await new Promise((resolve) => writer?.signal.addEventListener('abort', resolve));
      reasons.push(reader.signal.reason, writer?.signal.reason, writer?.isHeld());
    });
    await world.advance(120); // acquired, and the upgrade is in flight
    world.latency(client, {});

    await world.run(client.close(), { limitMs: 1_000 });

    expect(reasons).toMatchObject([{ code: 'CLOSED' }, { code: 'CLOSED' }, true]);
    await running;
  });

  it('also sees the abort on the new hold if it downgrades afterward', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const seen: unknown[] = [];
    const running = client.rwLock('l').write.run(async (writer) => {
      await new Promise((resolve) => writer.signal.addEventListener('abort', resolve));
      const reader = await writer.downgrade();
      seen.push(reader.signal.reason, reader.isHeld());
    });
    await world.settle();

    await client.close();

    expect(seen).toMatchObject([{ code: 'CLOSED' }, true]);
    await running;
  });
});

describe('a waiter for a read/write lock', () => {
  it.each(['read', 'write'] as const)(
    'is granted %s access if the response to its ticket creation is lost',
    async (mode) => {
      await using world = await World.open();
      const [client, other] = [await opened(world), await opened(world)];
      const writer = await other.rwLock('l').write.acquire();
      world.dropReply(client, { method: 'txn', where: isTicketCreation });
      const waiting = world.run<Hold>(client.rwLock('l')[mode].acquire());
      await writer.release();
      await using hold = await waiting;
      expect(hold.isHeld()).toBe(true);
      expect(await modes(world)).toEqual([mode]);
    },
  );

  it('admits the readers behind it when it aborts', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    await using reader = await client.rwLock('l').read.acquire();
    const caller = new AbortController();
    const writing = outcome(other.rwLock('l').write.acquire({ signal: caller.signal }));
    await world.settle();
    const behind = client.rwLock('l').read.acquire();
    await world.settle();

    caller.abort('enough');

    await using next = await behind;
    expect(await writing).toBe('enough');
    expect(reader.isHeld() && next.isHeld()).toBe(true);
  });

  it('rejects if its session is lost, and the readers behind it are admitted', async () => {
    await using world = await World.open();
    const [client, dead] = [await opened(world), await opened(world)];
    await using reader = await client.rwLock('l').read.acquire();
    const writing = outcome(dead.rwLock('l').write.acquire());
    await world.settle();
    const behind = client.rwLock('l').read.acquire();
    await world.settle();

    await world.expireSession(dead);

    await using next = await behind;
    expect(await writing).toMatchObject({ code: 'SESSION_LOST' });
    expect(reader.isHeld() && next.isHeld()).toBe(true);
  });

  it('is not granted the lock while its session is in doubt', async () => {
    await using world = await World.open();
    const client = await opened(world, 9_000);
    world.jumpWall(client, 60_000);
    world.latency(client, { replyMs: 200 });

    const reading = watched(world, client.rwLock('l').read.acquire());
    await world.advance(200);
    expect(reading.isResolved).toBe(false);
    await world.advance(1_000);
    world.latency(client, {});
    await world.advance(1_000);

    await using hold = await reading.promise;
    expect(hold.isHeld()).toBe(true);
  });

  it('gets its turn in order among many tasks of one process', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const lock = client.rwLock('l');
    const history: string[] = [];
    let readers = 0;
    let writers = 0;
    const use = (mode: 'read' | 'write', number: number): Promise<void> =>
      lock[mode].run(async () => {
        if (mode === 'read') readers++;
        else writers++;
        history.push(`${mode} ${number}`);
        expect(writers === 0 || (writers === 1 && readers === 0)).toBe(true);
        await world.store.get('elsewhere');
        if (mode === 'read') readers--;
        else writers--;
      });
    const wanted = Array.from({ length: 60 }, (_, i) => (i % 4 === 1 ? 'write' : 'read'));

    await Promise.all(wanted.map(use));

    expect(history).toHaveLength(60);
    const order = history.map((line) => Number(line.split(' ')[1]));
    const writersInOrder = order.filter((i) => wanted[i] === 'write');
    expect(writersInOrder).toEqual([...writersInOrder].sort((a, b) => a - b));
    expect(await modes(world)).toEqual([]);
  });
});

it('a late release does not delete a newer ticket of a read/write lock', async () => {
  await using world = await World.open();
  const client = await opened(world);
  const reader = await client.rwLock('l').read.acquire();
  world.delayRequest(client, { method: 'txn', where: isRemoval, ms: 20_000 });
  await world.run(reader.release());
  await using next = await client.rwLock('l').write.acquire();

  await world.advance(30_000);

  expect((await storedTickets(world, rwLockPrefix('l'))).map(({ key }) => key)).toEqual([next.key]);
});
