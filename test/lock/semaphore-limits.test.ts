import { describe, expect, it } from 'vitest';
import { type Conclave, type Hold, prefix, put } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from './observe.js';
import { isResize, opened, permitPrefix, type Watched, watched } from './wait-queues.js';

const start = 'conclave/semaphore/s/';

async function open() {
  const world = await World.open({ trace: false });
  const [one, other] = [await opened(world, 60_000), await opened(world, 60_000)];
  /** Starts an `acquire`, and waits until its ticket exists. */
  const request = async (client: Conclave, limit?: number, permits = 1): Promise<Watched<Hold>> => {
    const call = watched(world, client.semaphore('s', { limit }).acquire({ permits }));
    await world.settle();
    return call;
  };
  const release = async (call: Watched<Hold>): Promise<void> => {
    await (await call.promise).release();
    await world.settle();
  };
  return { world, one, other, request, release, [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() };
}

const granted = (...calls: readonly Watched<Hold>[]): boolean[] => calls.map(({ isResolved }) => isResolved);

async function summary(client: Conclave): Promise<unknown> {
  const { limit, used, isOverLimit, waiters } = await client.semaphore('s').inspect();
  return { limit, used, isOverLimit, waiters: waiters.length };
}

describe('a semaphore without a stored limit', () => {
  it.each(['run', 'tryRun'] as const)('leaves no key after %s, and accepts another limit', async (method) => {
    await using setup = await open();
    const { world, one, other } = setup;

    await one.semaphore('s', { limit: 2 })[method](() => {});

    expect((await world.store.get(prefix(start))).kvs).toEqual([]);
    expect(await summary(one)).toMatchObject({ limit: undefined });
    expect(await other.semaphore('s', { limit: 3 }).tryRun(() => 1, { permits: 3 })).toEqual({ value: 1 });
  });

  // guarantees.md: permit-limit
  it('applies a higher limit once the holders with the lower limit have released', async () => {
    await using setup = await open();
    const { one, other, request, release } = setup;
    const old = await request(one, 2);
    const calls = [await request(other, 4), await request(other, 4), await request(other, 4, 2)];
    expect(granted(...calls)).toEqual([true, false, false]);
    expect(await summary(one)).toEqual({ limit: 2, used: 2, isOverLimit: false, waiters: 2 });

    await release(old);

    expect(granted(...calls)).toEqual([true, true, true]);
    expect(await summary(one)).toEqual({ limit: 4, used: 4, isOverLimit: false, waiters: 0 });
  });

  // guarantees.md: permit-limit
  it('keeps the lower limit of a waiter, which later requests do not overtake', async () => {
    await using setup = await open();
    const { one, other, request, release } = setup;
    const [first, second] = [await request(one, 5, 2), await request(one, 5)];
    const [lower, later] = [await request(other, 2), await request(one, 5)];
    expect(await one.semaphore('s', { limit: 5 }).tryAcquire()).toBeUndefined();
    expect(await summary(one)).toEqual({ limit: 2, used: 3, isOverLimit: true, waiters: 2 });

    await release(first);
    expect(granted(lower, later)).toEqual([true, false]);
    await release(second);
    expect(granted(later)).toEqual([true]);
  });

  it('lets a request wait that exceeds only the limit of a holder', async () => {
    await using setup = await open();
    const { one, other, request, release } = setup;
    const holder = await request(one, 1);
    expect(await other.semaphore('s', { limit: 3 }).tryAcquire({ permits: 3 })).toBeUndefined();
    const heavy = await request(other, 3, 3);

    await release(holder);

    expect(granted(heavy)).toEqual([true]);
  });

  it.each(['acquire', 'tryAcquire'] as const)(
    'rejects %s without a limit, even beside a holder that has one',
    async (method) => {
      await using setup = await open();
      const { world, one, other, request } = setup;
      await request(one, 2);

      expect(await outcome(other.semaphore('s')[method]())).toMatchObject({
        code: 'CONFLICT',
        message: expect.stringContaining('resize()') as unknown,
      });
      expect((await world.store.get(prefix(start))).count).toBe(1);
    },
  );

  // guarantees.md: permit-limit
  it('does not pass the ticket of a task that gives up to a task with another limit', async () => {
    await using setup = await open();
    const { world, one, other, request, release } = setup;
    const holder = await request(other, 1);
    for (let i = 0; i < 15; i++) await request(one, 20);
    const stop = new AbortController();
    void outcome(one.semaphore('s', { limit: 20 }).acquire({ signal: stop.signal }));
    const local = await request(one, 2); // the 17th task has no ticket yet

    stop.abort();
    await world.settle();
    await release(holder);

    expect(granted(local)).toEqual([false]);
    expect(await summary(one)).toMatchObject({ used: 15, waiters: 1 });
  });

  it('is listed with the same holders that it granted', async () => {
    await using setup = await open();
    const { one, other, request } = setup;
    for (const limit of [3, 2, 3]) await request(one, limit);

    expect(await Array.fromAsync(other.list())).toMatchObject([{ holders: [{}, {}], waiters: [{}] }]);
  });
});

describe('the first stored limit', () => {
  it('replaces the limits of the waiters', async () => {
    await using setup = await open();
    const { world, one, other, request } = setup;
    const calls = [await request(one, 1), await request(one, 1), await request(other, 5, 3)];

    await other.semaphore('s').resize(2);
    await world.settle();

    expect(granted(...calls)).toEqual([true, true, false]);
    expect(await outcome(calls[2]!.promise)).toMatchObject({ code: 'CONFLICT' });
    expect(await outcome(one.semaphore('s', { limit: 1 }).acquire())).toMatchObject({ code: 'CONFLICT' });
  });

  it('counts the holders that were admitted while its request was in flight, also after the next resize', async () => {
    await using setup = await open();
    const { world, one, other, request } = setup;
    world.delayRequest(other, { method: 'txn', where: isResize, ms: 100, isSilent: true });
    const resized = other.semaphore('s').resize(1);
    await world.settle();
    const holders = [await request(one, 5, 2), await request(one, 5, 2)];

    await world.run(resized);

    expect(granted(...holders, await request(other))).toEqual([true, true, false]);
    expect(await summary(one)).toEqual({ limit: 1, used: 4, isOverLimit: true, waiters: 1 });
    await other.semaphore('s').resize(2);
    expect(await summary(one)).toEqual({ limit: 2, used: 4, isOverLimit: true, waiters: 1 });
  });

  it('rejects a waiter on standby that needs too many permits, without waiting for a resync', async () => {
    await using setup = await open();
    const { world, one, other, request } = setup;
    await request(one, 3, 3);
    for (let i = 0; i < 14; i++) await request(await opened(world, 60_000), 3);
    let error: unknown;
    (await request(other, 3, 3)).promise.catch((reason: unknown) => (error = reason));
    await world.advance(100);
    expect(world.watches(other).map(({ range }) => range.end)).not.toContainEqual(prefix(start).end);

    await one.semaphore('s').resize(2);
    await world.advance(100);

    expect(error).toMatchObject({ code: 'CONFLICT' });
  });

  it('applies if 0.5 stores it together with a ticket', async () => {
    await using setup = await open();
    const { world, one, request } = setup;
    const holders = [await request(one, 3), await request(one, 3)];
    const ticket = put(`${permitPrefix('s')}old`, JSON.stringify({ v: 1, weight: 1, rule: 'limit' }));

    await world.store.txn({ then: [put(`${start}limit`, '1'), ticket] });

    expect(granted(...holders)).toEqual([true, true]);
    expect(await summary(one)).toEqual({ limit: 1, used: 2, isOverLimit: true, waiters: 1 });
    expect(await outcome(one.semaphore('s', { limit: 3 }).acquire())).toMatchObject({ code: 'CONFLICT' });
    await world.store.remove(ticket.key);
  });
});

describe('a stored limit that an operator', () => {
  // guarantees.md: permit-limit
  it('deletes gives way to the limits of the callers, once the holders that relied on it have released', async () => {
    await using setup = await open();
    const { world, one, other, request, release } = setup;
    await one.semaphore('s').resize(2);
    const [reliant, explicit] = [await request(one), await request(one, 2)];
    const [rejected, kept] = [await request(other), await request(other, 2)];

    await world.store.remove(`${start}limit`);
    const higher = await request(other, 9);
    await release(explicit);

    expect(await outcome(rejected.promise)).toMatchObject({ code: 'CONFLICT' });
    expect(granted(kept, higher)).toEqual([false, false]);
    await release(reliant);
    expect(granted(kept, higher)).toEqual([true, true]);
  });

  it('makes invalid rejects the waiters, instead of applying their own limits', async () => {
    await using setup = await open();
    const { world, one, request } = setup;
    const [, waiter] = [await request(one, 1), await request(one, 1)];

    await world.store.put(`${start}limit`, '0');

    expect(await world.run(outcome(waiter.promise))).toMatchObject({ code: 'CONFLICT' });
  });
});
