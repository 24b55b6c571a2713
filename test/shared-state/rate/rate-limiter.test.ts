import { describe, expect, it } from 'vitest';
import { keepRecent } from '../../../src/core/context/per-client.js';
import { Primitives } from '../../../src/client/primitives.js';
import { tokenSources } from '../../../src/shared-state/rate/rate-limiter.js';
import { type Conclave, ClosedError, type Rate, WaitTimeoutError } from '../../../src/index.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';

const rate: Rate = { max: 10, perMs: 1_000 };

/** Records when tokens were taken, in simulated time. */
class Uses {
  readonly #world: World;
  readonly at: number[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /** Takes tokens continuously for `forMs`. */
  async take(client: Conclave, { tasks = 4, forMs = 10_000, limit = rate } = {}): Promise<void> {
    const limiter = client.rateLimiter('api', limit);
    const until = this.#world.now() + forMs;
    const task = async (): Promise<void> => {
      while (this.#world.now() < until) {
        const waiting = limiter.take({ timeoutMs: until - this.#world.now() });
        if (await waiting.then(() => true, isTimeout)) this.at.push(this.#world.now());
      }
    };
    await Promise.all(Array.from({ length: tasks }, task));
  }

  /** Returns the largest number of tokens taken in any sliding window of one period. */
  peak({ perMs }: Rate = rate): number {
    const sorted = [...this.at].sort((a, b) => a - b);
    return Math.max(...sorted.map((from) => sorted.filter((at) => at >= from && at < from + perMs).length));
  }
}

function isTimeout(error: unknown): false {
  if (error instanceof WaitTimeoutError) return false;
  throw error;
}

describe('a rate limiter', () => {
  // guarantees.md: rate-limit
  it('grants close to its rate across all processes, and never more in any window', async () => {
    await using world = await World.open();
    const clients = await Promise.all(Array.from({ length: 5 }, () => world.client()));
    const uses = new Uses(world);
    await world.run(Promise.all(clients.map((client) => uses.take(client))));
    expect(uses.peak()).toBe(10);
    expect(uses.at.length).toBeGreaterThan(90);
  });

  it('writes to etcd a few times per period, not once per token', async () => {
    await using world = await World.open();
    const limit = { max: 1_000, perMs: 1_000 };
    const client = await world.client();
    const uses = new Uses(world);
    await world.run(uses.take(client, { tasks: 50, forMs: 5_000, limit }));
    expect(uses.at.length).toBeGreaterThan(4_500);
    const writes = world.calls(client).filter(({ method }) => method === 'txn' || method === 'leaseGrant');
    expect(writes.length).toBeLessThan(120);
  });

  it.each(['closed', 'crashed'])('does not grant extra tokens after a process has %s', async (mode) => {
    await using world = await World.open();
    const uses = new Uses(world);
    for (let start = 0; start < 5; start++) {
      const client = await world.client();
      await world.run(uses.take(client, { forMs: 300 }));
      if (mode === 'closed') await world.run(client.close());
      else world.crash(client);
    }
    expect(uses.peak()).toBe(10);
    await world.advance(5_000); // only keys attached to their leases remain
    const client = await world.client();
    await world.run(uses.take(client, { forMs: 300 }));
    expect(uses.at.length).toBeGreaterThan(17);
  });

  it('is independent of the wall clocks of the processes', async () => {
    await using world = await World.open();
    const clients = await Promise.all(Array.from({ length: 3 }, () => world.client()));
    const uses = new Uses(world);
    const taking = Promise.all(clients.map((client) => uses.take(client)));
    for (const [i, client] of clients.entries()) {
      await world.advance(700);
      world.jumpWall(client, (i - 1) * 300_000);
    }
    await world.run(taking);
    expect(uses.peak()).toBe(10);
    expect(uses.at.length).toBeGreaterThan(80);
  });

  it('makes the tokens that one process did not need available to others', async () => {
    await using world = await World.open();
    const [busy, idle] = [await world.client(), await world.client()];
    await busy.rateLimiter('api', { max: 4, perMs: 60_000 }).take({ tokens: 3 });
    const limiter = idle.rateLimiter('api', { max: 4, perMs: 60_000 });
    expect(await limiter.tryTake()).toBe(true);
    expect(await limiter.tryTake()).toBe(false);
    await expect(limiter.take({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    const at = world.now();
    await world.run(limiter.take({ tokens: 4 }), { limitMs: 100_000 });
    expect(world.now() - at).toBeGreaterThanOrEqual(60_000);
    expect(world.now() - at).toBeLessThan(61_000);
  });

  it('serves the next caller when one aborts', async () => {
    await using world = await World.open();
    const client = await world.client();
    const limiter = client.rateLimiter('api', { max: 1, perMs: 1_000 });
    await limiter.take();
    const giveUp = new AbortController();
    const [first, second] = [limiter.take({ signal: giveUp.signal }), limiter.take()];
    await world.advance(500);
    giveUp.abort(new Error('enough'));
    await expect(first).rejects.toThrow('enough');
    await world.run(second);
    expect(world.now()).toBeLessThan(1_100);
  });

  it('grants concurrent tryTake calls while tokens remain', async () => {
    await using world = await World.open();
    const limiter = (await world.client()).rateLimiter('api', rate);
    const tries = Array.from({ length: 12 }, () => limiter.tryTake());
    const taken = await world.run(Promise.all(tries));
    expect(taken.filter(Boolean)).toHaveLength(10);
  });

  it('shares tickets among concurrent calls on separate objects', async () => {
    await using world = await World.open();
    const client = await world.client();
    for (const method of ['take', 'tryTake'] as const) {
      const calls = Array.from({ length: 20 }, () =>
        client.rateLimiter(method, { max: 100, perMs: 1_000 })[method](),
      );
      expect(await world.run(Promise.all<unknown>(calls))).not.toContain(false);
      expect((await world.store.get(prefix(`conclave/rate/${method}/`))).count).toBeLessThanOrEqual(2);
    }
  });

  it('refuses many concurrent tryTake calls with few requests', async () => {
    await using world = await World.open();
    const client = await world.client();
    const limiter = client.rateLimiter('api', rate);
    await limiter.take({ tokens: 7 });
    const before = world.calls(client).length;
    const tries = [4, ...Array.from({ length: 99 }, () => 1)].map((tokens) => limiter.tryTake({ tokens }));
    const taken = await world.run(Promise.all(tries));
    expect(taken.flatMap((isTaken, i) => (isTaken ? i : []))).toEqual([1, 2, 3]);
    expect(world.calls(client).length - before).toBeLessThan(20);
  });

  it('enforces the rate of each object if the rates of one name differ', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.rateLimiter('api', rate).take();
    expect(await client.rateLimiter('api', { ...rate, max: 1 }).tryTake()).toBe(false);
  });

  it('reserves no spare tokens for occasional calls', async () => {
    await using world = await World.open();
    const client = await world.client();
    const limit = { max: 10, perMs: 10_000 };
    await client.rateLimiter('api', limit).take();
    await world.advance(3_000);
    await client.rateLimiter('api', limit).take();
    expect(await (await world.client()).rateLimiter('api', limit).tryTake({ tokens: 8 })).toBe(true);
  });

  it.each([10, 1_000])('grants the last of %i tokens without waiting for a full block', async (max) => {
    await using world = await World.open();
    const limiter = (await world.client()).rateLimiter('api', { max, perMs: 10_000 });
    for (let i = 0; i < max; i++) await world.run(limiter.take());
    expect(world.now()).toBe(0);
  });

  it.each([1, 3])('grants all tokens of each long window to %i waiting processes', async (processes) => {
    await using world = await World.open({ trace: false });
    const hourly = { max: 100, perMs: 3_600_000 };
    const clients = await Promise.all(
      Array.from({ length: processes }, () => world.client({ sessionTtlMs: 600_000 })),
    );
    let taken = 0;
    const keepTaking = async (client: Conclave): Promise<never> => {
      for (; ; taken++) await client.rateLimiter('api', hourly).take();
    };
    for (const client of clients) keepTaking(client).catch(() => {});

    await world.advance(1);
    expect(taken).toBe(100);
    await world.advance(1.1 * hourly.perMs);
    expect(taken).toBe(200);
    await world.advance(hourly.perMs);
    expect(taken).toBe(300);
  });

  // guarantees.md: rate-limit
  it.each([10_000, 60_000, 600_000])(
    'grants all tokens of a window of %i ms after a deploy',
    async (perMs) => {
      await using world = await World.open({ trace: false });
      const limit = { max: 100, perMs };
      const uses = new Uses(world);
      const startProcess = async (): Promise<Conclave> => {
        const client = await world.client();
        world.latency(client, { requestMs: 1, replyMs: 1 });
        const limiter = client.rateLimiter('api', limit);
        for (let i = 0; i < 100; i++) limiter.take().then(() => uses.at.push(world.now()), String);
        return client;
      };
      const older = await startProcess();
      await world.advance(perMs / 2);
      await world.run(older.shutdown());
      await startProcess();

      await world.advance(perMs / 2 + 1_000);

      expect(uses.at).toHaveLength(200);
      expect(uses.peak(limit)).toBe(100);
    },
  );

  it('grants a few returned tokens to a larger block after a fifth of the window', async () => {
    await using world = await World.open({ trace: false });
    const limit = { max: 100, perMs: 60_000 };
    const other = (await world.client()).rateLimiter('api', limit);
    await other.take({ tokens: 5 });
    await world.advance(50_000);
    await other.take({ tokens: 95 });
    const limiter = (await world.client()).rateLimiter('api', limit);
    const takenAt: number[] = [];
    for (let i = 0; i < 20; i++) limiter.take().then(() => takenAt.push(world.now()), String);

    await world.advance(59_000);

    // The first call had its own block.
    expect(takenAt).toEqual([60_000, 72_000, 72_000, 72_000, 72_000]);
  });

  it('is forgotten when idle', async () => {
    await using world = await World.open();
    const client = await world.client();
    const signal = AbortSignal.abort();
    await Promise.allSettled(
      Array.from({ length: 300 }, (_, i) => client.rateLimiter(`${i}`, rate).take({ signal })),
    );
    expect(tokenSources(Primitives.contextOf(client)).size).toBe(keepRecent.maxIdle);
  });

  it('serves a waiter whose ticket was deleted', async () => {
    await using world = await World.open();
    const limiter = (await world.client()).rateLimiter('api', { max: 1, perMs: 1_000 });
    await limiter.take();
    const waiting = limiter.take();
    await world.settle();
    await world.store.remove(prefix('conclave/rate/'));
    await expect(world.run(waiting)).resolves.toBeUndefined();
  });

  it('does not block callers behind a large request that timed out', async () => {
    await using world = await World.open();
    const limiter = (await world.client()).rateLimiter('api', { max: 10, perMs: 60_000 });
    await limiter.take();
    const all = limiter.take({ tokens: 10, timeoutMs: 100 });
    all.catch(() => {});
    const one = limiter.take();
    await world.run(one);
    await expect(all).rejects.toThrow(WaitTimeoutError);
    expect(world.now()).toBeLessThan(1_000);
  });

  it('grants no tokens after close, even if it has some in reserve', async () => {
    await using world = await World.open();
    const client = await world.client();
    const limiter = client.rateLimiter('api', rate);
    for (let i = 0; i < 2; i++) await limiter.take(); // the second call leaves a token in reserve
    await world.run(client.close());
    await expect(limiter.take()).rejects.toThrow(ClosedError);
    await expect(limiter.tryTake()).rejects.toThrow(ClosedError);
  });

  it('rejects waiters when the Conclave closes', async () => {
    await using world = await World.open();
    const client = await world.client();
    const limiter = client.rateLimiter('api', { max: 1, perMs: 1_000 });
    await limiter.take();
    const waiting = limiter.take();
    waiting.catch(() => {});
    await world.run(client.close());
    await expect(waiting).rejects.toThrow(ClosedError);
  });

  it.each([
    [{ max: 0, perMs: 1_000 }, RangeError, /max/],
    [{ max: 1.5, perMs: 1_000 }, RangeError, /max/],
    [{ max: 1, perMs: 0 }, RangeError, /perMs/],
    [{ max: 1, perMs: Infinity }, RangeError, /perMs/],
    [{ max: 1 }, TypeError, /perMs/],
    [{ max: 1, perMs: 1, per: 1 }, TypeError, /"per"/],
  ])('rejects %j', async (wrong, type, message) => {
    await using world = await World.open();
    const client = await world.client();
    expect(() => client.rateLimiter('api', wrong as Rate)).toThrow(type);
    expect(() => client.rateLimiter('api', wrong as Rate)).toThrow(message);
  });

  it('rejects a request for more tokens than the maximum', async () => {
    await using world = await World.open();
    const client = await world.client();
    const limiter = client.rateLimiter('api', rate);
    const taking = limiter.take({ tokens: 11 });
    await expect(taking).rejects.toThrow(RangeError);
    await expect(taking).rejects.toThrow(/\b11\b.*\b10\b|\b10\b.*\b11\b/);
    expect(world.calls(client)).toEqual([]);
  });
});
