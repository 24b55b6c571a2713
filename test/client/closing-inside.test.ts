import { describe, expect, it } from 'vitest';
import { ClosedError, type Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome, ticketsOf } from '../lock/observe.js';

/** Longer than a few round trips, and much shorter than the drain timeout or a TTL. */
const soonMs = 500;

/** Each function runs `work` under a hold, and settles once the hold is released. */
const callbacks: Readonly<Record<string, (client: Conclave, work: () => Promise<void>) => Promise<unknown>>> =
  {
    'the callback of a lock': (client, work) => client.mutex('m').run(work),
    'a leader': (client, work) => client.election('e').lead(work),
    'the handler of a queue': async (client, work) => {
      const queue = client.queue('q');
      await queue.enqueue('job');
      await queue.work(work, { concurrency: 2 });
    },
    'a party inside a barrier': (client, work) => client.doubleBarrier('b', { parties: 1 }).run(work),
    'the owner of a shard': (client, work) => client.group('g').shards(1).run(work),
    'a nested callback': (client, work) => client.mutex('m').run(() => client.rwLock('l').write.run(work)),
    'a callback under withSession': async (client, work) => (await client.withSession()).mutex('m').run(work),
  };

describe.each(Object.entries(callbacks))('%s', (_, runs) => {
  it('can await close without waiting for itself', async () => {
    await using world = await World.open();
    const client = await world.client();
    const startedAt = world.now();

    await world.run(outcome(runs(client, () => client.close())));
    await world.run(client.close());

    expect(world.now() - startedAt).toBeLessThan(soonMs);
    expect((await world.store.lease.list()).leases).toEqual([]);
  });
});

describe('close inside a callback', () => {
  it('keeps the lock until the callback finishes, then passes it on immediately', async () => {
    await using world = await World.open();
    const client = await world.client();
    const seen: unknown[] = [];
    const running = client.mutex('m').run(async (hold) => {
      await client.close();
      seen.push(hold.isHeld(), hold.signal.reason, (await ticketsOf(world, 'm')).length);
      await world.sleep(client, 3_000);
      seen.push(hold.isHeld());
      return 'done';
    });
    await world.settle();
    const next = (await world.client()).mutex('m').acquire();

    expect(await world.run(running)).toBe('done');
    const endedAt = world.now();
    await using hold = await world.run(next);

    expect(seen).toEqual([true, expect.any(ClosedError), 1, true]);
    expect(hold.isHeld()).toBe(true);
    expect(world.now() - endedAt).toBeLessThan(soonMs);
  });

  it('waits for other callbacks and for holds without a callback', async () => {
    await using world = await World.open();
    const client = await world.client();
    let isOtherDone = false;
    const other = client.mutex('other').run(async ({ signal }) => {
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      await world.sleep(client, 1_000);
      isOtherDone = true;
    });
    await client.mutex('without').acquire();
    const seen: unknown[] = [];

    const running = client.mutex('m').run(async () => {
      await client.close();
      seen.push(isOtherDone, await ticketsOf(world, 'other'), await ticketsOf(world, 'without'));
    });
    await world.run(Promise.all([running, other]));

    expect(seen).toEqual([true, [], []]);
  });

  it('releases holds without a callback before it resolves', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.mutex('without').acquire();
    world.delayReply(client, { method: 'txn', nth: 2, ms: 300 });
    const startedAt = world.now();
    let waitedMs = 0;

    await world.run(
      client.mutex('m').run(async () => {
        await client.close();
        waitedMs = world.now() - startedAt;
      }),
    );

    expect(waitedMs).toBeGreaterThanOrEqual(300);
  });

  it('does not wait for other callbacks that also await close', async () => {
    await using world = await World.open();
    const client = await world.client();
    const startedAt = world.now();
    const both = ['a', 'b'].map((name) =>
      client.mutex(name).run(async () => {
        await world.sleep(client, 100);
        await client.close();
      }),
    );

    await world.run(Promise.all(both));

    expect(world.now() - startedAt).toBeLessThan(soonMs);
  });

  it('makes an outside close wait until the callback finishes and its lock is released', async () => {
    await using world = await World.open();
    const client = await world.client();
    let isDone = false;
    const running = client.mutex('m').run(async () => {
      await client.close();
      await world.sleep(client, 1_000);
      isDone = true;
    });
    await world.settle();

    await world.run(client.close());

    expect(isDone).toBe(true);
    expect(await ticketsOf(world, 'm')).toEqual([]);
    await running;
  });

  it('waits for the full shutdown if it is called by code that outlived the callback', async () => {
    await using world = await World.open();
    const client = await world.client();
    let later = (): void => {};
    let closing: Promise<void> | undefined;
    await client.mutex('m').run(() => {
      void new Promise<void>((resolve) => (later = resolve)).then(() => (closing = client.close()));
    });
    let isDone = false;
    const other = client.mutex('other').run(async () => {
      await world.sleep(client, 1_000);
      isDone = true;
    });
    await world.settle();

    later();
    await world.settle();
    await world.run(closing ?? Promise.reject(new Error('not closing')));

    expect(isDone).toBe(true);
    expect((await world.store.lease.list()).leases).toEqual([]);
    await other;
  });

  it('waits for the full shutdown if it closes a different Conclave', async () => {
    await using world = await World.open();
    const client = await world.client();
    const other = await world.client();
    await other.mutex('o').acquire();
    world.latency(other, { requestMs: 100 });

    const leases = client.mutex('m').run(async () => {
      await other.close();
      return (await world.store.lease.list()).leases;
    });

    expect(await world.run(leases)).toHaveLength(1);
  });

  it('abandons a hung callback after drainTimeoutMs', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 5_000 });
    let isClosed = false;
    void outcome(
      client.mutex('m').run(async () => {
        await client.close({ drainTimeoutMs: 1_000 });
        isClosed = true;
        await new Promise(() => {});
      }),
    );
    await world.settle();
    expect(isClosed).toBe(true);
    const startedAt = world.now();

    await world.run(client.close());

    expect(world.now() - startedAt).toBeGreaterThan(900);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
    await world.advance(10_000);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('preserves the error of the callback and releases the lock', async () => {
    await using world = await World.open();
    const client = await world.client();
    const running = client.mutex('m').run(async () => {
      await using closing = client;
      throw new Error(`${closing.namespace} fails`);
    });

    expect(await world.run(outcome(running))).toMatchObject({ message: 'conclave fails' });
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });
});
