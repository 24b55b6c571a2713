import { expect, it } from 'vitest';
import { type Conclave, prefix } from '../../../../src/index.js';
import { type Age, ageOf, olderBy, thinned } from '../../../../src/queue/maintenance/expiry/ages.js';
import { World } from '../../../../src/testing/index.js';

const minute = 60_000;
const year = 365 * 1_440 * minute;
const keepMs = 100 * minute;
/** The documented bound, in minutes. */
const latest = 125 + 10;
const start = 'conclave/queue/q/';
/** Few renewals keep hours of virtual time cheap. */
const options = { sessionTtlMs: 10 * minute };

async function startWorker(world: World, { skewMs = 0, ownKeepMs = keepMs } = {}): Promise<Conclave> {
  const client = await world.client(options);
  world.jumpWall(client, skewMs);
  client
    .queue('q', { keepMs: ownKeepMs })
    .work(() => {})
    .catch(() => {});
  await world.advance(1_000);
  return client;
}

/** Completes the job `a` in a client that then closes. */
async function complete(world: World, client: Conclave): Promise<void> {
  const queue = client.queue('q', { keepMs });
  await world.run(queue.enqueue(null, { id: 'a' }));
  await world.run(queue.receive().then((job) => job.ack()));
  await world.run(client.close());
}

async function count(world: World, path: string): Promise<number> {
  return (await world.store.get(prefix(start + path))).count;
}

/** Elects a leader every 43 minutes until the keys are gone. */
async function expectOnTime(world: World, path: string, step?: (minutes: number) => unknown): Promise<void> {
  let minutes = 0;
  while (minutes <= latest && (await count(world, path)) > 0) {
    await world.advance(minute);
    if (++minutes % 43 === 0) world.leaderChange();
    await step?.(minutes);
  }
  expect(minutes).toBeGreaterThan(keepMs / minute);
  expect(minutes).toBeLessThanOrEqual(latest);
}

it('a result expires on time despite elections, frees its id and leaves no lease', async () => {
  await using world = await World.open({ trace: false });
  const client = await startWorker(world);
  await client.queue('q').enqueue(null, { id: 'a' });
  await world.advance(1_000);

  await expectOnTime(world, 'result/');

  await world.advance(6 * minute);
  expect(await count(world, 'ages')).toBe(0);
  expect((await world.store.lease.list()).leases).toHaveLength(2); // the session and its role lease
  expect(await client.queue('q').enqueue(null, { id: 'a' })).toMatchObject({ created: true });
});

it('a later outcome does not expire with an earlier one, while the clock jumps', async () => {
  await using world = await World.open({ trace: false });
  await complete(world, await world.client());
  const client = await startWorker(world);
  await world.advance(50 * minute);
  const queue = client.queue('q', { keepMs });
  await queue.enqueue(null, { id: 'b', delayMs: minute });
  await queue.cancel('b');

  await expectOnTime(world, 'cancelled/', (minutes) => world.jumpWall(client, minutes % 3 ? year : -year));
});

it('workers that live for a second, each with a wrong clock, expire a result on time', async () => {
  await using world = await World.open({ trace: false });
  await complete(world, await world.client());

  await expectOnTime(world, 'result/', async (minutes) => {
    if (minutes % 3 === 0) await (await startWorker(world, { skewMs: minutes * year })).close();
  });
});

it('a result expires on time if etcd elects a leader every minute', async () => {
  await using world = await World.open({ trace: false });
  await complete(world, await world.client());
  await startWorker(world);

  await expectOnTime(world, 'result/', () => world.leaderChange());
});

it('a result keeps the keepMs of its writer if maintenance has a shorter one', async () => {
  await using world = await World.open({ trace: false });
  await complete(world, await world.client());
  await startWorker(world, { ownKeepMs: minute });

  await expectOnTime(world, 'result/');
});

it('a result that was stored without details or ages expires on time', async () => {
  await using world = await World.open({ trace: false });
  const { id: lease } = await world.store.lease.grant({ ttlSeconds: (1.25 * keepMs) / 1_000 });
  await world.store.put(`${start}result/a`, JSON.stringify({ v: 1, state: 'completed', at: 1 }), { lease });
  await startWorker(world);

  await expectOnTime(world, 'result/');
});

it('ages that were copied from another cluster are ignored', async () => {
  await using world = await World.open({ trace: false });
  await complete(world, await world.client());
  await world.store.put(`${start}ages`, JSON.stringify({ v: 1, ages: [[1e9, year]], term: 1, longestMs: 0 }));
  await startWorker(world);

  await expectOnTime(world, 'result/');
});

it('a queue writes its ages every five minutes, and lists its results once per election', async () => {
  await using world = await World.open({ trace: false });
  await complete(world, await world.client());
  const workers = [await startWorker(world), await startWorker(world)];
  const revision = async (): Promise<bigint> => (await world.store.get('any')).header.revision;
  const listings = (): number =>
    workers
      .flatMap((worker) => world.calls(worker))
      .filter(
        ({ method, request }) => method === 'get' && Buffer.from(request.range.key).includes('/result/'),
      ).length;
  const before = await revision();

  await world.advance(61 * minute);
  expect([(await revision()) - before, listings()]).toEqual([12n, 0]);

  world.leaderChange();
  await world.advance(65 * minute);
  expect([await count(world, 'result/'), listings()]).toEqual([0, 1]);
});

it('with the default keepMs, nothing is written until an election, and a result still expires on time', async () => {
  await using world = await World.open({ trace: false });
  const client = await startWorker(world, { ownKeepMs: 60 * minute });
  await client.queue('q').enqueue(null, { id: 'a' });
  await world.advance(55 * minute);
  expect(await count(world, 'ages')).toBe(0);

  world.leaderChange();
  await world.advance(10 * minute);
  expect(await count(world, 'result/')).toBe(1);
  await client.queue('q').enqueue(null, { id: 'b' });

  await world.advance(10 * minute);
  expect([
    await count(world, 'result/a'),
    await count(world, 'result/b'),
    await count(world, 'ages'),
  ]).toEqual([0, 1, 0]);
});

it('after months of hourly updates, the ages are few, never too high, and at most 5% too low', () => {
  const [hours, longest] = [3_000, 792];
  let ages: Age[] = [];
  for (let hour = 1; hour <= hours; hour++) ages = thinned([...olderBy(ages, 1), [hour, 0]], longest);

  expect(ages.length).toBeLessThan(150);
  for (let age = 0; age < hours; age++) {
    expect(ageOf(ages, BigInt(hours - age))).toBeLessThanOrEqual(age);
    expect(ageOf(ages, BigInt(hours - age))).toBeGreaterThanOrEqual(Math.min(longest, 0.95 * age));
  }
});
