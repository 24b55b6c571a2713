import { expect, it } from 'vitest';
import type { Conclave, Hold } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { opened, permitPrefix, rwLockPrefix, storedTickets } from './wait-queues.js';
import { outcome } from './observe.js';

const limit = 10;
const several = [
  ['a semaphore', (client: Conclave) => client.semaphore('s', { limit }), permitPrefix('s')],
  ['a read lock', (client: Conclave) => client.rwLock('s').read, rwLockPrefix('s')],
  ['a write lock', (client: Conclave) => client.rwLock('s').write, rwLockPrefix('s')],
] as const;

it.each(several)(
  '300 tasks of one process on %s use only a few tickets at a time',
  async (_, of, waitQueue) => {
    await using world = await World.open({ trace: false });
    const client = await opened(world, 60_000);
    world.latency(client, { requestMs: 1, replyMs: 1 });
    const before = world.calls(client).length;
    let peak = 0;
    let done = 0;
    const work = async (): Promise<void> => {
      peak = Math.max(peak, (await storedTickets(world, waitQueue)).length);
      done++;
    };
    const lock = of(client);
    const all = Promise.all(Array.from({ length: 300 }, () => lock.run(work)));

    await world.run(all, { limitMs: 60_000 });

    expect(done).toBe(300);
    expect(peak).toBeLessThanOrEqual(limit + 2 * 16);
    expect(world.calls(client).length - before).toBeLessThan(630); // one request to acquire and one to release per task
  },
);

it('200 concurrent readers all succeed with tryAcquire', async () => {
  await using world = await World.open({ trace: false });
  const client = await opened(world, 60_000);
  world.latency(client, { requestMs: 5, replyMs: 5 });
  const before = world.calls(client).length;
  const { read } = client.rwLock('r');
  const startedAt = world.now();

  const holds = await world.run(Promise.all(Array.from({ length: 200 }, () => read.tryAcquire())));

  expect(world.now() - startedAt).toBeLessThanOrEqual(60); // five round trips, and one more because 200 exceed the throttle's credits
  expect(holds.filter((hold) => hold?.isHeld())).toHaveLength(200);
  expect(world.calls(client).length - before).toBeLessThanOrEqual(400);
  await world.run(Promise.all(holds.map(async (hold) => hold?.release())));
});

it('the last semaphore task with a ticket passes its position to the next local task when it times out', async () => {
  await using world = await World.open({ trace: false });
  const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
  const acquired = await other.semaphore('s', { limit: 2 }).acquire({ permits: 2 });
  const semaphore = client.semaphore('s', { limit: 2 });
  const served: string[] = [];
  const record = (name: string, hold: Promise<Hold>): Promise<unknown> =>
    outcome(hold.then(async (each) => (served.push(name), each.release())));
  const shortWait = Array.from({ length: 16 }, (_, i) =>
    record(`impatient ${i}`, semaphore.acquire({ permits: 2, timeoutMs: 1_000 - i })),
  );
  await world.settle();
  const longWait = record('patient', semaphore.acquire({ permits: 2 }));
  const later = record('later', other.semaphore('s', { limit: 2 }).acquire({ permits: 2 }));
  await world.settle();

  await world.advance(2_000);
  await acquired.release();
  await world.run(Promise.all([...shortWait, longWait, later]));

  expect(served).toEqual(['patient', 'later']);
});

it('tryAcquire returns undefined immediately if other local tasks are waiting', async () => {
  await using world = await World.open({ trace: false });
  const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
  await using acquired = await other.semaphore('s', { limit: 2 }).acquire({ permits: 2 });
  const stop = new AbortController();
  const waiting = Array.from({ length: 40 }, () =>
    outcome(client.semaphore('s', { limit: 2 }).acquire({ signal: stop.signal })),
  );
  const early = client.semaphore('s', { limit: 2 }).tryAcquire(); // called before the other tasks are known to be blocked
  await world.settle();

  expect(await early).toBeUndefined();
  expect(await client.semaphore('s', { limit: 2 }).tryAcquire()).toBeUndefined();
  expect(acquired.isHeld()).toBe(true);
  stop.abort('enough');
  await Promise.all(waiting);
});
