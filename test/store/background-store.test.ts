import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { toText } from '../../src/base/bytes.js';
import { untilAborted } from '../../src/base/cancellation.js';
import { weakMemo } from '../../src/base/collections.js';
import { sleep } from '../../src/base/runtime.js';
import { type Conclave, prefix, type Queue } from '../../src/index.js';
import { backgroundStore } from '../../src/store/traffic-classes.js';
import { credits } from '../../src/store/request/throttle.js';
import type { Store } from '../../src/store/store.js';
import { World } from '../../src/testing/index.js';
import { leaseOfClaim } from '../queue/stored.js';
import { isFormat2 } from '../support/queue-format.js';

let world: World;
let busy: Conclave;

beforeEach(async () => {
  world = await World.open({ trace: false });
  world.allowKeys('');
  busy = await world.client();
});

afterEach(async () => {
  await world[Symbol.asyncDispose]();
});

const times = <T>(length: number, each: (i: number) => T): T[] => Array.from({ length }, (_, i) => each(i));
const reads = (store: Store, count: number) => Promise.allSettled(times(count, () => store.get('k')));

async function timeOf(promise: Promise<unknown>): Promise<number> {
  const startedAt = world.now();
  await world.run(promise);
  return world.now() - startedAt;
}

describe('work that other processes depend on, in a process with a burst of calls', () => {
  /** Slow enough for the fewest credits, so that a small burst lasts for 60 round trips. */
  const roundTripMs = 520;
  let other: Conclave;
  let queue: Queue;

  /** Expects `event` within the bound of the progress guarantee. */
  async function expectDuringBurst(event: () => Promise<unknown>): Promise<void> {
    world.latency(busy, { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 });
    void reads(busy.store, 60 * credits.min);
    expect(await timeOf(event())).toBeLessThanOrEqual(20 * roundTripMs);
    world.latency(busy, { requestMs: 0, replyMs: 0 });
  }

  /** Makes the busy process run the maintenance, without taking jobs. */
  async function maintain(): Promise<void> {
    await world.run(Promise.allSettled([busy.queue('q').receive({ timeoutMs: 0 })]));
    await world.advance(1_000);
  }

  const nextJob = async () => (await queue.receive()).ack();

  beforeEach(async () => {
    other = await world.client();
    queue = other.queue('q');
  });

  it.each<[string, () => Promise<unknown>]>([
    ['promotes a delayed job', () => queue.enqueue(0, { delayMs: 1_000 })],
    ['promotes a delayed job of a group', () => queue.enqueue(0, { delayMs: 1_000, group: 'g' })],
    ['fires a schedule', () => queue.schedule('s', { everyMs: 2_000 })],
    [
      'releases a held job',
      async () => {
        await queue.enqueueFlow([
          { id: 'a', value: 0 },
          { id: 'b', value: 1, after: ['a'] },
        ]);
        await nextJob();
      },
    ],
    [
      'rescues the job of a lost worker',
      async () => {
        const lost = await world.client();
        await queue.enqueue(0);
        const job = await lost.queue('q').receive();
        await world.store.lease.revoke(await leaseOfClaim(world, job));
      },
    ],
  ])('maintenance %s', async (_, prepare) => {
    await maintain();

    await expectDuringBurst(() => prepare().then(nextJob));
  });

  it('a new worker takes up the maintenance', async () => {
    await queue.enqueue(0, { delayMs: 1_000 });
    await world.run(other.close());

    await expectDuringBurst(async () => (await busy.queue('q').receive()).ack());
  });

  it('the limit keeper ends the pause of a group', async () => {
    await queue.setLimits({ group: 'g', concurrency: 1 });
    await maintain();
    await queue.pause({ group: 'g', forMs: 1_000 });
    await queue.enqueue(0, { group: 'g' });

    await expectDuringBurst(nextJob);
  });

  it('a worker fills the slot of a group that it has freed', async () => {
    await queue.enqueueAll(times(2, (value) => ({ value, group: 'g' })));
    const first = await busy.queue('q').receive();
    await world.advance(1_000);

    await expectDuringBurst(() => first.ack().then(nextJob));
  });

  it('a worker searches while it holds the only permit', async () => {
    const options = { maxRunning: 1 };
    await queue.enqueueAll(times(2, (value) => ({ value })));

    await expectDuringBurst(async () => {
      void busy
        .queue('q', options)
        .receive()
        .then((job) => job.ack())
        .catch(() => {});
      await sleep(other.store.runtime, 8 * roundTripMs);
      await (await other.queue('q', options).receive()).ack();
    });
  });

  it('the planner assigns a shard to a new member', async () => {
    const run = (client: Conclave, onShard: () => void): void =>
      void client
        .group('g')
        .shards(2)
        .run((_, hold) => {
          onShard();
          return untilAborted(hold.stopping);
        })
        .catch(() => {});
    run(busy, () => {});
    other = await world.client({ sessionTtlMs: 600_000 }); // it would replace a late planner within half a TTL
    await world.advance(1_000);

    await expectDuringBurst(() => new Promise<void>((resolve) => run(other, resolve)));
  });
});

describe('background requests', () => {
  beforeEach(() => world.latency(busy, { requestMs: 50, replyMs: 50 }));

  it("do not wait for a response to the application's burst", async () => {
    const burst = reads(busy.store, 1_000);

    expect(await timeOf(reads(backgroundStore(busy.store), credits.guaranteed))).toBe(100);
    await world.run(burst);
  });

  it.each([
    ['application', (store: Store) => [backgroundStore(store), store] as const],
    ['background', (store: Store) => [store, backgroundStore(store)] as const],
  ])('share the credits, so that the %s gets half of them beside a burst', async (_, storesOf) => {
    const [first, second] = storesOf(busy.store);
    const burst = reads(first, 3_000);

    expect(await timeOf(reads(second, credits.initial))).toBe(200);
    await world.run(burst);
  });

  it("do not restart the timeouts of the application's calls whose writes hang", async () => {
    for (let i = 0; i < 1_000; i++) world.dropRequest(busy, { method: 'put', isSilent: true });
    const writes = Promise.allSettled(times(1_000, () => busy.store.put('k', '')));

    for (let i = 0; i < 50; i++) await world.run(backgroundStore(busy.store).get('k'));

    expect(await timeOf(writes)).toBe(0);
  });

  it('use the state that is attached to the store', () => {
    const stateOf = weakMemo<Store, object>(() => ({}));

    expect(stateOf(backgroundStore(busy.store))).toBe(stateOf(busy.store));
  });
});

it('the maintenance of hundreds of queues stays within the credits when all of their jobs are due', async () => {
  const producer = await world.client();
  const names = times(3 * credits.initial, (i) => `q${i}`);
  await world.run(Promise.allSettled(names.map((name) => busy.queue(name).receive({ timeoutMs: 0 }))));
  await world.run(Promise.all(names.map((name) => producer.queue(name).enqueue(0, { delayMs: 1_000 }))));
  await world.advance(500);
  const roundTripMs = 520;
  world.latency(busy, { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 });
  const before = world.calls(busy).length;

  await world.advance(5_000);

  const sentAt = world
    .calls(busy)
    .slice(before)
    .flatMap(({ method, at }) => (method === 'txn' || method === 'get' ? [at] : []));
  const inFlight = [...new Set(sentAt)].map(
    (now) => sentAt.filter((at) => at <= now && now < at + roundTripMs).length,
  );
  // In format 2, the queues share their requests.
  if (!isFormat2()) expect(Math.max(...inFlight)).toBeGreaterThanOrEqual(credits.initial);
  expect(Math.max(...inFlight)).toBeLessThanOrEqual(credits.initial + credits.guaranteed);
  world.latency(busy, { requestMs: 0, replyMs: 0 });
  await world.advance(2_000);
  expect(
    (await world.store.get(prefix('conclave/queue/'), { keysOnly: true })).kvs.filter(({ key }) =>
      toText(key).includes('/delayed/'),
    ),
  ).toEqual([]);
});
