import { describe, expect, it } from 'vitest';
import { ClosedError, type Conclave, type Hold } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome, ticketsOf } from '../lock/observe.js';

/**
 * Once the grant precedes `close` for this many consecutive microtask delays, it does so for all longer
 * delays.
 */
const enoughGrants = 5;

/** Starts an acquisition, and resolves when the test may call `close`. */
type StartOperation = (client: Conclave) => Promise<{ granted: Promise<unknown> }>;

const operations: Readonly<Record<string, StartOperation>> = {
  'a first acquire': (client) => Promise.resolve({ granted: outcome(client.mutex('m').acquire()) }),
  tryAcquire: (client) => Promise.resolve({ granted: outcome(client.mutex('m').tryAcquire()) }),
  'a handover in the same process': async (client) => {
    const hold = await client.mutex('m').acquire();
    const granted = outcome(client.mutex('m').acquire());
    await hold.release();
    return { granted };
  },
  'a first acquire with a lock delay': (client) =>
    Promise.resolve({ granted: outcome(client.mutex('m', { lockDelayMs: 1 }).acquire()) }),
  'a handover with a lock delay': async (client) => {
    const hold = await client.mutex('m', { lockDelayMs: 1 }).acquire();
    const granted = outcome(client.mutex('m', { lockDelayMs: 1 }).acquire());
    await hold.release();
    return { granted };
  },
  'a multi-lock acquire': (client) =>
    Promise.resolve({ granted: outcome(client.multiLock(['a', 'b']).acquire()) }),
  'tryAcquire of permits alongside other holders': async (client) => {
    await client.semaphore('s', { limit: 2 }).acquire();
    return { granted: outcome(client.semaphore('s', { limit: 2 }).tryAcquire()) };
  },
  'a handover from a writer to a reader': async (client) => {
    const hold = await client.rwLock('l').write.acquire();
    const granted = outcome(client.rwLock('l').read.acquire());
    await hold.release();
    return { granted };
  },
};

describe.each(Object.entries(operations))('close at any point during %s', (_, start) => {
  it('aborts every granted hold and leaves no key', async () => {
    for (let turns = 0, grants = 0; grants < enoughGrants; turns++) {
      expect(turns).toBeLessThan(200);
      await using world = await World.open();
      const client = await world.client();
      await (await client.mutex('warm-up').acquire()).release();

      const { granted } = await start(client);
      for (let turn = 0; turn < turns; turn++) await Promise.resolve();
      await client.close();

      const result = await granted;
      grants = result instanceof Error ? 0 : grants + 1;
      if (result instanceof Error) expect(result).toBeInstanceOf(ClosedError);
      else expect((result as Hold).signal.reason).toBeInstanceOf(ClosedError);
      expect((await world.store.lease.list()).leases).toEqual([]);
    }
  });
});

describe('close', () => {
  it('ends a session that withSession is still opening', async () => {
    await using world = await World.open();
    const client = await world.client();
    const opening = outcome(client.withSession());

    await client.close();

    expect(await opening).toBeInstanceOf(ClosedError);
    expect((await world.store.lease.list()).leases).toEqual([]);
  });

  it('waits for a withSession session that is already closing', async () => {
    await using world = await World.open();
    const client = await world.client();
    const own = await client.withSession();
    let isDone = false;
    const running = own.mutex('m').run(async (hold) => {
      await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
      await world.store.get('anything');
      isDone = true;
    });
    await world.settle();

    void own.close();
    await client.close();

    expect(isDone).toBe(true);
    await running;
    expect((await world.store.lease.list()).leases).toEqual([]);
  });

  it('preserves the margin of a callback whose session is lost while draining', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 10_000 });
    const other = await world.client();
    let finish = (): void => {};
    const running = outcome(client.mutex('m').run(() => new Promise<void>((resolve) => (finish = resolve))));
    await world.settle();
    const grantedAt: number[] = [];
    const next = other.mutex('m').acquire();
    void next.then(() => grantedAt.push(world.now()));
    world.partition(client, { refuses: true });

    const closing = client.close({ drainTimeoutMs: 8_500 }); // half a second after the deadline
    await world.advance(8_200);
    world.heal(client); // a revoke request could now succeed
    await world.advance(300);
    await closing;
    await world.advance(5_000);

    expect(grantedAt[0]).toBeGreaterThanOrEqual(10_000);
    finish();
    expect(await running).toMatchObject({ code: 'HOLD_LOST' });
    await (await next).release();
  });

  it('rejects waiters and new calls', async () => {
    await using world = await World.open();
    await using hold = await (await world.client()).mutex('m').acquire();
    const client = await world.client();
    const waiting = outcome(client.mutex('m').acquire());
    await world.settle();

    await client.close();

    expect(await waiting).toBeInstanceOf(ClosedError);
    for (const call of [client.mutex('x').acquire(), client.mutex('x').tryAcquire(), client.withSession()]) {
      expect(await outcome(call)).toBeInstanceOf(ClosedError);
    }
    expect(hold.isHeld()).toBe(true);
  });

  // guarantees.md: process-crash
  it('deletes the tickets before it revokes the lease', async () => {
    await using world = await World.open();
    const client = await world.client();
    const names = ['a', 'b', 'c'];
    for (const name of names) await client.mutex(name).acquire();
    const before = world.calls(client).length;

    await client.close();

    const sent = world
      .calls(client)
      .slice(before)
      .map(({ method }) => method);
    // One transaction for the first release, and one for the releases queued while it was in flight.
    expect(sent).toEqual(['txn', 'txn', 'leaseRevoke']);
  });

  it('aborts a running callback and waits for it while its ticket still exists', async () => {
    await using world = await World.open();
    const client = await world.client();
    const seen: unknown[] = [];
    const running = client.mutex('m').run(async (hold) => {
      await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
      seen.push(hold.signal.reason, hold.isHeld(), await ticketsOf(world, 'm').then(({ length }) => length));
      return 'done';
    });
    await world.settle();

    await client.close();

    expect(seen).toEqual([expect.any(ClosedError), true, 1]);
    expect(await running).toBe('done');
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('keeps the ticket of a callback that does not stop until its lease expires', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 5_000 });
    let held: Hold | undefined;
    let finish = (): void => {};
    const running = outcome(
      client.mutex('m').run((hold) => {
        held = hold;
        return new Promise<void>((resolve) => (finish = resolve));
      }),
    );
    await world.settle();
    const closing = client.close({ drainTimeoutMs: 1_000 });
    await world.advance(1_000);
    await closing;

    expect(held?.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
    await world.advance(10_000);
    expect(held?.isHeld()).toBe(false);
    expect(await ticketsOf(world, 'm')).toEqual([]);
    finish();
    expect(await running).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('waits for a callback even if its hold is already lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    let isDone = false;
    const running = outcome(
      client.mutex('m').run(async (hold) => {
        await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
        await world.store.get('something that takes a moment');
        isDone = true;
      }),
    );
    await world.settle();
    await world.expireSession(client);

    await client.close();

    expect(isDone).toBe(true);
    expect(await running).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('rejects an invalid drainTimeoutMs and stays open', async () => {
    await using world = await World.open();
    const client = await world.client();

    expect(await outcome(client.close({ drainTimeoutMs: Number.NaN }))).toBeInstanceOf(RangeError);

    await using hold = await client.mutex('m').acquire();
    expect(hold.isHeld()).toBe(true);
  });

  it('can be called repeatedly, and every call resolves with the first', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.mutex('m').acquire();

    await Promise.all([client.close(), client.close(), client[Symbol.asyncDispose]()]);

    expect((await world.store.lease.list()).leases).toEqual([]);
  });

  it('resolves during an etcd outage within the drain timeout plus one request', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 6_000 });
    const hold = await client.mutex('m').acquire();
    world.partition(client);

    const closing = client.close({ drainTimeoutMs: 1_000 });
    await world.advance(10_000);

    await closing;
    expect(hold.isHeld()).toBe(false);
  });
});
