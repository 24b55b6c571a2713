import { describe, expect, it } from 'vitest';
import { type Conclave, type RateLimiter, UnavailableError } from '../../../src/index.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

const limiter = (client: Conclave, max = 1_000): RateLimiter =>
  client.rateLimiter('api', { max, perMs: 60_000 });

const sessionTtlMs = 60_000;

describe('tryTake', () => {
  it.each([
    ['one token', () => 1],
    ['varying numbers of tokens', (call: number) => 1 + (call % 3)],
  ])('reserves blocks for sequential calls with %s', async (_, tokensOf) => {
    await using world = await World.open();
    const client = await world.client();
    const before = world.revision;
    for (let call = 0; call < 300; call++)
      expect(await limiter(client).tryTake({ tokens: tokensOf(call) })).toBe(true);
    expect(world.revision - before).toBeLessThan(50);
  });

  it('reserves smaller blocks as tokens run out, so that processes use nearly all of them', async () => {
    await using world = await World.open();
    const clients = [await world.client(), await world.client(), await world.client()];
    let taken = 0;
    while (await limiter(clients[taken % 3]!).tryTake()) taken++;
    expect(taken).toBeGreaterThan(950);
    for (const client of clients) while (await limiter(client).tryTake()) taken++;
    expect(taken).toBe(1_000);
  });

  it('only reads while the limit is exhausted', async () => {
    await using world = await World.open();
    const client = await world.client();
    await limiter(client).take({ tokens: 1_000 });
    await limiter(client).tryTake();
    const [revision, calls] = [world.revision, world.calls(client).length];
    for (let call = 0; call < 5; call++) expect(await limiter(client).tryTake()).toBe(false);
    expect(world.revision).toBe(revision);
    expect(world.calls(client).slice(calls)).toMatchObject(Array(5).fill({ method: 'get' }));
  });

  it('writes nothing if it loses the race for the last token', async () => {
    await using world = await World.open();
    const clients = await Promise.all(Array.from({ length: 8 }, () => world.client()));
    await Promise.all(
      clients.map((client) =>
        client
          .mutex('opens the session')
          .tryAcquire()
          .then((hold) => hold?.release()),
      ),
    );
    const before = world.revision;
    const taken = await world.run(Promise.all(clients.map((client) => limiter(client, 1).tryTake())));
    expect(taken.filter(Boolean)).toHaveLength(1);
    expect(world.revision - before).toBe(2n); // the winner creates and keeps its ticket
  });

  it('keeps the limit, and serves a slow process, while others keep creating tickets', async () => {
    await using world = await World.open();
    const results: boolean[] = [];
    for (const max of [1_000, 4]) {
      const [slow, fast] = [await world.client(), await world.client()];
      const of = (client: Conclave): RateLimiter => client.rateLimiter(`${max}`, { max, perMs: 60_000 });
      await slow.mutex('opens the session').run(() => {});
      world.latency(slow, { requestMs: 100 });
      const trying = of(slow).tryTake();
      for (let i = 0; i < 60; i++) {
        // Each rate has its own estimate of demand, so every call creates a ticket.
        await fast.rateLimiter(`${max}`, { max, perMs: 60_001 + i }).tryTake();
        await world.advance(100);
      }
      results.push(await trying);
      world.latency(slow, {});
    }
    expect(results).toEqual([true, false]);
  });

  it.each(['ticket.take', 'ticket.taken'] as const)(
    'continues on a new session if the session is lost at %s',
    async (probe) => {
      await using world = await World.open();
      const client = await world.client();
      const revokeOnce = (): void => {
        fault.cancel();
        world.stalledLeaderRevokes(client);
      };
      const fault = world.onProbe(probe, revokeOnce, { client });
      expect(await world.run(limiter(client).tryTake())).toBe(true);
      expect(fault.hasFired).toBe(true);
      expect((await world.store.get(prefix('conclave/rate/'))).count).toBe(1);
    },
  );

  it.each(['take', 'tryTake'] as const)('and %s replace a lease that was revoked', async (method) => {
    await using world = await World.open();
    const client = await world.client();
    await limiter(client).take();
    const [kept] = (await world.store.get(prefix('conclave/rate/'))).kvs;
    await world.store.lease.revoke(kept!.lease);
    expect(await world.run<unknown>(limiter(client)[method]())).not.toBe(false);
    expect(world.now()).toBeLessThan(1_000);
  });

  it('rejects with UnavailableError during an outage, and take with a timeout of 0 times out', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    await limiter(client).take();
    world.partition(client);
    const calls = [limiter(client).tryTake(), limiter(client).take({ timeoutMs: 0 })];
    expect(await world.run(Promise.all(calls.map(outcome)))).toMatchObject([
      { code: 'UNAVAILABLE' },
      { code: 'WAIT_TIMEOUT' },
    ]);
    world.heal(client);
  });

  it('is not affected by a concurrent call that aborts, which takes no token', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.latency(client, { requestMs: 10 });
    const caller = new AbortController();
    const aborted = outcome(limiter(client, 1).take({ timeoutMs: 0, signal: caller.signal }));
    const trying = limiter(client, 1).tryTake();
    await world.advance(5);
    caller.abort('enough');
    expect(await world.run(Promise.all([aborted, trying]))).toEqual(['enough', true]);
    world.latency(client, {});
  });
});

it('tryTake reports an outage while a local take is pending', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  const limiter = client.rateLimiter('r', { max: 10, perMs: 1_000 });
  world.partition(client);
  const taking = limiter.take();
  await world.advance(100);

  expect(await world.run(outcome(limiter.tryTake()))).toBeInstanceOf(UnavailableError);
  world.heal(client);
  await world.run(taking);
  await world.advance(60_000);
});

it('tryTake needs no request while a local take is waiting in etcd', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  const limiter = client.rateLimiter('r', { max: 1, perMs: 1_000 });
  await limiter.take();
  const taking = limiter.take();
  await world.advance(100);
  const sent = world.calls(client).length;

  expect(await limiter.tryTake()).toBe(false);

  expect(world.calls(client)).toHaveLength(sent);
  await world.run(taking);
  await world.advance(60_000);
});
