import { describe, expect, it } from 'vitest';
import { type Conclave, type Hold, put, type WaitOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { isWriteTo, mutexPrefix, rwLockPrefix, storedTickets, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

interface Lock {
  acquire(options?: WaitOptions): Promise<Hold>;
  tryAcquire(): Promise<Hold | undefined>;
  run<T>(work: (hold: Hold) => T | Promise<T>, options?: WaitOptions): Promise<T>;
}

const kinds: readonly (readonly [string, (client: Conclave, reentrant?: boolean) => Lock])[] = [
  ['a mutex', (client, reentrant = false) => client.mutex('m', { reentrant })],
  ['a writer', (client, reentrant = false) => client.rwLock('m', { reentrant }).write],
  ['a reader', (client, reentrant = false) => client.rwLock('m', { reentrant }).read],
  ['a multi-lock', (client, reentrant = false) => client.multiLock(['m', 'n'], { reentrant })],
];

const tickets = async (world: World): Promise<string[]> =>
  (
    await Promise.all(
      [mutexPrefix('m'), mutexPrefix('n'), rwLockPrefix('m')].map((waitQueue) =>
        storedTickets(world, waitQueue),
      ),
    )
  ).flatMap((waitQueue) => waitQueue.map(({ key }) => key));

describe.each(kinds)('a callback that holds %s', (_, lockOf) => {
  it('is rejected immediately if it acquires the lock again, and creates no second ticket', async () => {
    await using world = await World.open();
    const client = await world.client();
    await lockOf(client).run(async (hold) => {
      const before = await tickets(world);
      expect(await outcome(lockOf(client).acquire())).toMatchObject({
        code: 'ALREADY_HELD',
        key: hold.key,
        fencingToken: hold.fencingToken,
      });
      expect(await outcome(lockOf(client).run(() => 'never'))).toMatchObject({ code: 'ALREADY_HELD' });
      expect(await outcome(lockOf(client).acquire({ timeoutMs: 0 }))).toMatchObject({ code: 'ALREADY_HELD' });
      expect(await lockOf(client).tryAcquire()).toBeUndefined();
      expect(await tickets(world)).toEqual(before);
      expect(hold.isHeld()).toBe(true);
    });
    expect(await tickets(world)).toEqual([]);
  });

  it('is recognized inside nested callbacks and after awaits', async () => {
    await using world = await World.open();
    const client = await world.client();
    await lockOf(client).run(async () => {
      await client.mutex('between').run(async () => {
        await world.store.get('elsewhere');
        await Promise.all([1, 2].map(async () => client.store.get('elsewhere')));
        expect(await outcome(lockOf(client).acquire())).toMatchObject({ code: 'ALREADY_HELD' });
      });
    });
  });

  it('is also rejected if it acquires through withSession on the same connection', async () => {
    await using world = await World.open();
    const client = await world.client();
    const own = await client.withSession();
    await lockOf(client).run(async () => {
      expect(await outcome(lockOf(own).acquire())).toMatchObject({ code: 'ALREADY_HELD' });
    });
    await own.close();
  });

  it('does not affect another process', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    await client.mutex('elsewhere').run(async () => {
      // A different connection cannot be known to refer to the same lock.
      await lockOf(client).run(async () => {
        const waiting = outcome(lockOf(other).acquire({ timeoutMs: 0 }));
        const hold = await waiting;
        if (hold instanceof Error) expect(hold).toMatchObject({ code: 'WAIT_TIMEOUT' });
        else await (hold as Hold).release(); // readers share the lock
      });
    });
  });

  it('waits normally after it has released the lock', async () => {
    await using world = await World.open();
    const client = await world.client();
    await lockOf(client).run(async (hold) => {
      await hold.release();
      const again = await lockOf(client).acquire();
      expect(again.fencingToken).toBeGreaterThan(hold.fencingToken);
      await again.release();
    });
  });

  it('waits normally after it has lost the lock', async () => {
    await using world = await World.open();
    const client = await world.client();
    const running = outcome(
      lockOf(client).run(async (hold) => {
        await world.expireSession(client);
        const again = await lockOf(client).acquire();
        expect(again.fencingToken).toBeGreaterThan(hold.fencingToken);
        await again.release();
      }),
    );
    expect(await running).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('can start code that outlives it and then waits normally', async () => {
    await using world = await World.open();
    const client = await world.client();
    let start = (): void => {};
    const started = new Promise<void>((resolve) => (start = resolve));
    let late: Promise<Hold> | undefined;
    await lockOf(client).run(() => {
      late = started.then(() => lockOf(client).acquire());
    });

    start();

    await using hold = await late;
    expect(hold?.isHeld()).toBe(true);
  });

  it('is required for the check, which ignores holds acquired without a callback', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await lockOf(client).acquire();
    const waiting = watched(world, lockOf(client).acquire());
    await world.settle();
    await hold.release();
    await using next = await waiting.promise;
    expect(next.fencingToken).toBeGreaterThan(hold.fencingToken);
  });

  it('does not affect concurrent callers outside the callback', async () => {
    await using world = await World.open();
    const client = await world.client();
    const outside = Promise.resolve();
    let waiting: Promise<unknown> = outside;
    const running = lockOf(client).run(async () => {
      await world.store.get('elsewhere');
    });
    waiting = lockOf(client).run(() => 'in turn');
    await running;
    expect(await waiting).toBe('in turn');
  });

  describe('reentrantly', () => {
    // guarantees.md: reentrancy
    it('gets another hold with the same key and token, without a request', async () => {
      await using world = await World.open();
      const client = await world.client();
      const lock = lockOf(client, true);
      await lock.run(async (hold) => {
        const before = world.calls(client).length;
        for (const again of [
          await lock.acquire(),
          await lock.tryAcquire(),
          await lockOf(client, true).acquire(),
        ]) {
          expect(again).not.toBe(hold);
          expect(again?.toJSON()).toEqual(hold.toJSON());
          expect(again?.isHeld()).toBe(true);
          expect(again?.guard()).toEqual(hold.guard());
          await again?.release();
          expect(again?.isHeld()).toBe(false);
        }
        expect(world.calls(client)).toHaveLength(before);
        expect(hold.isHeld()).toBe(true);
      });
      expect(await tickets(world)).toEqual([]);
    });

    // guarantees.md: reentrancy
    it('releases the lock with the last of its holds, in any order', async () => {
      await using world = await World.open();
      const client = await world.client();
      const lock = lockOf(client, true);
      let inner: Hold | undefined;
      await lock.run(async (hold) => {
        inner = await lock.acquire();
        await hold.release();
        expect(hold.isHeld()).toBe(false);
        expect((await world.store.txn({ if: inner.guard() })).succeeded).toBe(true);
      });
      expect(inner?.isHeld()).toBe(true);
      expect((await tickets(world)).length).toBeGreaterThan(0);

      await inner?.release();

      expect(await tickets(world)).toEqual([]);
    });

    it('cancels the in-flight commits of an inner hold when that hold is released', async () => {
      await using world = await World.open();
      const client = await world.client({ sessionTtlMs: 60_000 });
      const lock = lockOf(client, true);
      const data = async (): Promise<unknown> => (await world.store.get('data')).kvs;
      await lock.run(async (hold) => {
        const inner = await lock.acquire();
        world.delayRequest(client, { method: 'txn', where: isWriteTo('data'), ms: 10_000 });
        const committed = outcome(inner.commit([put('data', 'late')]));
        await world.settle();

        await world.run(inner.release());

        await world.advance(20_000);
        expect(await committed).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
        expect(await data()).toEqual([]);
        await hold.commit([put('data', 'in time')]);
        expect(await data()).toHaveLength(1);
      });
      world.allowKeys('data');
    });

    it('runs nested callbacks, each of which releases its own hold', async () => {
      await using world = await World.open();
      const client = await world.client();
      const lock = lockOf(client, true);
      const depth = async (levels: number): Promise<number> =>
        lock.run(async (hold) => {
          const below = levels === 1 ? 0 : await depth(levels - 1);
          expect(hold.isHeld()).toBe(true);
          return below + 1;
        });

      expect(await depth(5)).toBe(5);
      expect(await tickets(world)).toEqual([]);
      expect(await outcome(lock.run(() => lock.run(() => Promise.reject(new Error('inner')))))).toMatchObject(
        {
          message: 'inner',
        },
      );
      expect(await tickets(world)).toEqual([]);
    });

    it('loses all its holds together', async () => {
      await using world = await World.open();
      const client = await world.client();
      const lock = lockOf(client, true);
      const running = outcome(
        lock.run(async (hold) => {
          const inner = await lock.acquire();
          await world.expireSession(client);
          expect([hold.isHeld(), inner.isHeld()]).toEqual([false, false]);
          expect([hold.signal.aborted, inner.signal.aborted]).toEqual([true, true]);
          expect(await outcome(inner.release())).toMatchObject({ code: 'HOLD_LOST' });
        }),
      );
      expect(await running).toMatchObject({ code: 'HOLD_LOST' });
    });

    it('is notified on all its holds when the ticket is deleted', async () => {
      await using world = await World.open();
      const client = await world.client({ sessionTtlMs: 3_000 });
      const lock = lockOf(client, true);
      let finish = (): void => {};
      const holds: Hold[] = [];
      const running = outcome(
        lock.run(async (hold) => {
          holds.push(hold, await lock.acquire());
          await new Promise<void>((resolve) => (finish = resolve));
        }),
      );
      await world.settle();
      await world.store.remove(holds[0]!.key);
      await world.advance(10_500); // the periodic resync

      expect(holds.map((hold) => hold.signal.aborted)).toEqual([true, true]);
      finish();
      expect(await running).toMatchObject({ code: 'HOLD_LOST' });
    });

    it('is not granted another hold while its session is in doubt', async () => {
      await using world = await World.open();
      const client = await world.client({ sessionTtlMs: 9_000 });
      const lock = lockOf(client, true);
      let go = (): void => {};
      let again: ReturnType<typeof watched<Hold>> | undefined;
      const running = lock.run(async () => {
        await new Promise<void>((resolve) => (go = resolve));
        again = watched(world, lock.acquire());
        await (await again.promise).release();
      });
      await world.settle();
      world.latency(client, { replyMs: 200 });
      world.jumpWall(client, 60_000);

      go();
      await world.advance(100);
      expect(again?.isResolved).toBe(false);
      await world.advance(1_000);
      world.latency(client, {});
      await world.advance(1_000);

      await running;
      expect(again?.isResolved).toBe(true);
    });

    it('leaves no ticket if it aborts while its session is in doubt', async () => {
      await using world = await World.open();
      const client = await world.client({ sessionTtlMs: 9_000 });
      const lock = lockOf(client, true);
      let go = (): void => {};
      const caller = new AbortController();
      let again: Promise<unknown> | undefined;
      const running = lock.run(async () => {
        await new Promise<void>((resolve) => (go = resolve));
        again = outcome(lock.acquire({ signal: caller.signal }));
        await again;
      });
      await world.settle();
      world.latency(client, { replyMs: 200 });
      world.jumpWall(client, 60_000);
      go();
      await world.settle();
      caller.abort('enough');
      await world.advance(1_000);
      world.latency(client, {});
      await world.advance(1_000);

      expect(await again).toBe('enough');
      await running;
      expect(await tickets(world)).toEqual([]);
    });
  });
});

describe('nested acquisition', () => {
  it('rejects a mutex inside a multi-lock that contains it', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.multiLock(['a', 'b']).run(async () => {
      expect(await outcome(client.mutex('b').acquire())).toMatchObject({ code: 'ALREADY_HELD' });
      const reentrant = client.mutex('b', { reentrant: true });
      expect(await outcome(reentrant.acquire())).toMatchObject({ code: 'ALREADY_HELD' });
      expect(await reentrant.tryAcquire()).toBeUndefined();
      await (await client.mutex('c').acquire()).release();
    });
  });

  it('rejects a multi-lock inside a mutex that it contains', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.mutex('b').run(async () => {
      expect(await outcome(client.multiLock(['a', 'b']).acquire())).toMatchObject({ code: 'ALREADY_HELD' });
      expect(await outcome(client.multiLock(['a', 'b'], { reentrant: true }).acquire())).toMatchObject({
        code: 'ALREADY_HELD',
      });
      await (await client.multiLock(['a', 'c']).acquire()).release();
    });
    expect(await storedTickets(world, mutexPrefix('a'))).toEqual([]);
  });

  it('rejects a multi-lock inside a partly overlapping multi-lock', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.multiLock(['a', 'b']).run(async () => {
      const other = client.multiLock(['b', 'c'], { reentrant: true });
      expect(await outcome(other.acquire())).toMatchObject({ code: 'ALREADY_HELD' });
    });
  });

  it('reenters a multi-lock with the same names in a different order', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.multiLock(['a', 'b']).run(async (hold) => {
      await using again = await client.multiLock(['b', 'a'], { reentrant: true }).acquire();
      expect(again.fencingToken).toBe(hold.fencingToken);
    });
  });

  it('treats a multi-lock with one name as the mutex of that name', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.mutex('a').run(async (hold) => {
      await using again = await client.multiLock(['a'], { reentrant: true }).acquire();
      expect(again.keys).toEqual([hold.key]);
    });
  });

  it.each(['read', 'write'] as const)(
    'rejects a reader inside a writer and the reverse: %s first',
    async (first) => {
      await using world = await World.open();
      const client = await world.client();
      const second = first === 'read' ? 'write' : 'read';
      for (const reentrant of [false, true]) {
        const lock = client.rwLock('l', { reentrant });
        await lock[first].run(async () => {
          expect(await outcome(lock[second].acquire())).toMatchObject({ code: 'ALREADY_HELD' });
          expect(await lock[second].tryAcquire()).toBeUndefined();
        });
      }
    },
  );

  it('recommends `reentrant` only where it would help', async () => {
    await using world = await World.open();
    const client = await world.client();
    const lock = client.rwLock('l');
    await lock.read.run(async () => {
      await expect(lock.read.acquire()).rejects.toThrow(/reentrant/);
      expect(await outcome(lock.write.acquire())).toMatchObject({
        code: 'ALREADY_HELD',
        message: expect.not.stringContaining('reentrant') as unknown,
      });
    });
  });

  it('recognizes the same lock by name and by path', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.mutex('m').run(async () => {
      const same = client.mutex({ path: 'conclave/lock/m' });
      expect(await outcome(same.acquire())).toMatchObject({ code: 'ALREADY_HELD' });
    });
  });

  it('treats a different kind of lock with the same name as a separate lock', async () => {
    await using world = await World.open();
    const client = await world.client();
    const isHeld = await client
      .mutex('m')
      .run(() =>
        client.rwLock('m').write.run(() => client.semaphore('m', { limit: 1 }).run((hold) => hold.isHeld())),
      );
    expect(isHeld).toBe(true);
  });

  it('rejects a semaphore inside its own callback, because the callback would wait for itself', async () => {
    await using world = await World.open();
    const client = await world.client();
    const semaphore = client.semaphore('s', { limit: 1 });
    await semaphore.run(async () => {
      expect(await outcome(semaphore.acquire())).toMatchObject({ code: 'ALREADY_HELD' });
      expect(await semaphore.tryAcquire()).toBeUndefined();
    });
  });
});

describe('a hold that is upgraded or downgraded inside its callback', () => {
  it('can be reentered only in its new mode', async () => {
    await using world = await World.open();
    const client = await world.client();
    const lock = client.rwLock('l', { reentrant: true });
    await lock.read.run(async (reader) => {
      const writer = await reader.tryUpgrade();
      await using again = await lock.write.acquire();
      expect(again.toJSON()).toEqual(writer?.toJSON());
      expect(await outcome(lock.read.acquire())).toMatchObject({ code: 'ALREADY_HELD' });
      await again.release();
      const second = await writer?.downgrade();
      await using third = await lock.read.acquire();
      expect(third.toJSON()).toEqual(second?.toJSON());
      expect(await outcome(lock.write.acquire())).toMatchObject({ code: 'ALREADY_HELD' });
    });
    expect(await storedTickets(world, rwLockPrefix('l'))).toEqual([]);
  });

  it('does not change mode while inner holds depend on it', async () => {
    await using world = await World.open();
    const client = await world.client();
    const lock = client.rwLock('l', { reentrant: true });
    await lock.write.run(async (writer) => {
      await using again = await lock.write.acquire();
      expect(await outcome(writer.downgrade())).toMatchObject({ code: 'ALREADY_HELD' });
      expect(again.isHeld() && writer.isHeld()).toBe(true);
    });
    await lock.read.run(async (reader) => {
      await using again = await lock.read.acquire();
      expect(await reader.tryUpgrade()).toBeUndefined();
      expect(again.isHeld() && reader.isHeld()).toBe(true);
    });
  });

  it('cannot be reentered while the change is in flight', async () => {
    await using world = await World.open();
    const client = await world.client();
    const lock = client.rwLock('l', { reentrant: true });
    await lock.read.run(async (reader) => {
      const upgrading = reader.tryUpgrade();
      expect(await outcome(lock.read.acquire())).toMatchObject({ code: 'ALREADY_HELD' });
      expect((await upgrading)?.isHeld()).toBe(true);
    });
    expect(await storedTickets(world, rwLockPrefix('l'))).toEqual([]);
  });
});

it('close waits for nested callbacks and then releases their shared lock', async () => {
  await using world = await World.open();
  const client = await world.client();
  const lock = client.mutex('m', { reentrant: true });
  const history: string[] = [];
  const running = lock.run(async (outer) => {
    await lock.run(async (inner) => {
      await new Promise((resolve) => inner.signal.addEventListener('abort', resolve));
      history.push(`inner ${outer.signal.aborted} ${inner.isHeld()}`);
    });
    await world.store.get('elsewhere');
    history.push(`outer ${(await tickets(world)).length}`);
  });
  await world.settle();

  await client.close();

  expect(history).toEqual(['inner true true', 'outer 1']);
  await running;
});

it('a callback cannot reenter its lock after close has started', async () => {
  await using world = await World.open();
  const client = await world.client();
  const lock = client.mutex('m', { reentrant: true });
  const running = lock.run(async () => {
    const closing = client.close();
    expect(await outcome(lock.acquire())).toMatchObject({ code: 'CLOSED' });
    expect(await outcome(lock.tryAcquire())).toMatchObject({ code: 'CLOSED' });
    return { closing };
  });

  await (
    await world.run(running)
  ).closing;
});
