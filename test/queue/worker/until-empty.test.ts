import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import type { Delivery, Queue, WorkOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mark } from '../pair.js';

type Start = (queue: Queue, handler: (job: Delivery) => Promise<void>, options: WorkOptions) => Promise<void>;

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
