import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import { systemRuntime } from '../../src/base/runtime.js';
import type { Mutex } from '../../src/lock/mutex.js';
import type { Hold } from '../../src/core/hold/hold.js';
import type { Method } from '../../src/store/transport.js';
import { eventually } from '../support/eventually.js';
import type { Backend } from '../store/contract.js';
import { type CountedClient, countedClient, requests } from './counted-client.js';

/**
 * Defines the request budgets of locks. Requests are counted at the transport and take one round trip each.
 * Streams are counted separately.
 */
export function roundTrips(start: () => Promise<Backend>): void {
  let backend: Backend;
  let one: CountedClient;
  let other: CountedClient;

  const revision = async (): Promise<bigint> => (await one.conclave.store.get('any')).header.revision;
  /** Asserts that `work` costs one request and creates one revision. */
  const once = async (client: CountedClient, work: () => Promise<unknown>): Promise<void> => {
    const before = await revision();
    expect(await requests(client, work)).toEqual(['txn']);
    expect(await revision()).toBe(before + 1n);
  };
  /**
   * Waits until etcd has confirmed a new watch of `one`. A ticket exists before its owner watches, and a change
   * in between costs an extra read.
   */
  const untilWatching = (createdBefore: number): Promise<void> =>
    eventually(() => {
      expect(created()).toBeGreaterThan(createdBefore);
      expect(one.transport.watchesCreated).toBe(created());
    });
  /** Makes `one` wait until `hold` is released, and returns its requests and watch commands. */
  const handOver = async (
    acquire: () => Promise<Hold>,
    untilBehind: () => Promise<void>,
    hold: Hold,
  ): Promise<{ sent: Method[]; watched: string[]; granted: Hold }> => {
    const before = one.transport.calls.length;
    const watches = one.transport.watchCommands.length;
    const createdBefore = created();
    const next = acquire();
    await untilBehind();
    await untilWatching(createdBefore);
    await hold.release();
    const granted = await next;
    return {
      sent: one.transport.calls.slice(before),
      watched: one.transport.watchCommands.slice(watches),
      granted,
    };
  };
  const created = (): number => one.transport.watchCommands.filter((kind) => kind === 'create').length;
  const untilQueued = (mutex: Mutex, length: number): Promise<void> =>
    eventually(async () => {
      const { holder, waiters } = await mutex.inspect();
      expect((holder ? 1 : 0) + waiters.length).toBe(length);
    });

  beforeAll(async () => {
    backend = await start();
    one = countedClient(backend);
    other = countedClient(backend);
    // Open both sessions before counting requests.
    for (const { conclave } of [one, other]) await conclave.mutex(randomUUID()).run(async () => {});
  });

  afterAll(async () => {
    await one.conclave.close();
    await other.conclave.close();
    await backend[Symbol.asyncDispose]();
  });

  it('opening a session costs the lease grant and one write of its key', async () => {
    const fresh = countedClient(backend);
    expect(await requests(fresh, () => fresh.conclave.withSession())).toEqual(['leaseGrant', 'txn']);
    await fresh.conclave.close();
  });

  it('concurrent first calls on a Conclave open one session and share commits', async () => {
    const fresh = countedClient(backend);
    const names = Array.from({ length: 10 }, () => randomUUID());
    const sent = await requests(fresh, () =>
      Promise.all(names.map((name) => fresh.conclave.mutex(name).acquire())),
    );
    expect(sent.slice(0, 2)).toEqual(['leaseGrant', 'txn']);
    expect(sent.length).toBeLessThan(2 + names.length / 2);
    await fresh.conclave.close();
  });

  it('64 concurrent uncontended locks share a few requests, and each gets its own result', async () => {
    const names = Array.from({ length: 64 }, () => randomUUID());
    const done: string[] = [];
    const cycles = names.map((name) => () => one.conclave.mutex(name).run(() => void done.push(name)));
    const sent = await requests(one, () => Promise.all(cycles.map((cycle) => cycle())));
    expect(sent.length).toBeLessThan(names.length / 4);
    expect(done.sort()).toEqual(names.sort());
    for (const name of names.slice(0, 5))
      expect((await one.conclave.mutex(name).inspect()).holder).toBeUndefined();
  });

  it('acquiring and releasing a free lock cost 1 each, with no watch', async () => {
    const mutex = one.conclave.mutex(randomUUID());
    const watches = one.transport.watchCommands.filter((kind) => kind === 'create').length;
    let hold: Awaited<ReturnType<typeof mutex.acquire>> | undefined;
    expect(await requests(one, async () => (hold = await mutex.acquire()))).toEqual(['txn']);
    expect(await requests(one, async () => hold?.isHeld())).toEqual([]);
    expect(await requests(one, async () => hold?.release())).toEqual(['txn']);
    expect(await requests(one, async () => hold?.release())).toEqual([]);
    expect(one.transport.watchCommands.filter((kind) => kind === 'create')).toHaveLength(watches);
  });

  it('run costs 2', async () => {
    const mutex = one.conclave.mutex(randomUUID());
    expect(await requests(one, () => mutex.run(async () => {}))).toEqual(['txn', 'txn']);
  });

  describe('tryAcquire', () => {
    it('costs 1 if it acquires the lock', async () => {
      const mutex = one.conclave.mutex(randomUUID());
      let hold: Awaited<ReturnType<typeof mutex.tryAcquire>>;
      expect(await requests(one, async () => (hold = await mutex.tryAcquire()))).toEqual(['txn']);
      expect(hold?.isHeld()).toBe(true);
      await hold?.release();
    });

    it('costs 1 and writes nothing if the lock is held', async () => {
      const name = randomUUID();
      await using hold = await other.conclave.mutex(name).acquire();
      const before = await revision();
      const mutex = one.conclave.mutex(name);
      expect(await requests(one, async () => expect(await mutex.tryAcquire()).toBeUndefined())).toEqual([
        'txn',
      ]);
      expect(await revision()).toBe(before);
      expect(hold.isHeld()).toBe(true);
    });

    it('costs nothing if this process holds the lock', async () => {
      const mutex = one.conclave.mutex(randomUUID());
      await using hold = await mutex.acquire();
      expect(await requests(one, () => mutex.tryAcquire())).toEqual([]);
      expect(hold.isHeld()).toBe(true);
    });
  });

  it('acquiring a held lock costs 1, a read and a watch of the predecessor, and 1 read after its release', async () => {
    const name = randomUUID();
    const hold = await other.conclave.mutex(name).acquire();
    const { sent, watched, granted } = await handOver(
      () => one.conclave.mutex(name).acquire(),
      () => untilQueued(other.conclave.mutex(name), 2),
      hold,
    );
    expect(sent).toEqual(['txn', 'txn', 'txn']);
    expect(watched).toEqual(['create']); // the watch stays open for the next ticket
    await granted.release();
  });

  it('a handover within a process costs 1 and creates one revision', async () => {
    const mutex = one.conclave.mutex(randomUUID());
    const hold = await mutex.acquire();
    const next = mutex.acquire();
    await systemRuntime.untilLoopTurns?.(); // after a long event loop turn, the call joins the local queue only at this point
    const before = await revision();
    const sent = await requests(one, async () => {
      await hold.release();
      await next;
    });
    expect(sent).toEqual(['txn']);
    expect(await revision()).toBe(before + 1n);
    await (await next).release();
  });

  it('inspect and commit cost 1 each', async () => {
    const mutex = one.conclave.mutex(randomUUID());
    await using hold = await mutex.acquire();
    expect(await requests(one, () => mutex.inspect())).toEqual(['get']);
    expect(await requests(one, () => hold.commit([]))).toEqual(['txn']);
  });

  const untilTickets = (
    inspect: () => Promise<{ holders: readonly unknown[]; waiters: readonly unknown[] }>,
    count: number,
  ): Promise<void> =>
    eventually(async () => {
      const { holders, waiters } = await inspect();
      expect(holders.length + waiters.length).toBe(count);
    });

  describe('a read/write lock', () => {
    it.each(['read', 'write'] as const)(
      'costs 1 each to acquire for %s when free, to release and to inspect',
      async (mode) => {
        const lock = one.conclave.rwLock(randomUUID());
        let hold: Hold | undefined;
        await once(one, async () => (hold = await lock[mode].acquire()));
        expect(await requests(one, () => lock.inspect())).toEqual(['get']);
        await once(one, async () => hold?.release());
        await once(one, async () => (hold = await lock[mode].tryAcquire()));
        expect(hold?.isHeld()).toBe(true);
        await hold?.release();
      },
    );

    it('costs 1 for acquire and 2 for tryAcquire alongside another reader', async () => {
      const name = randomUUID();
      await using hold = await other.conclave.rwLock(name).read.acquire();
      const lock = one.conclave.rwLock(name);
      await once(one, async () => await lock.read.acquire());
      let tried: Hold | undefined;
      expect(await requests(one, async () => (tried = await lock.read.tryAcquire()))).toEqual(['txn', 'txn']);
      expect(tried?.isHeld() && hold.isHeld()).toBe(true);
    });

    it('costs 1 and writes nothing if tryAcquire fails', async () => {
      const name = randomUUID();
      await using hold = await other.conclave.rwLock(name).read.acquire();
      const before = await revision();
      const lock = one.conclave.rwLock(name);
      expect(await requests(one, async () => expect(await lock.write.tryAcquire()).toBeUndefined())).toEqual([
        'txn',
      ]);
      expect(await revision()).toBe(before);
      expect(hold.isHeld()).toBe(true);
    });

    it('costs 1 to downgrade and 1 to upgrade, even if the upgrade fails', async () => {
      const name = randomUUID();
      const writer = await one.conclave.rwLock(name).write.acquire();
      let reader: Awaited<ReturnType<typeof writer.downgrade>> | undefined;
      await once(one, async () => (reader = await writer.downgrade()));
      let again: Awaited<ReturnType<NonNullable<typeof reader>['tryUpgrade']>>;
      await once(one, async () => (again = await reader?.tryUpgrade()));
      const second = await again!.downgrade();
      await using otherReader = await other.conclave.rwLock(name).read.acquire();
      expect(await requests(one, () => second.tryUpgrade())).toEqual(['txn']);
      expect(otherReader.isHeld()).toBe(true);
      await second.release();
    });

    it.each(['read', 'write'] as const)(
      'needs no request after the event for a handover to %s',
      async (mode) => {
        const name = randomUUID();
        const hold = await other.conclave.rwLock(name).write.acquire();
        const { sent, watched, granted } = await handOver(
          () => one.conclave.rwLock(name)[mode].acquire(),
          () => untilTickets(() => other.conclave.rwLock(name).inspect(), 2),
          hold,
        );
        expect(sent).toEqual(['txn']);
        expect(watched).toEqual(['create', 'cancel']);
        await granted.release();
      },
    );
  });

  describe('a semaphore', () => {
    it('costs 1 each to acquire when free (including storing the limit), to release and to inspect', async () => {
      const semaphore = one.conclave.semaphore(randomUUID(), { limit: 3 });
      let hold: Hold | undefined;
      for (let i = 0; i < 2; i++) {
        await once(one, async () => (hold = await semaphore.acquire({ permits: 2 })));
        expect(await requests(one, () => semaphore.inspect())).toEqual(['get']);
        await once(one, async () => hold?.release());
      }
      await once(one, async () => (hold = await semaphore.tryAcquire()));
      await hold?.release();
    });

    it('costs 1 for acquire and 2 for tryAcquire alongside other holders, or 1 if no permit is free', async () => {
      const name = randomUUID();
      await using hold = await other.conclave.semaphore(name, { limit: 3 }).acquire();
      const semaphore = one.conclave.semaphore(name, { limit: 3 });
      await once(one, async () => await semaphore.acquire());
      let tried: Hold | undefined;
      expect(await requests(one, async () => (tried = await semaphore.tryAcquire()))).toEqual(['txn', 'txn']);
      expect(tried?.isHeld() && hold.isHeld()).toBe(true);
      const before = await revision();
      expect(await requests(one, async () => expect(await semaphore.tryAcquire()).toBeUndefined())).toEqual([
        'txn',
      ]);
      expect(await revision()).toBe(before);
    });

    it('needs no request after the event for a handover or for a resize that admits a waiter', async () => {
      const name = randomUUID();
      const hold = await other.conclave.semaphore(name, { limit: 1 }).acquire();
      const { sent, granted } = await handOver(
        () => one.conclave.semaphore(name, { limit: 1 }).acquire(),
        () => untilTickets(() => other.conclave.semaphore(name).inspect(), 2),
        hold,
      );
      expect(sent).toEqual(['txn']);

      const before = one.transport.calls.length;
      const createdBefore = created();
      const second = one.conclave.semaphore(name, { limit: 1 }).acquire();
      await untilTickets(() => other.conclave.semaphore(name).inspect(), 2);
      await untilWatching(createdBefore);
      expect(await requests(other, () => other.conclave.semaphore(name).resize(2))).toEqual(['get', 'txn']);
      await (await second).release();
      expect(one.transport.calls.slice(before)).toEqual(['txn', 'txn']); // the acquisition and the release
      await granted.release();
    });
  });

  describe('a multi-lock', () => {
    it.each([2, 60])(
      'of %i free locks costs 1 request and one revision to acquire, and 1 each to release and inspect',
      async (count) => {
        const lock = one.conclave.multiLock(Array.from({ length: count }, () => randomUUID()));
        let hold: Hold | undefined;
        await once(one, async () => (hold = await lock.acquire()));
        expect(await requests(one, () => lock.inspect())).toHaveLength(1);
        expect(await requests(one, async () => hold?.commit([]))).toEqual(['txn']);
        await once(one, async () => hold?.release());
        await once(one, async () => (hold = await lock.tryAcquire()));
        await hold?.release();
      },
    );

    it('costs 1 and writes nothing if tryAcquire fails', async () => {
      const names = [randomUUID(), randomUUID()];
      await using hold = await other.conclave.mutex(names[1]!).acquire();
      const before = await revision();
      const lock = one.conclave.multiLock(names);
      expect(await requests(one, async () => expect(await lock.tryAcquire()).toBeUndefined())).toEqual([
        'txn',
      ]);
      expect(await revision()).toBe(before);
      expect(hold.isHeld()).toBe(true);
    });

    it('needs one watch per wait queue and 1 read after the last event for a handover', async () => {
      const names = [randomUUID(), randomUUID()];
      const hold = await other.conclave.multiLock(names).acquire();
      const { sent, watched, granted } = await handOver(
        () => one.conclave.multiLock(names).acquire(),
        () => untilQueued(other.conclave.mutex(names[1]!), 2),
        hold,
      );
      expect(sent).toEqual(['txn', 'txn', 'txn']);
      expect(watched).toEqual(['create', 'create', 'cancel', 'cancel']);
      await granted.release();
    });
  });

  describe('with a lock delay', () => {
    const lockDelayMs = 60_000; // no test here may wait for this delay

    it('acquire, tryAcquire and release of a free lock cost 1 each', async () => {
      const mutex = one.conclave.mutex(randomUUID(), { lockDelayMs });
      let hold: Hold | undefined;
      await once(one, async () => (hold = await mutex.acquire()));
      await once(one, async () => hold?.release());
      await once(one, async () => (hold = await mutex.tryAcquire()));
      await once(one, async () => hold?.release());
    });

    it('a handover costs 1 more after the event', async () => {
      const name = randomUUID();
      const hold = await other.conclave.mutex(name, { lockDelayMs }).acquire();
      const { sent, granted } = await handOver(
        () => one.conclave.mutex(name, { lockDelayMs }).acquire(),
        () => untilQueued(other.conclave.mutex(name), 2),
        hold,
      );
      expect(sent).toEqual(['txn', 'txn', 'txn', 'txn']);
      await granted.release();
    });
  });

  it('reentering a lock costs nothing', async () => {
    const mutex = one.conclave.mutex(randomUUID(), { reentrant: true });
    await mutex.run(async () => {
      expect(await requests(one, () => mutex.run(async () => {}))).toEqual([]);
    });
  });

  it('invalid names, timeouts and TTLs are rejected before any request', async () => {
    const { conclave, transport } = countedClient(backend);
    expect(() => conclave.mutex('')).toThrow(TypeError);
    expect(() => conclave.mutex({ path: '' })).toThrow(TypeError);
    expect(() => conclave.mutex('\ud800')).toThrow(TypeError);
    expect(() => conclave.mutex('x'.repeat(513))).toThrow(RangeError);
    const mutex = conclave.mutex(randomUUID());
    for (const timeoutMs of [NaN, -1]) await expect(mutex.acquire({ timeoutMs })).rejects.toThrow(RangeError);
    for (const ttlMs of [1_999, 2_500, 0, NaN, -1])
      await expect(conclave.withSession({ ttlMs })).rejects.toThrow(RangeError);
    const reason = new Error('enough');
    await expect(mutex.acquire({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
    expect(transport.calls).toEqual([]);
    await conclave.close();
    await expect(mutex.acquire()).rejects.toMatchObject({ code: 'CLOSED' });
    expect(transport.calls).toEqual([]);
  });
}
