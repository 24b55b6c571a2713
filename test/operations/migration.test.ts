import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { HoldLostError, WaitTimeoutError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { root } from '../project/program.js';

const read = (file: string): string => readFileSync(join(root, file), 'utf8');

/** The code spans in the Conclave column of all tables. */
const recommended = [...read('docs/getting-started/migration.md').matchAll(/^\| .+ \| (.+) \|$/gm)].flatMap(
  ([, cell = '']) => cell.match(/`.+?`/g) ?? [],
);

it('every method, class and option that the tables recommend is in the public API', () => {
  const api = new Set(read('test/project/public-api.txt').match(/\w+/g));
  const names = recommended.flatMap(
    (code) => code.replaceAll(/'.*?'/g, '').match(/\w+(?=\()|\w*[A-Z]\w+/g) ?? [],
  );
  const foreign = ['URL', 'async', 'createHash', 'digest', 'faultHandling', 'getTime', 'RangeError'];
  expect(names.length).toBeGreaterThan(100);
  expect(names.filter((name) => !api.has(name) && !foreign.includes(name))).toEqual([]);
});

// migration.md: silent-differences
it('with the dialTimeoutMs of the first example, enqueue outlasts an outage of a minute', async () => {
  await using world = await World.open();
  const [standard, patient] = [await world.client(), await world.client({ dialTimeoutMs: 120_000 })];
  const enqueueing = [standard, patient].map((client) => {
    world.partition(client);
    return client
      .queue('q')
      .enqueue(null)
      .then(
        ({ created }) => created,
        () => 'rejected',
      );
  });

  await world.advance(60_000);
  for (const client of [standard, patient]) world.heal(client);

  expect(await world.run(Promise.all(enqueueing))).toEqual(['rejected', true]);
});

// migration.md: silent-differences
it('ids sort as text, and only the recent record of a canceled job has its value', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { keepRecent: 10 });
  for (const id of [9, 10]) {
    await queue.enqueue(id, { id });
    await (await world.run(queue.receive())).fail('broken');
  }
  await queue.enqueue('value', { id: 'canceled' });
  await queue.cancel('canceled');

  expect((await queue.jobs({ state: 'dead' })).jobs.map(({ id }) => id)).toEqual(['10', '9']);
  expect(await queue.get('canceled', { details: true })).not.toHaveProperty('value');
  expect((await queue.recent({ state: 'cancelled' })).jobs).toMatchObject([{ value: 'value' }]);
});

// migration.md: silent-differences
it.each([
  ['when the handler releases it', true, 10_000],
  ['otherwise only when the session expires', false, 25_000],
])(
  'after a shutdown, the job of a handler that cannot stop is redelivered %s',
  async (_, releases, startsAtMs) => {
    await using world = await World.open();
    const [stopping, other] = [await world.client(), await world.client()];
    await other.queue('q').enqueue(null);
    void stopping.queue('q').work(async (job) => {
      if (releases) job.signal.addEventListener('abort', () => void job.release());
      await new Promise(() => {});
    });
    await world.advance(0);
    const shutdown = stopping.shutdown();

    const job = await world.run(other.queue('q').receive());

    expect(world.now()).toBe(startsAtMs);
    await job.ack();
    await world.run(shutdown);
    await world.advance(15_000); // the session of the abandoned handler expires
  },
);

// migration.md: from-redis
it('a lock needs no extension, tryAcquire never waits, and the signal reports a loss', async () => {
  await using world = await World.open();
  const holder = await world.client({ sessionTtlMs: 3_000 });
  const other = (await world.client()).mutex('a');
  const hold = await holder.mutex('a').acquire();

  await world.advance(60_000);
  expect(hold.isHeld()).toBe(true);
  expect(await other.tryAcquire()).toBeUndefined();
  const waiting = other.acquire({ timeoutMs: 1_000 }).catch((error: unknown) => error);
  await world.advance(2_000);
  expect(await waiting).toBeInstanceOf(WaitTimeoutError);

  world.partition(holder);
  await world.advance(5_000);
  expect(hold.signal.reason).toBeInstanceOf(HoldLostError);
});

it("the guide's daily cool-down runs every day, although etcd elects a leader every 20 hours", async () => {
  await using world = await World.open({ fastForward: true });
  const runs: number[] = [];
  for (let hour = 0; hour < 14 * 24; hour += 4) {
    if (hour % 20 === 0) world.leaderChange();
    if (hour % 12 === 0) {
      await using client = await world.client();
      await world.run(client.once('digest/ann', () => void runs.push(hour), { keepMs: 23 * 3_600_000 }));
    }
    await world.advance(4 * 3_600_000);
  }
  expect(runs).toEqual(Array.from({ length: 14 }, (_, day) => day * 24));
});

// migration.md: from-set-nx
it('a cool-down admits one run per period, unless its owner is a constant', async () => {
  await using world = await World.open();
  const client = await world.client();
  const runs = { unique: 0, constant: 0, limiter: 0 };

  for (let tick = 0; tick < 9; tick++) {
    if (await client.mutex('a').tryReserve({ owner: `${tick}`, ttlMs: 25_000 })) runs.unique++;
    if (await client.mutex('b').tryReserve({ owner: '1', ttlMs: 25_000 })) runs.constant++;
    if (await world.run(client.rateLimiter('c', { max: 1, perMs: 25_000 }).tryTake())) runs.limiter++;
    await world.advance(10_000);
  }

  expect(runs).toEqual({ unique: 3, constant: 9, limiter: 3 });
});

// migration.md: from-set-nx
it('a signal limits tryAcquire in an outage, while a release waits for the session to end', async () => {
  await using world = await World.open();
  const client = await world.client();
  const hold = await client.mutex('a').acquire();
  const controller = new AbortController();
  world.partition(client);
  void world.sleep(client, 500).then(() => controller.abort());
  const now = () => world.now();

  const calls = [
    client.mutex('b').tryAcquire({ signal: controller.signal }).catch(now),
    client.mutex('c').tryAcquire().catch(now),
    hold.release().then(now),
  ];

  expect(await world.run(Promise.all(calls))).toEqual([500, 5_000, 12_000]);
});

// migration.md: from-advisory-locks
it('after a quick restart, a single attempt fails, but a candidate is elected', async () => {
  await using world = await World.open();
  const [crashed, restarted] = [await world.client(), await world.client()];
  await Promise.all([crashed.mutex('a').acquire(), crashed.election('a').campaign('old')]);
  world.crash(crashed);
  await world.advance(1_000);

  expect(await restarted.mutex('a').tryRun(() => {})).toBeUndefined();
  expect((await world.run(restarted.election('a').campaign('new'))).isHeld()).toBe(true);
});
