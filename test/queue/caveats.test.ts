// The exceptions that the manual makes to the queue's promises.
import { describe, expect, it } from 'vitest';
import type { Delivery, Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

const minute = 60_000;
const limitMs = 30 * minute;

// guarantees.md: clock-skew
describe.each([-1, 1])('a wait of five minutes, with a clock that is off by %i minute', (skew) => {
  const delayMs = 5 * minute;
  const debounce = { id: 'a', replace: true, delayMs };

  async function minutesUntilJob(world: World, queue: Queue): Promise<number> {
    await (await world.run(queue.receive(), { limitMs })).ack();
    return Math.round(world.now() / minute);
  }

  async function startMaintenance(world: World, queue: Queue): Promise<void> {
    await queue.schedule('yearly', '0 0 1 7 *');
    await world.advance(1_000);
  }

  it.each<[string, (producer: Queue, worker: Queue, world: World) => Promise<unknown>]>([
    [
      'a dependent',
      async (producer, worker) => {
        await producer.enqueueFlow([
          { id: 'a', value: 1 },
          { id: 'b', value: 2, after: ['a'], delayMs },
        ]);
        await (await worker.receive()).ack();
      },
    ],
    [
      'a next run',
      async (producer, worker) => {
        await producer.enqueue(1, { id: 'a' });
        const job = await worker.receive();
        await producer.enqueue(2, debounce);
        await job.ack();
      },
    ],
    [
      'maxWaitMs',
      async (producer, _, world) => {
        await producer.enqueue(1, { ...debounce, maxWaitMs: delayMs });
        await world.advance(1_000);
        await producer.enqueue(2, { ...debounce, maxWaitMs: delayMs });
      },
    ],
    ['a new schedule', (producer) => producer.schedule('s', { everyMs: delayMs })],
  ])("is off by the producer's skew for %s", async (_, enqueue) => {
    await using world = await World.open();
    const [worker, producer] = [(await world.client()).queue('q'), await world.client()];
    await startMaintenance(world, worker);
    world.jumpWall(producer, skew * minute);

    await enqueue(producer.queue('q'), worker, world);

    expect(await minutesUntilJob(world, worker)).toBe(5 + skew);
  });

  it("is off by the producer's skew if maintenance starts later", async () => {
    await using world = await World.open();
    const producer = await world.client();
    world.jumpWall(producer, skew * minute);

    await producer.queue('q').enqueue(1, { delayMs });

    expect(await minutesUntilJob(world, (await world.client()).queue('q'))).toBe(5 + skew);
  });

  it('changes if the clock of the maintenance process jumps', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue(1, { delayMs });
    await startMaintenance(world, queue);

    world.jumpWall(client, skew * minute);

    expect(await minutesUntilJob(world, queue)).toBe(5 - skew);
  });
});

// guarantees.md: schedule-once
it.each([
  [{ cron: '0 * * * *' }, 1],
  [{ cron: '0,30 * * * *' }, 0],
  [{ cron: '0 * * * *', timeZone: 'Europe/Berlin' }, 0],
  [{ everyMs: 60 * minute }, 0],
])('an hourly schedule that is redeclared as %j fires %i missed occurrences', async (when, ready) => {
  await using world = await World.open();
  const first = await world.client();
  await first.queue('q').schedule('s', '0 * * * *');
  await first.close();
  await world.advance(60 * minute);
  const queue = (await world.client()).queue('q');

  await queue.schedule('s', when);
  await world.advance(1_000);

  expect(await queue.inspect()).toMatchObject({ ready });
});

it.each([
  [{}, 1],
  [{ reuseId: true }, 2],
  [{ replace: true }, 2],
])(
  'repeating an enqueue with an id and %j after an unknown outcome gives %i runs',
  async (options, expected) => {
    await using world = await World.open();
    const producer = await world.client();
    const call = new AbortController();
    let runs = 0;
    void (await world.client()).queue('q').work(() => {
      runs++;
      call.abort();
    });
    const enqueue = (signal?: AbortSignal) =>
      world.run(producer.queue('q').enqueue(1, { id: 'a', signal, ...options }));
    world.latency(producer, { replyMs: 100 });

    await expect(enqueue(call.signal)).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringMatching(/reuseId.*replace/) as string,
    });
    await enqueue();
    await world.advance(1_000);

    expect(runs).toBe(expected);
  },
);

it.each([
  [undefined, false],
  ['fail', true],
] as const)(
  'untilEmpty ends after a flow fails under the policy %s: %s',
  async (dependentsIfFailed, expected) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueueFlow([
      { id: 'a', value: 1, dependentsIfFailed },
      { id: 'b', value: 2, after: ['a'] },
    ]);
    const stop = new AbortController();
    let isDone = false;

    const working = queue
      .work((job) => job.fail('no'), { untilEmpty: true, signal: stop.signal })
      .then(() => (isDone = true));
    await world.advance(10 * minute);

    expect(isDone).toBe(expected);
    stop.abort();
    await world.run(working);
  },
);

it('inspect counts a worker only while it is waiting for a job', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  void queue.work(() => world.sleep(client, minute), { concurrency: 2 });
  const counts = [];

  for (const value of [1, 2, 3]) {
    await world.advance(5_000);
    counts.push((await queue.inspect()).workers);
    await queue.enqueue(value);
  }
  await world.advance(2 * minute);

  expect(counts).toEqual([1, 1, 0]);
});

it.each([
  [2, 10],
  [undefined, 0],
])(
  'with maxCrashes %s, a short job waits %i minutes behind a long job after one crash',
  async (maxCrashes, minutes) => {
    await using world = await World.open({ trace: false });
    const [crashed, next] = [await world.client(), await world.client()];
    const queue = next.queue<number>('q', { maxCrashes });
    await queue.enqueue(15 * minute, { id: 'long' });
    await queue.enqueue(1_000, { id: 'short' });
    for (const _ of [1, 2]) await crashed.queue('q', { maxCrashes }).receive();
    world.pause(crashed);

    void queue.work(({ value }) => world.sleep(next, value), { concurrency: 2 });
    await world.run(queue.waitFor('short'), { limitMs });

    expect(Math.floor(world.now() / minute)).toBe(minutes);
    await world.run(queue.waitFor('long'), { limitMs });
  },
);

describe('a job whose handler outlasts an outage of etcd', () => {
  it.each([
    { acksFirst: false, runs: 2 },
    { acksFirst: true, runs: 1 },
  ])(
    'runs $runs times with attempts: 1 and maxCrashes: 1, if acksFirst is $acksFirst',
    async ({ acksFirst, runs }) => {
      await using world = await World.open();
      const client = await world.client();
      const queue = client.queue('q', { attempts: 1, maxCrashes: 1 });
      await queue.enqueue(0);
      let finish = () => {};
      const work = new Promise<void>((resolve) => (finish = resolve));
      let started = 0;
      const handler = async (job: Delivery) => {
        if (acksFirst) await job.ack();
        started++;
        await work;
      };
      void queue.work(handler, { onError() {} });
      await world.advance(1_000);

      world.partition(client);
      await world.advance(20_000);
      finish();
      world.heal(client);
      await world.advance(minute);

      expect(started).toBe(runs);
    },
  );
});

it('a handler that acknowledges first keeps its slot, and a shutdown waits for it', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueueAll([{ value: 'a' }, { value: 'b' }]);
  const log: string[] = [];
  let finish = () => {};
  void queue.work(async (job) => {
    await job.ack();
    log.push(`started ${String(job.value)}`);
    await new Promise<void>((resolve) => (finish = resolve));
    log.push('finished');
  });
  await world.advance(1_000);

  const shutdown = client.shutdown().then(() => log.push('shut down'));
  await world.advance(5_000);
  finish();
  await world.run(shutdown);

  expect(log).toEqual(['started a', 'finished', 'shut down']);
});

it("overlap: 'skip' skips occurrences while the previous job waits for its retry", async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.schedule('s', { everyMs: 1_000 }, null, { overlap: 'skip' });

  await (await world.run(queue.receive())).retry({ delayMs: minute });
  await world.advance(minute / 2);

  expect(await queue.inspect()).toMatchObject({ delayed: 1, ready: 0 });
});
