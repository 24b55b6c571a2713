import { describe, expect, it } from 'vitest';
import { ClosedError, type Conclave, type Hold } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome, ticketsOf } from '../../lock/observe.js';
import { leasedKeyOf } from '../../queue/stored.js';

type Work = () => Promise<void>;

async function withJob(client: Conclave, options = {}) {
  const queue = client.queue('q', options);
  await queue.enqueue('job');
  return queue;
}

const callbacks: Record<string, (client: Conclave, work: Work) => Promise<unknown>> = {
  run: (client, work) => client.mutex('outer').run(work),
  lead: (client, work) => client.election('outer').lead(work),
  work: async (client, work) => (await withJob(client)).work(work, { drain: true }),
  workBatches: async (client, work) => (await withJob(client)).workBatches(work),
  'a barrier': (client, work) => client.doubleBarrier('outer', { parties: 1 }).run(work),
  'a shard': (client, work) => client.group('g').shards(1).run(work),
  'a child client': async (client, work) => (await client.withSession()).mutex('outer').run(work),
};

const holds: Record<string, (client: Conclave) => Promise<Pick<Hold, 'key' | 'signal'>>> = {
  mutex: (client) => client.mutex('m').acquire(),
  permit: (client) => client.semaphore('s', { limit: 1 }).acquire(),
  'multi-lock': (client) => client.multiLock(['a', 'b']).acquire(),
  'downgraded lock': async (client) => (await client.rwLock('l').write.acquire()).downgrade(),
  leadership: (client) => client.election('e').campaign('me'),
  'barrier entry': (client) => client.doubleBarrier('b', { parties: 1 }).enter(),
  'lock of a child client': async (client) => (await client.withSession()).mutex('m').acquire(),
  delivery: async (client) => {
    await client.queue('inner').enqueue('job');
    return client.queue('inner').receive();
  },
};

async function exists(world: World, key = '') {
  return (await world.store.get(key)).kvs.length > 0;
}

async function open() {
  const world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  return world;
}

// guarantees.md: close-keeps-holds
describe.each(Object.entries(holds))('a %s acquired', (_, acquire) => {
  describe.each(Object.entries(callbacks))('in the callback of %s', (_, run) => {
    async function start(world: World, rest: (client: Conclave) => Promise<void>) {
      const client = await world.client();
      let hold: Pick<Hold, 'key' | 'signal'> | undefined;
      void outcome(
        run(client, async () => {
          hold = await acquire(client);
          await rest(client);
        }),
      );
      await world.advance(2_000);
      return { client, hold };
    }

    it('is signaled by close, and released when the callback has returned', async () => {
      await using world = await open();
      const { client, hold } = await start(world, (client) => world.sleep(client, 5_000));

      const closing = client.close();
      await world.advance(2_900);

      expect(hold?.signal.reason).toBeInstanceOf(ClosedError);
      expect(await exists(world, hold?.key)).toBe(true);
      await world.run(closing, { limitMs: 2_100 });
      expect((await world.store.lease.list()).leases).toEqual([]);
    });

    it('stays until the lease expires if the wait runs out', async () => {
      await using world = await open();
      const { client, hold } = await start(world, (client) => world.sleep(client, 20_000));

      await world.run(client.close({ drainTimeoutMs: 1_000 }), { limitMs: 1_100 });
      await world.advance(5_000);

      expect(await exists(world, hold?.key)).toBe(true);
      await world.advance(15_000);
      expect(await exists(world, leasedKeyOf(hold!.key))).toBe(false);
    });

    it.each(['close', 'shutdown'] as const)('neither delays nor is released by its own %s', async (stop) => {
      await using world = await open();
      let hasStopped = false;
      const { client, hold } = await start(world, async (client) => {
        await client[stop]();
        hasStopped = true;
        await world.sleep(client, 3_000);
      });

      expect([hasStopped, await exists(world, hold?.key)]).toEqual([true, true]);
      await world.run(client.close(), { limitMs: 3_000 });
      expect((await world.store.lease.list()).leases).toEqual([]);
    });
  });

  it('outside any callback stays only while close waits for callbacks', async () => {
    await using world = await open();
    const client = await world.client();
    const hold = await world.run(acquire(client));
    void outcome(client.mutex('outer').run(() => world.sleep(client, 20_000)));
    await world.advance(100);
    world.latency(client, { requestMs: 20, replyMs: 20 });

    const closing = client.close({ drainTimeoutMs: 1_000 });
    await world.advance(900);
    expect(await exists(world, hold.key)).toBe(true);
    await world.run(closing, { limitMs: 500 });

    expect(await exists(world, hold.key)).toBe(false);
    await world.advance(20_000);
  });
});

describe('close', () => {
  it('keeps the lock of a timed-out handler that calls it', async () => {
    await using world = await open();
    const client = await world.client();
    const queue = await withJob(client, { timeoutMs: 100, attempts: 1 });
    let isHeld: boolean | undefined;
    const handler = async () => {
      const hold = await client.mutex('m').acquire();
      await world.sleep(client, 500);
      await client.close();
      isHeld = hold.isHeld();
    };
    void queue.work(handler, { drainTimeoutMs: 100, onError: () => {} });

    await world.advance(600);

    expect(isHeld).toBe(true);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('keeps all holds for a callback that closed only a child', async () => {
    await using world = await open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const child = await client.withSession();
    const running = child.mutex('outer').run(async () => {
      await child.close();
      await world.sleep(client, 1_000);
      return hold.isHeld();
    });
    await world.advance(100);

    await world.run(client.close());

    expect(await running).toBe(true);
  });

  it('lets a member leave while it waits for callbacks', async () => {
    await using world = await open();
    const [client, other] = [await world.client(), await world.client()];
    const member = await client.group('g').join('value');
    void client.mutex('m').run(() => world.sleep(client, 3_000));
    await world.advance(0);
    const closing = client.close();
    await world.advance(100);

    await world.run(member.leave(), { limitMs: 100 });

    expect((await other.group('g').members()).members).toEqual([]);
    await world.run(closing);
  });

  it('keeps the maxRunning permit of a handler that is still running', async () => {
    await using world = await open();
    const [client, other] = [await world.client(), await world.client()];
    const queue = await withJob(client, { maxRunning: 1 });
    void queue.work(() => world.sleep(client, 8_000));
    await world.advance(100);
    const next = (await withJob(other, { maxRunning: 1 })).receive();

    void client.close({ drainTimeoutMs: 1_000 });
    await (await world.run(next)).ack();

    expect(world.now()).toBeGreaterThan(8_000);
  });

  it('keeps a membership while it waits for callbacks', async () => {
    await using world = await open();
    const [client, other] = [await world.client(), await world.client()];
    const member = await client.group('g').join('value', { id: 'one' });
    void client.mutex('m').run(() => world.sleep(client, 3_000));
    await world.advance(0);

    void client.close();
    await world.advance(0);
    expect(member.signal.reason).toBeInstanceOf(ClosedError);
    await world.run(other.group('g').join('value', { id: 'one' }));

    expect(world.now()).toBe(3_000);
  });

  it.each(['work', 'workBatches'] as const)(
    'keeps the lock of a handler that %s has given up on',
    async (method) => {
      await using world = await open();
      const client = await world.client();
      const queue = await withJob(client, { timeoutMs: 100, attempts: 1 });
      const handler = async () => {
        await world.sleep(client, 500);
        await client.mutex('m').acquire();
        await world.sleep(client, 3_000);
      };
      void queue[method](handler, { drainTimeoutMs: 100, onError: () => {} });
      await world.advance(1_000);

      const closing = client.close();
      await world.advance(2_000);

      expect(await ticketsOf(world, 'm')).toHaveLength(1);
      await world.run(closing, { limitMs: 600 });
      expect(await ticketsOf(world, 'm')).toEqual([]);
    },
  );

  it('waits until a callback of another client has released its hold', async () => {
    await using world = await open();
    const [client, locks] = [await world.client(), await world.client()];
    const running = client.mutex('outer').run(async () => {
      const writer = await locks.rwLock('l').write.acquire();
      await world.sleep(client, 1_000);
      const reader = await writer.downgrade();
      await world.sleep(client, 1_000);
      await reader.release();
      await world.sleep(client, 5_000);
    });
    await world.advance(0);

    await world.run(locks.close());

    expect(world.now()).toBe(2_000);
    await world.run(running);
  });

  it.each(['open', 'closing'])(
    'of a child completes immediately inside a callback of its %s parent',
    async (state) => {
      await using world = await open();
      const client = await world.client();
      const running = client.mutex('outer').run(async () => {
        const child = await client.withSession();
        await child.mutex('m').acquire();
        await world.sleep(client, 1_000);
        await child.close();
        return [world.now(), await ticketsOf(world, 'm')];
      });
      await world.advance(0);
      if (state === 'closing') void client.close();

      expect(await world.run(running)).toEqual([1_000, []]);
    },
  );
});
