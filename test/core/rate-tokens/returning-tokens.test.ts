import { describe, expect, it } from 'vitest';
import type { Conclave, RateLimiter } from '../../../src/index.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { networkFaults, watched } from '../../lock/wait-queues.js';

const perMs = 100_000;
const limiter = (client: Conclave): RateLimiter => client.rateLimiter('api', { max: 100, perMs });

/** Uses 4 tokens of blocks that cover 7. */
async function useFour(world: World, client: Conclave): Promise<void> {
  for (let i = 0; i < 4; i++) await world.run(limiter(client).take());
}

async function reserved(world: World): Promise<number> {
  const { kvs } = await world.store.get(prefix('conclave/rate/'));
  const weights = kvs.map(
    ({ value }) => (JSON.parse(Buffer.from(value).toString()) as { weight: number }).weight,
  );
  return weights.reduce((sum, weight) => sum + weight, 0);
}

/** Advances to `time`, with an etcd election every 10 s. */
async function electUntil(world: World, time: number): Promise<void> {
  while (world.now() < time) {
    world.leaderChange();
    await world.advance(Math.min(10_000, time - world.now()));
  }
}

describe('the unused tokens of a block', () => {
  // guarantees.md: rate-tokens-return
  it('return after a fifth of the window, and the used ones after the window', async () => {
    await using world = await World.open();
    await useFour(world, await world.client());
    const other = limiter(await world.client());
    expect(await other.tryTake({ tokens: 94 })).toBe(false);

    await world.advance(perMs / 5);

    expect(await other.tryTake({ tokens: 97 })).toBe(false);
    expect(await other.tryTake({ tokens: 96 })).toBe(true);
    await world.advance(0.8 * perMs - 1);
    expect(await other.tryTake()).toBe(false);
    await world.advance(1);
    expect(await other.tryTake({ tokens: 4 })).toBe(true);
  });

  it('return when the process closes', async () => {
    await using world = await World.open();
    const client = await world.client();
    await useFour(world, client);
    await world.run(client.close());
    expect(await reserved(world)).toBe(4);
  });

  describe.each(['take', 'tryTake'] as const)('that %s is still reserving', (method) => {
    /** Returns a client whose call has run for `ms`. The call needs three round trips of 20 ms. */
    async function reserveFor(world: World, ms: number) {
      const client = await world.client();
      await client.mutex('opens the session').run(() => {});
      world.latency(client, { requestMs: 10, replyMs: 10 });
      const taking = limiter(client)[method]();
      taking.catch(() => {});
      await world.advance(ms);
      return { client, taking };
    }

    it.each([5, 15, 25, 35, 45, 55])('return when the process closes after %i ms', async (ms) => {
      await using world = await World.open();
      const { client, taking } = await reserveFor(world, ms);

      await world.run(client.close());

      await expect(taking).rejects.toMatchObject({ code: 'CLOSED' });
      expect(await reserved(world)).toBe(0);
    });

    it.each([false, true])('return on close if the last response is lost; silently: %s', async (isSilent) => {
      await using world = await World.open();
      const { client } = await reserveFor(world, 35);
      const fault = world.dropReply(client, { method: 'txn', isSilent });
      await world.advance(10);

      await world.run(client.close({ drainTimeoutMs: 1_000 }));

      expect(fault.hasFired).toBe(true);
      expect(await reserved(world)).toBe(0);
    });

    it('return when the process closes and its session is revoked late', async () => {
      await using world = await World.open();
      const { client } = await reserveFor(world, 35);
      const fault = world.delayRequest(client, { method: 'leaseRevoke', ms: 8, isSilent: true });

      await world.run(client.close());

      expect(fault.hasFired).toBe(true);
      expect(await reserved(world)).toBe(0);
    });

    it('return when the process closes and their removal is slow', async () => {
      await using world = await World.open();
      const { client } = await reserveFor(world, 55);
      const fault = world.delayRequest(client, { method: 'txn', ms: 100, isSilent: true });

      await world.run(client.close());

      expect(fault.hasFired).toBe(true);
      expect(await reserved(world)).toBe(0);
    });

    it('let `close` finish in an outage, after the drain timeout and one request timeout', async () => {
      await using world = await World.open();
      const { client } = await reserveFor(world, 45);
      world.partition(client);

      await world.run(client.close({ drainTimeoutMs: 1_000 }));

      expect(world.now()).toBe(45 + 1_000 + 5_000);
    });
  });

  it.each(['take', 'tryTake'] as const)('count toward a larger %s of the same process', async (method) => {
    await using world = await World.open();
    const client = await world.client();
    await useFour(world, client);
    expect(await limiter(client)[method]({ tokens: 96 })).not.toBe(false);
    expect(world.now()).toBe(0);
  });

  it.each(networkFaults)('stay returned after a request that keeps the block %s', async (_, inject) => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const fast = client.rateLimiter('api', { max: 100, perMs: 60_000 });
    await fast.take();
    const fault = inject(world, client, {
      method: 'txn',
      where: (request) => request.if.some(({ target }) => target === 'lease'),
    });
    await world.run(fast.take());
    await world.run(fast.take({ tokens: 2 })); // returns the spare token of the second block
    await world.advance(30_000);
    expect(fault.hasFired).toBe(true);
    expect(await reserved(world)).toBe(4);
  });
});

describe('the tokens of a process that is gone', () => {
  const outcomes = [
    ['closed', perMs],
    ['crashed', 1.44 * perMs],
  ] as const;

  async function exhaust(world: World, mode: string): Promise<void> {
    const client = await world.client();
    await limiter(client).take({ tokens: 100 });
    if (mode === 'closed') await world.run(client.close());
    else world.crash(client);
  }

  // guarantees.md: rate-tokens-return
  it.each(outcomes)('return to a waiter although elections restart leases: %s', async (mode, dueMs) => {
    await using world = await World.open();
    await exhaust(world, mode);
    const waiting = watched(world, limiter(await world.client()).take());
    await electUntil(world, dueMs - 1);
    expect(waiting.isResolved).toBe(false);
    await electUntil(world, dueMs + 1_000);
    expect(waiting.isResolved).toBe(true);
  });

  it.each(outcomes)('return to tryTake although elections restart leases: %s', async (mode, dueMs) => {
    await using world = await World.open();
    await exhaust(world, mode);
    const other = limiter(await world.client());
    expect(await other.tryTake()).toBe(false);
    await electUntil(world, dueMs - 1);
    expect(await other.tryTake()).toBe(false);
    await electUntil(world, dueMs + 1_000);
    expect(await other.tryTake({ tokens: 100 })).toBe(true);
  });

  it('return to a waiter that was queued before the process closed', async () => {
    await using world = await World.open();
    const client = await world.client();
    await limiter(client).take({ tokens: 100 });
    const waiting = watched(world, limiter(await world.client()).take());
    await world.advance(perMs / 2);
    await world.run(client.close());
    await electUntil(world, perMs - 1);
    expect(waiting.isResolved).toBe(false);
    await electUntil(world, perMs + 1_000);
    expect(waiting.isResolved).toBe(true);
  });

  it('return on time after a close, even if no process observes them', async () => {
    await using world = await World.open();
    await exhaust(world, 'closed');
    await world.advance(perMs - 1);
    expect(await reserved(world)).toBe(100);
    await world.advance(1_000);
    expect(await reserved(world)).toBe(0);
  });

  it('return on time if only its session was lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    await limiter(client).take();
    await world.advance(1_000);
    await limiter(client).take(); // shares the lease
    await world.expireSession(client);
    await world.advance(perMs - 1_000);
    expect(await reserved(world)).toBe(1);
  });

  it('return on time if the extra lease of its session was closed', async () => {
    await using world = await World.open();
    const client = await world.client({ keysPerLease: 1 });
    const hold = await client.mutex('fills the lease').acquire();
    await limiter(client).take();
    await world.advance(perMs - 1);
    expect((await world.store.get(prefix('conclave/session/'))).count).toBe(1);
    expect(await reserved(world)).toBe(1);
    await world.advance(1);
    expect(await reserved(world)).toBe(0);
    await hold.release();
  });

  it('are not confused with a newer ticket of the same name', async () => {
    await using world = await World.open();
    await exhaust(world, 'crashed');
    const other = await world.client();
    const [old] = (await world.store.get(prefix('conclave/rate/'))).kvs;
    await limiter(other).tryTake();
    await electUntil(world, 2 * perMs);
    const fault = world.repeatRequest(other, {
      method: 'txn',
      where: ({ then }) => then.some(({ kind }) => kind === 'remove'),
      ms: 1_000,
    });
    await world.run(limiter(other).tryTake());
    await world.store.put(old!.key, old!.value);
    await world.advance(2_000);
    expect(fault.hasFired).toBe(true);
    expect(await reserved(world)).toBe(101);
  });
});
