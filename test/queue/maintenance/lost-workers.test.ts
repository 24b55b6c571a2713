import { describe, expect, it } from 'vitest';
import type { Delivery } from '../../../src/index.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { crashWith, jobsOf, named, recorder } from '../crashes.js';

const ignore = () => {};
const forever = () => new Promise(ignore);

describe('a loss does not count as a crash', () => {
  it.each([1, 3])('in outages, with maxCrashes %i', async (maxCrashes) => {
    await using world = await World.open({ trace: false });
    const clients = [await world.client(), await world.client(), await world.client()] as const;
    await clients[0].queue('q').enqueueAll(jobsOf(named(9)));
    for (const client of clients) {
      const { handler } = recorder(world, client, 300_000);
      void client.queue('q', { maxCrashes }).work(handler, { concurrency: 3, onError: ignore });
    }
    await world.advance(1_000);

    for (let outages = 1; outages <= 3; outages++) {
      for (const client of clients) world.partition(client, { refuses: true });
      await world.advance(30_000);
      for (const client of clients) {
        world.heal(client);
        await world.advance(2_000);
      }
      await world.advance(30_000);

      const { running } = await clients[0].queue('q').inspect();
      expect(running.map(({ attempt }) => attempt)).toEqual(Array(9).fill(outages + 1));
    }
  });

  it('in an outage during which a keep-alive thread covers for a blocked event loop', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client({ keepAlive: 'thread' });
    const queue = client.queue('q', { maxCrashes: 1 });
    await queue.enqueue(null, { id: 'a' });
    const { handler, seen } = recorder(world, client, 300_000);
    void queue.work(handler, { onError: ignore });
    await world.advance(1_000);

    world.partition(client);
    world.stall(client);
    await world.advance(20_000);
    world.mend();
    await world.advance(30_000);

    expect(seen).toEqual(['a', 'a']);
  });

  it('if the worker returns from a partition after its job was recovered', async () => {
    await using world = await World.open({ trace: false });
    const [maintainer, worker] = [await world.client(), await world.client()];
    const queue = maintainer.queue('q');
    // In format 2, a process recovers jobs while it waits for a job or has one.
    await queue.enqueue(null, { id: 'held' });
    await world.run(queue.receive());
    await queue.enqueue(null, { id: 'a' });
    void worker.queue('q').work(recorder(world, worker, 300_000).handler, { onError: ignore });

    for (let partitions = 0; partitions < 4; partitions++) {
      await world.advance(20_000);
      world.partition(worker);
      await world.advance(30_000);
      world.heal(worker);
    }

    expect(await queue.get('a')).toMatchObject({ state: 'ready', crashes: 4 });
  });

  it('in a shutdown that the handler outlasts, which keeps the claim for the TTL', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await queue.enqueue(null, { id: 'a' });
    const attempts: number[] = [];

    for (let deploys = 1; deploys <= 4; deploys++) {
      const worker = await world.client();
      void worker.queue('q', { maxCrashes: 1 }).work(({ attempt }) => (attempts.push(attempt), forever()));
      await world.advance(9_000);
      if (deploys > 1) expect(attempts).toHaveLength(deploys - 1);
      await world.advance(7_000);
      await world.run(worker.close({ drainTimeoutMs: 100 }));
      world.crash(worker); // exits
    }

    expect(attempts).toEqual([1, 2, 3, 4]);
    await (await world.run(queue.receive())).ack();
  });

  it.each(['postpone', 'retry'] as const)('after the job has run until %s', async (settle) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await queue.enqueue(null, { id: 'a', attempts: 10 });

    for (let crashes = 0; crashes < 4; crashes++) {
      await crashWith(world, ['a']);
      await (await world.run(queue.receive({ timeoutMs: 5_000 })))[settle]({ delayMs: 0 });
    }

    expect(await queue.get('a')).toMatchObject({ state: 'ready', crashes: 4 });
  });
});

describe('a job is dead-lettered', () => {
  it.each([{}, { keepAlive: 'thread', maxStallMs: 20_000 }] as const)(
    'if it blocks the event loop every time, with %j',
    async (options) => {
      await using world = await World.open({ trace: false });
      const worker = await world.client(options);
      const queue = worker.queue('q');
      await queue.enqueue(null, { id: 'a' });
      let attempts = 0;
      const block = ({ signal }: Delivery) => {
        attempts++;
        world.stall(worker);
        return world.sleep(worker, 60_000, { signal });
      };
      void queue.work(block, { onError: ignore });

      for (let i = 0; i < 5; i++) {
        await world.advance(90_000);
        world.resume(worker);
      }

      expect(attempts).toBe(3);
      expect(await queue.get('a')).toMatchObject({ state: 'dead', reason: 'crashed' });
    },
  );

  it('if it makes its process shut down every time', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await queue.enqueue(null, { id: 'a' });

    for (let losses = 0; losses <= 20; losses++) {
      const worker = await world.client({ sessionTtlMs: 60_000 });
      const exitedAt = world.now();
      await world.run(
        new Promise<void>(
          (started) => void worker.queue('q', { maxCrashes: 1 }).work(() => (started(), forever())),
        ),
        { limitMs: 200_000 },
      );
      expect(world.now() - exitedAt > 90_000).toBe(losses >= 5);
      await world.run(worker.close({ drainTimeoutMs: 0 }));
      world.crash(worker);
    }
    void queue.work(ignore);
    await world.advance(61_000);

    expect(await queue.get('a')).toMatchObject({ state: 'dead' });
  });

  it('if it is only released between its crashes', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    for (let crashes = 1; crashes <= 3; crashes++) {
      await crashWith(world, ['a']);
      if (crashes < 3) await (await world.run(queue.receive())).release();
    }
    await world.advance(5_000);

    expect(await queue.get('a')).toMatchObject({ state: 'dead' });
  });
});

describe('behind a backlog', () => {
  it.each([20, 2_000])(
    'the jobs of a lost worker restart first, in order, with jobs of %i ms',
    async (ms) => {
      await using world = await World.open({ trace: false });
      await crashWith(world, ['c', 'b', 'a']);
      const client = await world.client();
      for (const id of named(200)) await client.queue('q').enqueue(null, { id });
      const { handler, seen, startedAt } = recorder(world, client, ms);
      void client.queue('q').work(handler);

      await world.advance(3_600 + 4 * ms);

      expect(seen.join(' ')).toContain(' c b a j');
      expect(startedAt['c']).toBeLessThan(3_600 + ms);
    },
  );

  it('a job that crashes again restarts after one to two more TTLs', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['a']);
    await crashWith(world, ['a']);
    const lostAt = world.now() + 3_000;
    const client = await world.client();
    await client.queue('q').enqueueAll(jobsOf(named(100)));
    const { handler, startedAt } = recorder(world, client, 1_000);
    void client.queue('q', { maxCrashes: 5 }).work(handler);

    await world.advance(40_000);

    expect(startedAt['a']! - lostAt).toBeGreaterThan(14_000);
    expect(startedAt['a']! - lostAt).toBeLessThan(32_000);
  });
});

it('a client whose handlers stop in time writes no interruption marker', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  await client.queue('q').enqueueAll(jobsOf(named(3)));
  void client.queue('q').work(recorder(world, client, 5_000).handler);
  await world.advance(7_000);

  await world.run(client.close());

  expect((await world.store.get(prefix('conclave/queue/q/interrupted/'))).count).toBe(0);
});

it('a session writes one interruption marker per queue, however many Queue objects have claims', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  for (const name of ['a', 'a', 'a', 'b']) {
    await client.queue(name).enqueue(null);
    void client.queue(name).work(forever);
  }
  await world.advance(1_000);

  await world.run(client.close({ drainTimeoutMs: 100 }));
  world.crash(client); // exits
  world.allowKeys('conclave/queue/'); // nobody recovers the jobs

  const { kvs } = await world.store.get(prefix('conclave/queue/'));
  const markers = kvs.filter(({ key }) => Buffer.from(key).includes('/interrupted/'));
  expect(markers.map(({ version }) => Number(version))).toEqual([1, 1]);
});
