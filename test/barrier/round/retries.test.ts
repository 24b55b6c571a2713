import { describe, expect, it } from 'vitest';
import { Conclave, type WaitOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { networkFaults, opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { arrivals, isEntry, isEviction, isFence, isWithdrawal, keysBelow } from '../parties.js';

const ttlMs = 60_000;

/** Makes the client miss its deadline, and restarts its lease in etcd with a whole TTL. */
async function loseSession(world: World, client: Conclave): Promise<void> {
  world.partition(client, { refuses: true });
  await world.advance(0.8 * ttlMs + 100);
  world.leaderChange();
  world.heal(client);
}

describe.each(arrivals)('a retry at a %s barrier', (kind, arriveAt) => {
  const start = `conclave/${kind}-barrier/b/`;
  const arrive = (client: Conclave, options?: WaitOptions, parties = 2): Promise<unknown> =>
    outcome(arriveAt(client, parties, options));

  async function expectToWaitForAnother(world: World, client: Conclave): Promise<void> {
    const retry = watched(world, arrive(client));
    await world.advance(25_000);
    expect(retry.isResolved).toBe(false);
    expect(await keysBelow(world, `${start}in/`)).toHaveLength(1);
    await world.run(arrive(await world.client()));
    expect(await world.run(retry.promise)).toMatchObject({ index: 0 });
  }

  function dropWithdrawals(world: World, client: Conclave): void {
    for (const nth of [1, 2, 3])
      world.dropRequest(client, { method: 'txn', where: isWithdrawal, nth, isSilent: true });
  }

  async function rejectBySessionLoss(world: World, client: Conclave, party = client, parties = 2) {
    const first = arrive(party, {}, parties);
    await world.settle();
    await loseSession(world, client);
    expect(await world.run(first)).toMatchObject({ code: 'SESSION_LOST' });
  }

  const rejections: Readonly<Record<string, (world: World, client: Conclave) => Promise<void>>> = {
    'a timeout': async (world, client) => {
      dropWithdrawals(world, client);
      expect(await world.run(arrive(client, { timeoutMs: 10 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
    },
    'an abort that is not awaited': async (world, client) => {
      const stop = new AbortController();
      void arrive(client, { signal: stop.signal });
      await world.settle();
      dropWithdrawals(world, client);
      stop.abort();
    },
    'a lost session': rejectBySessionLoss,
    'the lost session of a child': async (world, client) =>
      rejectBySessionLoss(world, client, await client.withSession()),
    'the lost session of a child for the namespace': (world, client) =>
      rejectBySessionLoss(world, client, client.inNamespace('conclave')),
    'closing a child during an outage': async (world, client) => {
      const child = await client.withSession();
      const first = arrive(child);
      await world.settle();
      world.partition(client, { refuses: true });
      await world.run(child.close());
      world.heal(client);
      expect(await first).toMatchObject({ code: 'CLOSED' });
    },
    'a lost session whose arrival is still in transit': async (world, client) => {
      world.delayRequest(client, { method: 'txn', where: isEntry, ms: 0.9 * ttlMs, isSilent: true });
      await rejectBySessionLoss(world, client);
    },
    'a denied withdrawal': async (world, client) => {
      const first = arrive(client, { timeoutMs: 10 });
      await world.settle();
      world.deny(client, start);
      await world.run(first);
      expect(await world.run(arrive(client))).toMatchObject({ code: 'AUTH' });
      await world.advance(5_000);
      world.allow(client);
    },
    'a lost response and a denied read': async (world, client) => {
      world.dropReply(client, { method: 'txn', where: isEntry, isSilent: true });
      const first = arrive(client);
      await world.settle();
      world.deny(client, start);
      expect(await world.run(first)).toMatchObject({ code: 'AUTH' });
      await world.advance(5_000);
      world.allow(client);
    },
    'a retry over quota': async (world, client) => {
      const child = await client.withSession({ ttlMs: 10 * ttlMs });
      await rejectBySessionLoss(world, client);
      world.engine.noSpace = true;
      expect(await world.run(arrive(child))).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
      world.engine.noSpace = false;
    },
  };

  // guarantees.md: barrier-retry
  it.each(Object.entries(rejections))('counts once after %s', async (_, reject) => {
    await using world = await World.open({ trace: false });
    const client = await opened(world, ttlMs);
    await reject(world, client);
    await expectToWaitForAnother(world, client);
    await world.advance(2 * ttlMs);
  });

  it('fences the lease extension that requested the ticket', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client({ sessionTtlMs: ttlMs, keysPerLease: 1 });
    await client.mutex('fills the first lease').acquire();
    world.delayRequest(client, { method: 'txn', where: isEntry, ms: 0.9 * ttlMs, isSilent: true });
    await rejectBySessionLoss(world, client);
    await expectToWaitForAnother(world, await client.withSession());
  });

  it.each(networkFaults)('counts once with a removal %s', async (_, inject) => {
    for (const where of [isFence, isEviction]) {
      await using world = await World.open({ trace: false });
      const client = await opened(world, ttlMs);
      await rejectBySessionLoss(world, client);
      const fault = inject(world, client, { method: 'txn', where });
      await expectToWaitForAnother(world, client);
      expect(fault.hasFired).toBe(true);
    }
  });

  it('breaks no round, and leaves the locks of the lost session their margin', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await opened(world, ttlMs), await opened(world, ttlMs)];
    await client.mutex('m').acquire();
    const waiting = arrive(other, {}, 3);
    await rejectBySessionLoss(world, client, client, 3);

    const retry = arrive(client, {}, 3);
    await world.advance(2_000);

    expect(await other.mutex('m').tryAcquire()).toBeUndefined();
    const passed = await world.run(Promise.all([waiting, retry, arrive(other, {}, 3)]), { limitMs: 1_000 });
    expect(passed).toMatchObject([{ index: 0 }, { index: 1 }, { index: 2 }]);
    await world.advance(ttlMs);
  });

  it('keeps its record while the lease exists, and no longer', async () => {
    for (const laterMs of [0, ttlMs]) {
      await using world = await World.open({ trace: false });
      const client = await opened(world, ttlMs);
      await rejectBySessionLoss(world, client);
      await world.advance(laterMs);
      await world.run(client.cyclicBarrier('another', { parties: 1 }).wait());
      const fence = world.delayReply(client, { method: 'txn', where: isFence, ms: 1 });
      await expectToWaitForAnother(world, client);
      expect(fence.hasFired).toBe(laterMs === 0);
      fence.cancel();
    }
  });

  it('sends no extra request after a confirmed withdrawal', async () => {
    await using world = await World.open({ trace: false });
    const client = await opened(world, ttlMs);
    await arrive(client, { timeoutMs: 0 });
    const before = world.calls(client).length;
    await arrive(client, { timeoutMs: 0 });
    expect(world.calls(client).length - before).toBe(2);
  });
});

describe('a double barrier', () => {
  const barrier = (client: Conclave, parties = 2) => client.doubleBarrier('b', { parties });

  it('is not blocked by the ticket of its own rejected leave', async () => {
    await using world = await World.open({ trace: false });
    const client = await opened(world, ttlMs);
    const entry = await barrier(client, 1).enter({ id: 'a' });
    await loseSession(world, client);
    expect(await outcome(entry.leave())).toMatchObject({ code: 'SESSION_LOST' });

    await world.run(barrier(client, 1).run(() => {}));

    await world.settle();
    expect(await keysBelow(world, 'conclave/double-barrier/')).toEqual([]);
    await world.advance(ttlMs);
  });

  it('keeps the ticket of a call that gives up after the trip', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await opened(world, ttlMs), await opened(world, ttlMs)];
    const entering = barrier(client).enter({ timeoutMs: 100 });
    await world.settle();
    world.lagWatches(client, 2_000);
    const theirs = await barrier(other).enter();
    world.delayReply(client, { method: 'txn', where: isWithdrawal, ms: 1_000 });
    await world.advance(200);

    expect(await world.run(outcome(barrier(client).enter()))).toMatchObject({ code: 'CONFLICT' });

    await world.run(Promise.all([(await world.run(entering)).leave(), theirs.leave()]));
  });

  it('starts no callback after a suspension that outlasted the lease', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await opened(world, ttlMs), await opened(world, ttlMs)];
    let hasRun = false;
    const running = outcome(barrier(client).run(() => (hasRun = true)));
    await world.settle();
    world.suspend(client);
    await barrier(other).enter();
    await world.settle();
    world.lagWatches(client, 2 * ttlMs); // the client reads the outcome, but not yet the end of its session
    await world.advance(2 * ttlMs);
    world.resume(client);

    expect(await world.run(running)).toMatchObject({ code: 'SESSION_LOST' });
    expect(hasRun).toBe(false);
  });

  it('starts no callback after another one computed past the deadline', async () => {
    await using world = await World.open({ trace: false });
    const { transport, runtime } = world.peer();
    let computedMs = 0;
    const now = runtime.now.bind(runtime);
    runtime.now = () => now() + computedMs;
    await using client = Conclave.over(transport, { runtime });

    const runs = [1, 2].map(() => outcome(barrier(client).run(() => (computedMs += ttlMs))));

    expect(await world.run(Promise.all(runs))).toMatchObject([
      { code: 'SESSION_LOST' },
      { code: 'SESSION_LOST' },
    ]);
    expect(computedMs).toBe(ttlMs);
    await world.advance(ttlMs);
  });

  it('enters and leaves with a session in doubt, even if the timeout passes', async () => {
    await using world = await World.open({ trace: false });
    const client = await opened(world, ttlMs);
    world.delayReply(client, { method: 'keepAlive', ms: 500 });
    world.jumpWall(client, ttlMs);
    const work = (): void => world.jumpWall(client, ttlMs);
    await world.run(barrier(client, 1).run(work, { timeoutMs: 100 }));
  });
});

it.each(networkFaults)(
  'a latch counts a retry with its id once after an outage and a request %s',
  async (_, inject) => {
    await using world = await World.open({ trace: false });
    const client = await opened(world, ttlMs);
    const latch = () => client.latch('l', { count: 3 });
    await latch().arrive('other');
    world.latency(client, { replyMs: 10 });
    inject(world, client, { method: 'txn', where: () => true });
    const first = outcome(latch().arrive('a'));
    await world.settle();
    await loseSession(world, client);
    expect(await first).toMatchObject({ code: 'OUTCOME_UNKNOWN' });

    await world.run(latch().arrive('a'));

    await world.advance(ttlMs);
    expect(await world.run(latch().remaining())).toBe(1);
  },
);
