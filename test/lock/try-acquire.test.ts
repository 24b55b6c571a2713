import { describe, expect, it } from 'vitest';
import { type Conclave, UnavailableError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome, ticketsOf } from './observe.js';

const sessionTtlMs = 60_000;
const times = <T>(length: number, make: () => T) => Array.from({ length }, make);

const locks = {
  mutex: (client: Conclave) => client.mutex('m'),
  'write lock': (client: Conclave) => client.rwLock('l').write,
  semaphore: (client: Conclave) => client.semaphore('s', { limit: 1 }),
  'multi-lock': (client: Conclave) => client.multiLock(['a', 'b']),
};

// guarantees.md: taken-needs-evidence
describe.each(Object.entries(locks))('tryAcquire of a %s', (_, lockOf) => {
  it.each(['tryAcquire', 'acquire', 'release'] as const)(
    'reports an outage in time while a local %s is pending',
    async (pending) => {
      await using world = await World.open();
      const client = await world.client({ sessionTtlMs });
      const lock = lockOf(client);
      const hold = await lock.acquire();
      if (pending !== 'release') await hold.release();
      world.partition(client);
      void outcome(pending === 'release' ? hold.release() : lock[pending]());

      const attempts = Promise.all(times(10, () => outcome(lock.tryAcquire())));
      const results = await world.run(attempts, { limitMs: client.store.timeoutMs + 1 });

      for (const result of results) expect(result).toBeInstanceOf(UnavailableError);
      world.heal(client);
      await world.advance(20_000);
    },
  );

  it('grants exactly one of many concurrent attempts', async () => {
    await using world = await World.open();
    const lock = lockOf(await world.client());

    const holds = await world.run(Promise.all(times(10, () => lock.tryAcquire())), { limitMs: 100 });

    expect(holds.filter(Boolean)).toHaveLength(1);
  });
});

describe('tryAcquire of a mutex', () => {
  async function heldElsewhere(world: World, options = {}) {
    const [client, other] = [await world.client({ sessionTtlMs }), await world.client()];
    const hold = await other.mutex('m', options).acquire();
    await client.mutex('warm-up').run(() => {});
    world.latency(client, { replyMs: 100 });
    return { client, other, hold, mutex: client.mutex('m', options) };
  }

  it('needs two round trips for any number of concurrent attempts', async () => {
    await using world = await World.open();
    const { mutex } = await heldElsewhere(world);

    const holds = await world.run(Promise.all(times(1_000, () => mutex.tryAcquire())));

    expect(holds.filter(Boolean)).toEqual([]);
    expect(world.now()).toBe(200);
  });

  it('does not rely on what etcd read before the call', async () => {
    await using world = await World.open();
    const { mutex, hold } = await heldElsewhere(world);
    const first = mutex.tryAcquire();
    await world.advance(50);
    await hold.release();

    expect(await world.run(mutex.tryAcquire())).toBeDefined();
    expect(await first).toBeUndefined();
  });

  it('does not wait for a local task that is waiting out a lock delay', async () => {
    await using world = await World.open();
    const { mutex, other } = await heldElsewhere(world, { lockDelayMs: 30_000 });
    await world.expireSession(other);
    const waiting = mutex.run(() => {});

    expect(await world.run(mutex.tryAcquire(), { limitMs: 500 })).toBeUndefined();
    await world.run(waiting);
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
