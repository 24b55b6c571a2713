import { describe, expect, it } from 'vitest';
import { type Conclave, ConflictError, type Hold, prefix, toText } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import {
  networkFaults,
  opened,
  permitPrefix,
  storedTickets,
  type Watched,
  watched,
} from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { runFleet } from '../../support/fleet.js';

interface Waiter {
  readonly client: Conclave;
  readonly call: Watched<Hold>;
  readonly stop: AbortController;
}

type Acquire = (client: Conclave, signal: AbortSignal) => Promise<Hold>;

const permits =
  (count: number): Acquire =>
  (client, signal) =>
    client.semaphore('s').acquire({ permits: count, signal });

/** Starts processes that join a wait queue in order. */
async function join(world: World, count: number, acquire = permits(1)): Promise<Waiter[]> {
  const waiters: Waiter[] = [];
  while (waiters.length < count) {
    const [client, stop] = [await opened(world, 60_000), new AbortController()];
    waiters.push({ client, stop, call: watched(world, acquire(client, stop.signal)) });
    await world.advance(100);
  }
  return waiters;
}

/** Acquires all permits of a semaphore, and lets `count` processes wait. The 13th is the first on standby. */
async function addWaiters(world: World, count: number, limit = 30) {
  world.allowKeys('conclave/semaphore/');
  const owner = await opened(world, 60_000);
  const semaphore = owner.semaphore('s');
  await semaphore.resize(limit);
  const holds = await world.run(Promise.all(Array.from({ length: limit }, () => semaphore.acquire())));
  const release = async (permitCount: number): Promise<void> => {
    for (const hold of holds.splice(0, permitCount)) {
      await hold.release();
      await world.advance(10);
    }
  };
  return { owner, semaphore, release, waiters: await join(world, count) };
}

const admitted = (waiters: readonly Waiter[]): number => waiters.filter(({ call }) => call.isResolved).length;

/** Counts the processes that watch a whole wait queue. */
const watching = (world: World, waiters: readonly Waiter[]): number =>
  waiters.filter(({ client }) =>
    world.watches(client).some(({ range }) => range.end && /\/(semaphore|rw)\//.test(toText(range.key))),
  ).length;

const isMarking = ({ then: [first] }: RequestTo<'txn'>): boolean =>
  first?.kind === 'txn' && first.then.some((op) => op.kind === 'put' && op.ignoreValue);

describe('in a long wait queue', () => {
  it('only the next waiters watch, and each release admits one immediately', async () => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, 30);

    for (let count = 1; count <= 30; count++) {
      expect(watching(world, waiters)).toBeLessThanOrEqual(12);
      await release(1);
      expect(admitted(waiters.slice(0, count))).toBe(count);
      expect(admitted(waiters)).toBe(count);
    }
  });

  it('a downgrade admits more readers than one transaction can wake', async () => {
    await using world = await World.open({ trace: false });
    const writer = await (await opened(world)).rwLock('r').write.acquire();
    const readers = await join(world, 15, async (client) => {
      const holds = await Promise.all(Array.from({ length: 10 }, () => client.rwLock('r').read.acquire()));
      return holds[0]!;
    });
    expect(watching(world, readers)).toBe(12);
    for (const { client } of readers.slice(1, 12)) world.pause(client);

    await writer.downgrade();
    await world.advance(10);

    expect(admitted(readers.slice(12))).toBe(3);
    world.mend();
  });

  it('a new process wakes the waiters if all that watch have stalled', async () => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, 30);
    await release(1);
    for (const { client } of [...waiters.slice(1, 12), ...waiters.slice(15)]) world.pause(client);
    await release(14);

    await join(world, 1);

    expect(admitted(waiters.slice(12))).toBe(3);
    world.mend();
  });

  it.each([16, 30])('%i waiters bypass stalled ones within a second', async (count) => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, count);
    await world.advance(2_000);
    for (const { client } of waiters.slice(0, 12)) world.pause(client);
    await release(16);

    await world.advance(1_000);

    expect(admitted(waiters.slice(12))).toBe(4);
    world.mend();
  });

  it('the last waiter wakes those ahead when it is admitted first', async () => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, 16);
    await world.advance(1_000);
    waiters[14]!.stop.abort(); // wakes the last waiter
    for (const { client } of waiters.slice(0, 12)) world.pause(client);
    world.pause(waiters[15]!.client);
    await release(15);

    world.resume(waiters[15]!.client);
    await world.advance(10);

    expect(admitted(waiters.slice(12))).toBe(3);
    world.mend();
  });

  it('the last waiter checks for stalls every second, even if its ticket is on a role lease', async () => {
    await using world = await World.open({ trace: false });
    let last = await opened(world, 60_000);
    for (let i = 0; i < 18; i++) {
      last = await opened(world, 60_000);
      void last.queue('q', { maxRunning: 1 }).work(() => {});
      await world.advance(100);
    }
    const before = world.calls(last).length;

    await world.advance(3_000);

    expect(
      world
        .calls(last)
        .slice(before)
        .filter(({ method }) => method === 'get'),
    ).toHaveLength(3);
  });

  it('only the last few waiters check for stalls often', async () => {
    await using world = await World.open({ trace: false });
    const { waiters } = await addWaiters(world, 40, 1);
    const reads = (): number =>
      waiters.flatMap(({ client }) => world.calls(client)).filter(({ method }) => method === 'get').length;
    await world.advance(1_000);
    const before = reads();

    await world.advance(20_000);

    expect((reads() - before) / 20).toBeLessThan(5);
  });
});

describe('a waiter on standby', () => {
  it('shares its watch and its checks for stalls with the other waiters of its session', async () => {
    await using world = await World.open({ trace: false });
    await addWaiters(world, 16, 1);
    const client = await opened(world, 60_000);
    const watchesBefore = world.watches(client).length;
    for (let i = 0; i < 10; i++) void outcome(client.semaphore('s').acquire());
    await world.advance(1_000);
    const callsBefore = world.calls(client).length;

    await world.advance(3_000);

    expect({
      watches: world.watches(client).length - watchesBefore,
      requests: world.calls(client).length - callsBefore,
    }).toEqual({ watches: 1, requests: 3 });
  });

  it('is admitted by a higher limit, although the waiters just ahead have stalled', async () => {
    await using world = await World.open({ trace: false });
    const { waiters, semaphore } = await addWaiters(world, 16);
    for (const { client } of waiters.slice(1, 14)) world.pause(client);

    await semaphore.resize(45);
    await world.advance(10);

    expect(waiters.slice(14).map(({ call }) => call.isResolved)).toEqual([true, false]);
    world.mend();
  });

  it('is rejected as soon as the limit falls below its permits', async () => {
    await using world = await World.open({ trace: false });
    const { semaphore } = await addWaiters(world, 13, 3);
    const [heavy] = await join(world, 1, permits(3));

    await semaphore.resize(2);

    expect(await world.run(outcome(heavy!.call.promise), { limitMs: 10 })).toBeInstanceOf(ConflictError);
  });

  it('is rejected as soon as it is force-released', async () => {
    await using world = await World.open({ trace: false });
    const { owner, waiters } = await addWaiters(world, 13, 1);
    const { key } = (await storedTickets(world, permitPrefix('s'))).at(-1)!;

    await owner.forceRelease('semaphore', 's', { ticket: key });

    expect(await world.run(outcome(waiters[12]!.call.promise), { limitMs: 10 })).toBeInstanceOf(
      ConflictError,
    );
  });

  it.each(['abort', 'lose their sessions'])('is admitted after all waiters ahead %s', async (mode) => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, 16, 2);
    for (const { stop, client } of waiters.slice(0, 14))
      if (mode === 'abort') stop.abort();
      else await world.expireSession(client);

    await release(2);

    expect(admitted(waiters.slice(14))).toBe(2);
  });

  it('is admitted at the resync if no event arrives', async () => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, 13);
    const behind = await join(world, 30);
    await world.advance(10_000);
    for (const { client } of [...waiters.slice(0, 12), ...behind]) world.pause(client);
    await release(13);

    await world.advance(15_000);

    expect(waiters[12]!.call.isResolved).toBe(true);
    world.mend();
  });

  it('keeps waiting after its watch is compacted', async () => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, 13);
    world.compactUnderWatches(waiters[12]!.client);
    await world.advance(1_000);

    await release(13);

    expect(admitted(waiters)).toBe(13);
  });

  it('notices a mark from before its watch started', async () => {
    await using world = await World.open({ trace: false });
    const { semaphore } = await addWaiters(world, 12, 1);
    const slow = await join(world, 1, (client) => {
      world.delayReply(client, { method: 'txn', ms: 200 });
      return client.semaphore('s').acquire();
    });

    await semaphore.resize(14);
    await world.advance(200);

    expect(admitted(slow)).toBe(1);
  });

  it.each(networkFaults)('is woken by a mark %s, which is written once', async (_, inject) => {
    await using world = await World.open({ trace: false });
    const { waiters, semaphore } = await addWaiters(world, 13, 1);
    for (const { client } of waiters.slice(1, 12)) world.pause(client);
    const fault = inject(world, waiters[0]!.client, { method: 'txn', where: isMarking });

    await semaphore.resize(14);
    await world.advance(8_000);

    expect([fault.hasFired, waiters[12]!.call.isResolved]).toEqual([true, true]);
    await world.advance(15_000);
    const { kvs } = await world.store.get(prefix(permitPrefix('s')), { sort: ['create', 'ascend'] });
    expect(kvs[12]?.version).toBe(2n);
    world.mend();
  });
});

describe('a waiter does not stand by', () => {
  it('behind holders that exceed a lowered limit', async () => {
    await using world = await World.open({ trace: false });
    const { semaphore, release } = await addWaiters(world, 0, 16);
    await release(16);
    const holders = await join(world, 16);
    await semaphore.resize(2);
    const late = await join(world, 1);

    for (const { call } of holders.slice(0, 15)) await (await call.promise).release();
    await world.advance(10);

    expect(admitted(late)).toBe(1);
  });

  it.each([undefined, 'another'])('behind tickets with the rule %s', async (rule) => {
    await using world = await World.open({ trace: false });
    const { release } = await addWaiters(world, 0);
    await join(world, 13, async (client) => {
      const hold = await client.rwLock('other').read.acquire();
      const { lease } = (await world.store.get(hold.key)).kvs[0]!;
      await world.store.put(`${permitPrefix('s')}${lease}`, JSON.stringify({ v: 1, weight: 1, rule }), {
        lease,
      });
      return hold;
    });
    const late = await join(world, 1);

    await release(14);

    expect(admitted(late)).toBe(1);
  });

  it('in a short wait queue, where no ticket is marked', async () => {
    await using world = await World.open({ trace: false });
    const { waiters, release } = await addWaiters(world, 11);
    const before = waiters.map(({ client }) => world.calls(client).length);

    await release(11);

    expect(admitted(waiters)).toBe(11);
    expect(waiters.map(({ client }) => world.calls(client).length)).toEqual(before);
  });
});

describe('a fleet', () => {
  it('keeps the permits of a fast semaphore in use', async () => {
    const shape = { workers: 50, maxRunning: 0.3, handlerMs: 15, warmUpMs: 0, minMs: 200, jobs: 0 };
    const { percentOfIdeal } = await runFleet({ kind: 'semaphore', ...shape });

    expect(percentOfIdeal).toBeGreaterThan(65);
  });

  it('with maxRunning is not notified of every permit', async () => {
    const { events, faults } = await runFleet({ workers: 30, maxRunning: 0.2, jobs: 30 });

    expect(events).toBeLessThanOrEqual(30);
    expect(faults).toBe(0);
  });

  it('gets the rate of a limiter with few events', async () => {
    const shape = { workers: 25, rate: 0.1, warmUpMs: 2_500, minMs: 12_000, jobs: 0 };
    const { events, percentOfIdeal } = await runFleet({ kind: 'limiter', ...shape });

    expect(percentOfIdeal).toBeGreaterThanOrEqual(95);
    expect(percentOfIdeal).toBeLessThanOrEqual(100);
    expect(events).toBeLessThanOrEqual(30);
  });
});
