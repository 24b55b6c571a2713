import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { type Conclave, type Hold, type Lock, put } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';
import { exclusiveLocks } from '../../lock/exclusive-locks.js';
import { outcome, ticketsOf } from '../../lock/observe.js';

const limit = { maxHoldMs: 1_000 };
const marginMs = 3_000;
const exceeded = { code: 'HOLD_LOST', message: expect.stringContaining('maxHoldMs (1000 ms)') as unknown };

/** Resolves to the time at which a callback starts under the lock. */
function startOf(world: World, lock: Pick<Lock<Hold>, 'run'>): Promise<number> {
  return lock.run(() => world.now());
}

describe.each(exclusiveLocks)('maxHoldMs on %s', (_, lock) => {
  // guarantees.md: hold-limit
  it.each(['acquire', 'tryAcquire'] as const)('loses a hold from %s at the limit', async (method) => {
    await using world = await World.open();
    const client = await world.client();
    const unrelated = await client.mutex('unrelated').acquire();
    const hold = (await lock(client)[method](limit))!;
    await world.advance(999);
    expect(hold.isHeld()).toBe(true);

    await world.advance(1);

    expect(hold.signal.reason).toMatchObject(exceeded);
    await expect(hold.commit([put('data', '')])).rejects.toBe(hold.signal.reason);
    expect(await lock(client).tryAcquire()).toBeUndefined();
    await expect(hold.release()).rejects.toBe(hold.signal.reason);
    expect(await lock(await world.client()).tryAcquire()).toBeDefined();
    expect(unrelated.isHeld()).toBe(true);
  });

  // guarantees.md: hold-limit-margin
  it.each([
    ['run', 'local', 3_999, 3_999],
    ['tryRun', 'remote', 1_500, 1_500],
    ['run', 'remote', 50_000, 1_000 + marginMs],
    ['tryRun', 'local', 50_000, 1_000 + marginMs],
  ] as const)(
    '%s passes to a %s waiter if it takes %d ms, after %d ms',
    async (method, where, workMs, ms) => {
      await using world = await World.open();
      const client = await world.client();
      const running = outcome(lock(client)[method](() => world.sleep(client, workMs), limit));
      await world.settle();

      const next = startOf(world, lock(where === 'local' ? client : await world.client()));

      expect(await world.run(next)).toBe(ms);
      expect(await world.run(running)).toMatchObject(exceeded);
      expect(world.now()).toBe(workMs);
    },
  );

  it('counts from the grant, and costs no request', async () => {
    const requests = [];
    for (const options of [{}, limit]) {
      await using world = await World.open();
      const client = await world.client();
      const first = lock(client).run(() => world.sleep(client, 2_000));
      await world.settle();
      const second = lock(client).run((hold) => world.sleep(client, 999).then(() => hold), options);
      const [, { signal }] = await world.run(Promise.all([first, second]));
      await world.advance(5_000);

      expect(signal.aborted).toBe(false);
      requests.push(world.calls(client).length);
    }
    expect(requests[1]).toBe(requests[0]);
  });

  it.each([0, -1, Number.NaN, '1000', null])('rejects %s before any request', async (maxHoldMs) => {
    await using world = await World.open();
    const client = await world.client();
    const options = { maxHoldMs: maxHoldMs as number };
    const before = world.calls(client);

    for (const method of ['acquire', 'tryAcquire'] as const)
      await expect(lock(client)[method](options)).rejects.toThrow(mentioning('maxHoldMs'));
    for (const method of ['run', 'tryRun'] as const)
      await expect(lock(client)[method](() => {}, options)).rejects.toThrow(mentioning('maxHoldMs'));

    expect(world.calls(client)).toEqual(before);
  });
});

describe('maxHoldMs and a blocked event loop', () => {
  // guarantees.md: hold-limit
  it('is checked synchronously', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [checked, released] = await Promise.all(
      ['a', 'b'].map((name) => client.mutex(name).acquire(limit)),
    );
    world.stall(client);
    await world.advance(1_000);
    expect(checked!.signal.aborted).toBe(false);

    expect(checked!.isHeld()).toBe(false);
    const releasing = outcome(released!.release());

    expect(checked!.signal.reason).toMatchObject(exceeded);
    world.resume(client);
    expect(await world.run(releasing)).toMatchObject(exceeded);
  });

  // guarantees.md: hold-limit-margin
  it.each([
    ['main', 6_000],
    ['thread', 40_000],
  ] as const)(
    'leaves the whole margin after the late abort, with keepAlive %s',
    async (keepAlive, stallMs) => {
      await using world = await World.open();
      const client = await world.client({ keepAlive });
      await client.mutex('m').acquire(limit);
      const next = startOf(world, (await world.client()).mutex('m'));
      world.stall(client);
      await world.advance(stallMs);

      world.resume(client);

      expect(await world.run(next)).toBe(stallMs + marginMs);
    },
  );
});

// guarantees.md: hold-limit
describe('maxHoldMs and other holds', () => {
  it.each([
    ['outer', limit, { maxHoldMs: 60_000 }],
    ['inner', {}, limit],
  ])(
    'the %s limit loses both reentrant holds, which keep the ticket until both end',
    async (_, first, second) => {
      await using world = await World.open();
      const client = await world.client();
      const mutex = client.mutex('m', { reentrant: true });
      const seen: unknown[] = [];
      const running = outcome(
        mutex.run(async (outer) => {
          const inner = await mutex.acquire(second);
          outer.signal.addEventListener('abort', () => seen.push(inner.isHeld()));
          await once(inner.signal, 'abort');
          seen.push(await outcome(inner.release()));
          await world.sleep(client, 500);
        }, first),
      );
      await world.settle();

      expect(await world.run(startOf(world, mutex))).toBe(1_500);
      expect(await running).toMatchObject(exceeded);
      expect(seen).toMatchObject([false, exceeded]);
    },
  );

  it.each([1_100, 10_000])('rejects a nested call after %d ms, until the hold is released', async (ms) => {
    await using world = await World.open();
    const client = await world.client();
    const mutex = client.mutex('m', { reentrant: true });
    const seen: unknown[] = [];

    const running = mutex.run(async (hold) => {
      await world.sleep(client, ms);
      seen.push(await outcome(mutex.run(() => 1)), await outcome(mutex.tryRun(() => 1)));
      await outcome(hold.release());
      seen.push(await mutex.run(() => 1));
    }, limit);

    await world.run(outcome(running));
    expect(seen).toMatchObject([exceeded, exceeded, 1]);
  });

  it('lets no commit through after the release of an inner hold', async () => {
    await using world = await World.open();
    const client = await world.client();
    const mutex = client.mutex('m', { reentrant: true });

    const running = mutex.run(async () => {
      const inner = await mutex.acquire(limit);
      world.delayRequest(client, { method: 'txn', ms: 2_000 });
      await Promise.all([outcome(inner.commit([put('data', '')])), once(inner.signal, 'abort')]);
      await outcome(inner.release());
      await world.sleep(client, 2_000);
    });

    expect(await world.run(outcome(running))).toMatchObject(exceeded);
    expect((await world.store.get('data')).kvs).toEqual([]);
  });

  it('is canceled by the release of an inner hold', async () => {
    await using world = await World.open();
    const client = await world.client();
    const mutex = client.mutex('m', { reentrant: true });

    const running = mutex.run(async (outer) => {
      await mutex.run(() => {}, limit);
      await world.sleep(client, 10_000);
      return outer.isHeld();
    });

    expect(await world.run(running)).toBe(true);
  });

  it.each([
    ['reader', (client: Conclave) => client.rwLock('l').read],
    ['permit', (client: Conclave) => client.semaphore('s', { limit: 2 })],
  ])('spares another %s of the same process', async (_, lock) => {
    await using world = await World.open();
    const client = await world.client();
    const holds = [await lock(client).acquire(limit), await lock(client).acquire()];

    await world.advance(10_000);

    expect(holds.map((hold) => hold.isHeld())).toEqual([false, true]);
    await holds[1]!.release();
  });

  it('survives an upgrade and a downgrade', async () => {
    await using world = await World.open();
    const lock = (await world.client()).rwLock('l');
    const reader = await lock.read.acquire(limit);
    await world.advance(400);
    const writer = (await reader.tryUpgrade())!;
    await world.advance(400);
    const last = await writer.downgrade();

    expect(await world.run(startOf(world, lock.write))).toBe(1_000 + marginMs);
    expect(last.signal.reason).toMatchObject(exceeded);
  });

  it.each(['upgrade', 'downgrade'])('rejects an unfinished %s, and keeps the margin', async (change) => {
    await using world = await World.open();
    const client = await world.client();
    const { read, write } = client.rwLock('l');
    let result: unknown;
    const work = async (start: () => Promise<unknown>) => {
      world.delayReply(client, { method: 'txn', ms: 1_200 });
      result = await outcome(start());
      await world.sleep(client, 500);
    };
    const running = outcome(
      change === 'upgrade'
        ? read.run((hold) => work(() => hold.tryUpgrade()), limit)
        : write.run((hold) => work(() => hold.downgrade()), limit),
    );
    await world.settle();

    expect(await world.run(startOf(world, (await world.client()).rwLock('l').write))).toBe(1_700);
    expect([result, await running]).toMatchObject([exceeded, exceeded]);
  });

  it('is not an option of elections', async () => {
    await using world = await World.open();
    const campaign = (await world.client()).election('e').campaign('a', limit as object);

    await expect(campaign).rejects.toThrow(mentioning('maxHoldMs'));
  });
});

// guarantees.md: lock-delay
describe.each([
  ['a mutex', (client: Conclave) => client.mutex('m', { lockDelayMs: 5_000 })],
  ['a multi-lock', (client: Conclave) => client.multiLock(['m', 'n'], { lockDelayMs: 5_000 })],
])('the lock delay of %s after maxHoldMs', (_, lock) => {
  it.each(['a local waiter', 'a remote waiter', 'a later local call'])('applies to %s', async (who) => {
    await using world = await World.open();
    const client = await world.client();
    // The hold is short enough for its ticket name to be reusable.
    const running = outcome(lock(client).run(({ signal }) => once(signal, 'abort'), { maxHoldMs: 100 }));
    await (who === 'a later local call' ? world.run(running) : world.settle());

    const next = startOf(world, lock(who === 'a remote waiter' ? await world.client() : client));

    expect(await world.run(next)).toBe(5_100);
    await world.advance(1_000); // the lease of the marker expires
  });
});

describe('within the margin of maxHoldMs', () => {
  // guarantees.md: close-keeps-holds
  it.each([0, 10_000])('close with a drain timeout of %d keeps the ticket', async (drainTimeoutMs) => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    const running = outcome(client.mutex('m').run(() => world.sleep(client, 3_000), limit));
    await world.advance(1_500);
    const next = startOf(world, other.mutex('m'));

    await world.run(client.close({ drainTimeoutMs }));

    expect(await world.run(next)).toBeGreaterThanOrEqual(3_000);
    expect(await running).toMatchObject(exceeded);
  });

  it.each(['a force-release', 'a session loss'])('%s leaves the next holder alone', async (fault) => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire(limit);
    await world.advance(1_500);

    await (fault === 'a session loss' ? world.expireSession(client) : client.forceRelease('mutex', 'm'));
    const next = await world.run(client.mutex('m').acquire());
    await world.advance(marginMs);

    await expect(hold.release()).rejects.toMatchObject(exceeded);
    expect(await ticketsOf(world, 'm')).toMatchObject([{ key: next.key }]);
  });

  it('an abort listener can release the hold', async () => {
    await using world = await World.open();
    const mutex = (await world.client()).mutex('m');
    const hold = await mutex.acquire(limit);
    hold.signal.addEventListener('abort', () => void outcome(hold.release()));

    expect(await world.run(startOf(world, mutex))).toBe(1_000);
  });
});
