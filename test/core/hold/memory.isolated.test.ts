// These tests measure the heap, so they need a process of their own.
import { queryObjects } from 'node:v8';
import { expect, it } from 'vitest';
import { Cancellation } from '../../../src/base/cancellation.js';
import { LocalQueue } from '../../../src/lock/local-queue.js';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { opened } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

const calls = 100;

/** Counts live promises after a garbage collection. Every pending call has at least one. */
const livePromises = (): number => queryObjects(Promise, { format: 'count' });

/** Returns how many promises remain after a batch of calls has failed. */
async function leftOf(world: World, call: (i: number) => Promise<unknown>): Promise<number> {
  const fail = async (): Promise<void> => {
    const results = await world.run(Promise.allSettled(Array.from({ length: calls }, (_, i) => call(i))));
    expect(results.filter(({ status }) => status === 'fulfilled')).toEqual([]);
    await world.advance(12_000); // lets their shared in-flight requests finish too
  };
  await fail(); // triggers the one-time allocations
  // The count includes the test runner's promises, which come and go. A leak shows in both batches.
  const before = livePromises();
  await fail();
  const between = livePromises();
  await fail();
  return Math.min(between - before, livePromises() - between);
}

const requesting =
  (client: Conclave) =>
  (i: number): Promise<unknown> =>
    client.mutex(`m${i % 3}`).acquire({ timeoutMs: 100 });

it('tasks that time out leak nothing while another task in the process holds the lock', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const holds = await Promise.all([0, 1, 2].map((i) => client.mutex(`m${i}`).acquire()));
  expect(await leftOf(world, requesting(client))).toBeLessThan(calls / 10);
  await Promise.all(holds.map((hold) => hold.release()));
});

it('calls that fail while etcd is unavailable leak nothing', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  world.partition(client);
  expect(await leftOf(world, requesting(client))).toBeLessThan(calls / 10);
  world.heal(client);
});

it('calls that are rejected because etcd is over quota leak nothing', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client({ sessionTtlMs: 60_000 });
  await (await client.mutex('first').acquire()).release();
  world.engine.noSpace = true;
  expect(await leftOf(world, requesting(client))).toBeLessThan(calls / 10);
  world.engine.noSpace = false;
});

it('failed and released attempts leave no local queue behind', async () => {
  await using world = await World.open({ trace: false });
  const client = await opened(world);
  const liveQueues = (): number => queryObjects(LocalQueue, { format: 'count' });
  const before = liveQueues();

  for (let i = 0; i < 20; i++) {
    await (await client.semaphore(`s${i}`, { limit: 1 }).tryAcquire())?.release();
    await (await client.rwLock(`r${i}`).read.tryAcquire())?.release();
    await outcome(client.rwLock(`w${i}`).write.acquire({ signal: AbortSignal.abort() }));
  }

  expect(liveQueues()).toBeLessThanOrEqual(before);
});

const tasks = 3_000;

function bytesInUse(): number {
  queryObjects(Promise, { format: 'count' }); // collects garbage first
  return process.memoryUsage().heapUsed;
}

it('a task that waits for a lock held by its own process uses about 3 kB', async () => {
  await using world = await World.open({ trace: false });
  const client = await opened(world, 60_000);
  const hold = await client.mutex('m').acquire();
  const stop = new AbortController();
  const wait = (count: number) =>
    Array.from({ length: count }, () => outcome(client.mutex('m').acquire({ signal: stop.signal })));
  const first = wait(100); // triggers the one-time allocations
  await world.settle();
  const before = bytesInUse();

  const others = wait(tasks);
  await world.settle();

  expect((bytesInUse() - before) / tasks).toBeLessThan(4_500);
  stop.abort('enough');
  await Promise.all([...first, ...others]);
  await hold.release();
});

it('a callback that keeps upgrading and downgrading its hold leaks nothing', async () => {
  await using world = await World.open({ trace: false });
  const client = await opened(world);
  await client.rwLock('l').read.run(async (first) => {
    let reader = first;
    const cycle = async (): Promise<void> => {
      for (let i = 0; i < calls; i++) reader = await (await reader.tryUpgrade())!.downgrade();
    };
    const signals = (): number => queryObjects(Cancellation, { format: 'count' });
    await cycle();
    const [promises, cancellations] = [livePromises(), signals()];
    await cycle();
    expect(livePromises() - promises).toBeLessThan(calls / 10);
    expect(signals() - cancellations).toBeLessThan(calls / 10);
  });
});
