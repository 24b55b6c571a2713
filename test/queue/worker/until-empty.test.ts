import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import type { Delivery, Queue, ScheduleOptions, WorkOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mark } from '../pair.js';

type Start = (queue: Queue, handler: (job: Delivery) => Promise<void>, options: WorkOptions) => Promise<void>;

const minute = 60_000;
const hourMs = 3_600_000;
const untilEmpty = { untilEmpty: true, onError() {} };
const ignore = async (): Promise<void> => {};

describe.each<[string, Start]>([
  ['work', (queue, handler, options) => queue.work(handler, options)],
  ['a prefetching worker', (queue, handler, options) => queue.work(handler, { ...options, prefetch: 4 })],
  [
    'workBatches',
    (queue, handler, options) => queue.workBatches((jobs) => Promise.all(jobs.map(handler)), options),
  ],
])('%s with untilEmpty', (way, start) => {
  it('runs retries, groups, flows and next runs, and ignores dead letters and schedules', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.schedule('yearly', '0 0 1 7 *', 'scheduled');
    await queue.enqueueFlow([
      { id: 'a', value: 'dies', group: 'g' },
      { id: 'b', value: 'retries', group: 'g' },
      { id: 'c', value: 'replaces', after: ['b'] },
    ]);
    const seen: unknown[] = [];
    const handler = async (job: Delivery): Promise<void> => {
      const { id, value, attempt } = job;
      seen.push(value);
      if (value === 'dies') await job.fail('no');
      if (value === 'retries' && attempt === 1) await job.retry();
      if (value === 'replaces') await queue.enqueue('last', { id, replace: true, delayMs: 3_000 });
    };

    await world.run(start(queue, handler, untilEmpty));

    expect(seen).toEqual(['dies', 'retries', 'retries', 'replaces', 'last']);
    await world.run(start(queue, handler, untilEmpty));
  });

  it('resolves once every remaining job is held behind a dead letter', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepMs: 1_000 });
    await queue.enqueueFlow([
      { id: 'load', value: 0 },
      { id: 'early', value: 0 },
      { id: 'late', value: 0, after: ['early'], delayMs: 20_000 },
      { id: 'report', value: 0, after: ['load', 'early', 'late'] },
      { id: 'mail', value: 0, after: ['report'] },
    ]);

    await world.run(start(queue, (job) => (job.id === 'load' ? job.fail('no') : job.ack()), untilEmpty));

    expect(await queue.inspect()).toMatchObject({ dead: 1, held: 2, delayed: 0 });
  });

  /** Declares a schedule, and lets 100 occurrences pass without a worker. */
  async function missOccurrences(world: World, options: ScheduleOptions = {}): Promise<void> {
    const client = await world.client();
    await client.queue('q').schedule('s', { everyMs: hourMs }, 1, options);
    await world.run(client.close());
    await world.advance(100.5 * hourMs);
  }

  describe.each([0, 1, 30, 200])('at a latency of %i ms', (ms) => {
    it.each<[ScheduleOptions, number]>([
      [{}, 1],
      [{ group: 'g' }, 1],
      [{ catchUp: 'all' }, 100],
      [{ catchUp: 'none' }, 0],
    ])('runs the missed occurrences of a schedule with %j', async (options, expected) => {
      await using world = await World.open({ trace: false });
      await missOccurrences(world, options);
      const client = await world.client();
      world.latency(client, { requestMs: ms, replyMs: ms });
      let runs = 0;

      await world.run(start(client.queue('q'), (job) => job.ack(runs++), { ...untilEmpty, concurrency: 50 }));

      expect(runs).toBe(expected);
    });
  });

  it('runs a missed occurrence although etcd is unreachable at first', async () => {
    await using world = await World.open({ trace: false });
    await missOccurrences(world);
    const client = await world.client();
    world.latency(client, { requestMs: 1, replyMs: 1 });
    world.partition(client, { refuses: true });
    let runs = 0;

    const working = start(client.queue('q'), (job) => job.ack(runs++), untilEmpty);
    await world.advance(30_000);
    world.heal(client);
    await world.run(working);

    expect(runs).toBe(1);
  });

  it('stops if etcd has no space for a missed occurrence', async () => {
    await using world = await World.open({ trace: false });
    await missOccurrences(world);
    const queue = (await world.client()).queue('q');
    world.engine.noSpace = true;

    await expect(world.run(start(queue, ignore, untilEmpty))).resolves.toBeUndefined();

    world.engine.noSpace = false;
  });

  it('fires nothing by its own clock while another process runs maintenance', async () => {
    await using world = await World.open({ trace: false });
    await (await world.client()).queue('q').schedule('s', { everyMs: hourMs }, 1);
    await world.advance(100);
    const skewed = await world.client();
    world.jumpWall(skewed, 2 * hourMs);
    let runs = 0;

    await world.run(start(skewed.queue('q'), (job) => job.ack(runs++), untilEmpty));

    expect(runs).toBe(0);
  });

  it('stops between the occurrences of a frequent schedule', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    world.latency(client, { requestMs: 20, replyMs: 20 });
    await world.run(client.queue('q').schedule('s', { everyMs: 1_000 }, 1));
    await world.advance(1_000);
    let runs = 0;

    await world.run(start(client.queue('q'), () => (runs++, world.sleep(client, 400)), untilEmpty));

    expect(runs).toBe(1);
  });

  it('runs a chain of next jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(1);
    let runs = 0;
    const handler = (job: Delivery) => job.ack(null, ++runs < 4 ? { next: queue.nextJob(1) } : {});
    const rate = way === 'a prefetching worker' ? undefined : { max: 1, perMs: 5_000 };

    await world.run(start(queue, handler, { ...untilEmpty, rate }));

    expect(runs).toBe(4);
  });

  it('waits for the job of another worker, through an outage', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    await other.queue('q').enqueue(1, { id: 'a' });
    const job = await other.queue('q').receive();
    const working = start(client.queue('q'), ignore, untilEmpty);

    await world.advance(1_000);
    world.partition(client);
    await world.advance(30_000);
    world.heal(client);
    await job.release();
    await world.run(working);

    expect(await other.queue('q').get('a')).toMatchObject({ state: 'completed' });
  });

  it('leaves a handler that outlasts the queue undisturbed, until the signal aborts', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(1);
    const stop = new AbortController();
    const [started, end] = [mark<Delivery>(), mark()];
    const handler = async (job: Delivery): Promise<void> => {
      started.reach(job);
      await job.ack().then(() => end.reached);
    };
    let isDone = false;
    const working = start(queue, handler, { ...untilEmpty, signal: stop.signal }).then(() => (isDone = true));

    await world.advance(30_000);
    expect([isDone, (await started.reached).stopping.aborted]).toEqual([false, false]);

    stop.abort();
    await world.run(working);
    end.reach();
  });

  it('rejects an invalid value before any I/O, and rejects if it cannot count the jobs', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const before = world.calls(client).length;
    await expect(start(queue, ignore, { untilEmpty: 'no' as never })).rejects.toThrow(
      'must be true or false',
    );
    expect(world.calls(client)).toHaveLength(before);

    world.deny(client, 'conclave/queue/q/dead/');
    await expect(world.run(start(queue, ignore, untilEmpty))).rejects.toMatchObject({ code: 'AUTH' });
  });
});

it('counts a large backlog less often', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q');
  await world.run(queue.enqueueAll(Array.from({ length: 5_000 }, (_, value) => ({ value }))));
  const before = world.calls(client).length;

  void queue.work(() => world.sleep(client, 50), untilEmpty);
  await world.advance(2_000);

  const requests = world.calls(client).slice(before);
  const counts = requests.filter((call) => inspect(call, { depth: null }).includes('countOnly: true'));
  expect(counts.length).toBeLessThan(10); // a count every 100 ms would make more than 20
});

describe('untilEmpty after a failure in a flow', () => {
  it.each(['released', 'dead-lettered'])('waits for a job that is about to be %s', async (fate) => {
    await using world = await World.open();
    const leader = await world.client({ sessionTtlMs: 10 * minute });
    await leader.queue('q').enqueueFlow([
      { id: 'load', value: 0 },
      { id: 'other', value: 0, dependentsIfFailed: 'fail' },
      {
        id: 'report',
        value: 0,
        after: fate === 'released' ? ['other'] : ['load', 'other'],
        dependentsIfFailed: 'run',
      },
      { id: 'clean up', value: 0, after: ['report'] },
    ]);
    await world.advance(500);
    world.pause(leader);
    const seen: string[] = [];
    const fails = fate === 'released' ? ['load'] : ['load', 'other'];

    const working = (await world.client()).queue('q').work(async (job) => {
      seen.push(job.id);
      if (fails.includes(job.id)) await job.fail('no');
    }, untilEmpty);
    await world.advance(minute);
    world.resume(leader);
    await world.run(working);

    expect(seen.at(-1)).toBe('clean up');
  });

  it('ignores a retried job that waits for a dead letter with the policy fail', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueueFlow([
      { id: 'a', value: 0, dependentsIfFailed: 'fail' },
      { id: 'b', value: 0, after: ['a'] },
    ]);
    await world.run(queue.work((job) => job.fail('no'), untilEmpty));
    expect(await queue.deadLetters.retry('b')).toBe(true);

    await world.run(queue.work(ignore, untilEmpty));

    expect(await queue.inspect()).toMatchObject({ dead: 1, held: 1 });
  });
});
