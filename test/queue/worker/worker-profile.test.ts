import { describe, expect, it } from 'vitest';
import { type Conclave, type Delivery, FailJob, prefix, type Queue, toText } from '../../../src/index.js';
import { contentOf } from '../../../src/core/wait-queue/ticket-value.js';
import type { WorkerProfile } from '../../../src/queue/model/worker-profile.js';
import { maxErrorLength, maxProfileBytes } from '../../../src/queue/worker/worker-stats.js';
import type { KeyValue } from '../../../src/store/model/results.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';
import { profiles, runningIds } from '../stored.js';

const [claims, idle, permits] = ['active/', 'workers/t/', 'permits/t/'];
const quiet = { onError: (): void => {} };
const jobs = (...values: unknown[]): { value: unknown }[] => values.map((value) => ({ value }));
const repeat = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);

/** Returns the tickets under a prefix of the queue `q`. Unlike the records of jobs, they have a lease. */
async function tickets(world: World, start: string): Promise<readonly KeyValue[]> {
  const { kvs } = await world.store.get(prefix(`conclave/queue/q/${start}`));
  return kvs.filter(({ lease }) => lease !== 0n);
}

/** Returns a handler that sleeps for the job's value in milliseconds, and then throws if it is negative. */
function sleeper(world: World, client: Conclave): (delivery: Delivery) => Promise<void> {
  return async ({ value, signal }) => {
    await world.sleep(client, Math.abs(Number(value)), { signal });
    if (Number(value) < 0) throw new Error('failed');
  };
}

describe('the capacity in a profile', () => {
  it('is in the claim, the idle ticket and the permits, with the rate and maxRunning', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { maxRunning: 5 });
    const rate = { max: 10, perMs: 1_000 };
    await queue.enqueue(5_000);

    void queue.work(sleeper(world, client), { concurrency: 3, rate });
    await world.advance(1_000);

    const profile = { concurrency: 3, maxRunning: 5, rate };
    expect(await profiles(world, claims)).toEqual([profile]);
    expect(await profiles(world, idle)).toEqual([profile]);
    expect(await profiles(world, permits)).toEqual(repeat(byFormat(2, 1), profile));
  });

  it('is in the permit ticket of a worker that waits at maxRunning', async () => {
    await using world = await World.open();
    const [first, second] = [await world.client(), await world.client()];
    await first.queue('q').enqueueAll(jobs(1, 2));
    await first.queue('q', { maxRunning: 1 }).receive({ timeoutMs: 0 });

    void second.queue('q', { maxRunning: 1 }).work(() => {}, { concurrency: 2 });
    await world.advance(100);

    expect(await profiles(world, permits)).toHaveLength(2);
    expect(await profiles(world, permits)).toEqual(
      expect.arrayContaining([{ maxRunning: 1 }, { concurrency: 2, maxRunning: 1 }]),
    );
  });

  it('is the sum over the running calls of one client on one queue, without prefetched jobs', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    const stop = new AbortController();
    const rate = { max: 10, perMs: 1_000 };
    void other.queue('q').work(() => {}, { concurrency: 100, signal: stop.signal });
    void client.queue('other').work(() => {}, { concurrency: 200 });
    void client.queue('q').work(() => {}, { concurrency: 2, rate, signal: stop.signal });
    void client.queue('q').workBatches(() => {}, { concurrency: 3, maxBatchSize: 10, signal: stop.signal });
    void client.queue('q').work(sleeper(world, client), { prefetch: 20 });
    await world.advance(100);

    const clientProfiles = (await profiles(world, idle)).filter((each) => each?.concurrency !== 100);
    expect(clientProfiles).toEqual(repeat(byFormat(3, 2), { concurrency: 33, rate }));

    stop.abort();
    await world.advance(100);
    await client.queue('q').enqueue(1_000);
    await world.advance(500);
    expect(await profiles(world, claims)).toEqual([{ concurrency: 1 }]);
  });

  it('has the rate of a remaining call after the first call stops', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const stop = new AbortController();
    void queue.work(() => {}, { rate: { max: 1, perMs: 1_000 }, signal: stop.signal });
    void queue.work(sleeper(world, client), { rate: { max: 2, perMs: 1_000 } });

    stop.abort();
    await world.advance(100);
    await queue.enqueue(1_000);
    await world.advance(500);

    expect(await profiles(world, claims)).toEqual([{ concurrency: 1, rate: { max: 2, perMs: 1_000 } }]);
  });

  it('is absent for receive, and ignores calls that never started', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.work(() => {}, { signal: AbortSignal.abort() });
    await expect(queue.work(() => {}, { rate: { max: 0, perMs: 1 } })).rejects.toThrow(RangeError);
    await queue.enqueue(0);

    await queue.receive();

    const [claim] = await tickets(world, byFormat(claims, 'live/worker/'));
    expect(toText(claim!.value)).toMatch(/,"(worker|profile)":\{\}\}$/);
  });
});

describe('the attempts in a profile', () => {
  it('include the job that finished last, in the next claim and in the next idle ticket', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 1 });
    await queue.enqueueAll(jobs(-100, -500, 300));

    void queue.work(sleeper(world, client), quiet);

    await world.advance(300);
    expect(await profiles(world, claims)).toEqual([{ concurrency: 1, failures: 1, failureStreak: 1 }]);
    await world.advance(500);
    expect(await profiles(world, claims)).toEqual([
      { concurrency: 1, failures: 2, failureStreak: 2, lastError: 'Error: failed' },
    ]);
    await world.advance(500);
    expect(await profiles(world, idle)).toEqual([
      { concurrency: 1, usualMs: 300, longestMs: 300, failures: 2 },
    ]);
  });

  it.each([
    ['work', (queue: Queue, handler: () => unknown) => queue.work(handler, quiet)],
    [
      'workBatches',
      (queue: Queue, handler: () => unknown) => queue.workBatches(handler, { ...quiet, maxBatchSize: 1 }),
    ],
  ])('include the job that finished last in the next permit of %s', async (_, start) => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 1, maxRunning: 1 });
    await queue.enqueue(0);

    void start(queue, () => world.sleep(client, 200).then(() => Promise.reject(new Error('failed'))));
    await world.advance(1_000);

    const attempts = { failures: 1, failureStreak: 1 };
    expect(await profiles(world, permits)).toEqual([{ concurrency: 1, maxRunning: 1, ...attempts }]);
  });

  const failed = { failures: 1, failureStreak: 1 };
  it.each<[string, (delivery: Delivery) => unknown, WorkerProfile]>([
    ['returns', () => {}, { usualMs: 100, longestMs: 100 }],
    [
      'calls ack and then throws',
      (job) => job.ack().then(() => Promise.reject(new Error('late'))),
      { usualMs: 100, longestMs: 100 },
    ],
    ['throws', () => Promise.reject(new Error('failed')), failed],
    ['throws FailJob', () => Promise.reject(new FailJob('failed')), failed],
    ['calls retry', (job) => job.retry(), failed],
    ['calls fail', (job) => job.fail('failed'), failed],
    ['times out', () => new Promise(() => {}), failed],
    ['calls postpone', (job) => job.postpone({ delayMs: 60_000 }), {}],
  ])('count a handler that %s', async (_, finish, expected) => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 1, timeoutMs: 400 });
    await queue.enqueue(0);

    void queue.work((job) => world.sleep(client, 100).then(() => finish(job)), {
      ...quiet,
      drainTimeoutMs: 100,
    });
    await world.advance(1_000);

    expect(await profiles(world, idle)).toEqual([{ concurrency: 1, ...expected }]);
  });

  it('count the deliveries of receive across Queue objects, except released and canceled jobs', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q').enqueueAll(jobs(0, 1, 2, 3));
    const settleAfter = async (ms: number, settle: (job: Delivery) => Promise<unknown>): Promise<void> => {
      const job = await world.run(client.queue('q').receive());
      await world.advance(ms);
      await world.run(settle(job));
    };

    await settleAfter(100, (job) => job.ack());
    await settleAfter(300, (job) => job.fail('failed'));
    await settleAfter(2_000, (job) => job.release());
    await settleAfter(2_000, (job) =>
      client
        .queue('q')
        .cancel(job.id)
        .then(() => job.release()),
    );
    await world.run(client.queue('q').receive());

    expect(await profiles(world, claims)).toEqual([
      { usualMs: 100, longestMs: 100, failures: 1, failureStreak: 1 },
    ]);
  });

  it('forget a slow job after 200 jobs, but not a failure', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 1 });
    void queue.work(sleeper(world, client), quiet);

    await queue.enqueueAll(jobs(-10, 2_010, ...repeat(199, 10)));
    await world.advance(10_000);
    // Format 2 stores a duration only when it has changed much.
    expect(await profiles(world, idle)).toEqual([
      { concurrency: 1, usualMs: byFormat(20, 32), longestMs: 2_010, failures: 1 },
    ]);

    await queue.enqueue(10);
    await world.advance(1_000);
    expect(await profiles(world, idle)).toEqual([
      { concurrency: 1, usualMs: 10, longestMs: 10, failures: 1 },
    ]);
  });

  it('exclude the time in the prefetch buffer, and prefetched jobs that return to the queue', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueueAll(jobs(...repeat(10, 10), 1_010, ...repeat(9, 10)));
    const samples: string[][] = [];

    void queue.work(sleeper(world, client), { prefetch: 8 });
    for (let ms = 0; ms < 2_000; ms += 10) {
      await world.advance(10);
      samples.push(await runningIds(world));
    }
    await queue.enqueue(1_000);
    await world.advance(500);

    const claimed = samples.flatMap((ids, i) => ids.filter((id) => !samples[i - 1]?.includes(id)));
    expect(claimed.length).toBeGreaterThan(new Set(claimed).size); // some jobs were claimed twice
    expect(await profiles(world, claims)).toEqual([
      { concurrency: 1, usualMs: byFormat(60, 69), longestMs: 1_010 },
    ]);
  });

  it('count each job of a batch, from the start of its handler', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 1 });
    await queue.enqueueAll(jobs(0, 1, 2));

    const handler = async ([first]: readonly Delivery[]): Promise<void> => {
      await world.sleep(client, 100);
      await first!.ack();
      throw new Error('failed');
    };
    void queue.workBatches(handler, { ...quiet, maxBatchSize: 3, maxWaitMs: 500 });
    await world.advance(2_000);

    expect(await profiles(world, idle)).toEqual([
      {
        concurrency: 3,
        usualMs: 100,
        longestMs: 100,
        failures: 2,
        failureStreak: 2,
        lastError: 'Error: failed',
      },
    ]);
  });

  it('exclude the wait for a rate limit token, and are at least 1 ms', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const rate = { max: 1, perMs: 1_000 };
    await queue.enqueueAll(jobs(0, 1, 2, 3));

    void queue.work(() => {}, { rate });
    await world.advance(1_800);

    expect(await profiles(world, idle)).toEqual([{ concurrency: 1, rate, usualMs: 1, longestMs: 1 }]);
  });

  it('exclude a handler that a stopping worker interrupts', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const stop = new AbortController();
    await queue.enqueueAll(jobs(100, 60_000));
    const working = queue.work(sleeper(world, client), { signal: stop.signal });
    await world.advance(1_000);

    stop.abort();
    await world.run(working);
    await world.run(queue.receive());

    expect(await profiles(world, claims)).toEqual([{ usualMs: 100, longestMs: 100 }]);
  });
});

describe('a progress report', () => {
  it('records its time and the current profile, also during a shutdown', async () => {
    assertsFormat1('progress reports in the claim');
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { maxRunning: 4 });
    await queue.enqueueAll(jobs(100, 3_000));
    const handler = async (job: Delivery): Promise<void> => {
      await sleeper(world, client)(job);
      if (job.value === 100) return;
      await job.progress('half');
      await world.sleep(client, 2_000);
    };
    void queue.work(handler, { concurrency: 2 });
    await world.advance(1_000);
    const before = contentOf((await tickets(world, claims))[0]!)!;

    const shutdown = client.shutdown();
    await world.advance(3_000);

    expect(contentOf((await tickets(world, claims))[0]!)).toMatchObject({
      progress: 'half',
      since: before.since! + 3_000,
      worker: { concurrency: 2, maxRunning: 4, usualMs: 100, longestMs: 100 },
    });
    await world.run(shutdown);
    expect(await tickets(world, '')).toEqual([]);
  });

  it('of the largest size still fits', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(0);

    await (await queue.receive()).progress('x'.repeat(899_998));

    expect((await queue.inspect()).running[0]?.progress).toHaveLength(899_998);
  });
});

it('the profile stays in the claim and the permit of a job that runs for a long time', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { maxRunning: 1 });
  await queue.enqueue(120_000);
  void queue.work(sleeper(world, client));

  await world.advance(60_000);

  const held = [...(await profiles(world, permits)), ...(await profiles(world, claims))];
  expect(held).toEqual(repeat(2, { concurrency: 1, maxRunning: 1 }));
});

it('the largest profile is within the bytes that a claim reserves for it', () => {
  const max = Number.MAX_SAFE_INTEGER;
  const worker: Required<WorkerProfile> = {
    strictGroupOrder: true,
    concurrency: max * max,
    maxRunning: max,
    groupConcurrency: max,
    groupRate: { max, perMs: 604_799_999.9999999 },
    rate: { max, perMs: 604_799_999.9999999 },
    usualMs: max,
    longestMs: max,
    failures: max,
    failureStreak: max,
    lastError: '\0'.repeat(maxErrorLength),
  };

  expect(JSON.stringify({ worker }).length).toBeLessThanOrEqual(maxProfileBytes);
});
