import { describe, expect, expectTypeOf, it } from 'vitest';
import type { EnqueueOptions, JobId, Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';
import { completeNext } from './pair.js';

const dayMs = 86_400_000;

describe('a numeric job id', () => {
  it('is the same job as its string in every call', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    expect(await queue.enqueue('a', { id: 0 })).toEqual({ id: '0', created: true });
    expect(await queue.enqueue('a', { id: '0' })).toMatchObject({ created: false });
    expect(await queue.enqueue('b', { id: 0n, replace: true })).toMatchObject({ reason: 'waiting' });
    expect(await queue.change(0, { priority: 1 })).toBe(true);
    expect(await queue.get(0)).toMatchObject({ id: '0', value: 'b', priority: 1 });
    await queue.receive();
    expect(await queue.forceRelease(0)).toBe(true);
    await (await world.run(queue.receive())).fail('broken');
    expect(await queue.deadLetters.get(0)).toMatchObject({ id: '0' });
    expect(await queue.deadLetters.retry(0)).toBe(true);
    await (await queue.receive()).ack('done', { next: queue.nextJob('c', { id: 2n ** 63n }) });
    expect(await queue.waitFor(0)).toEqual({ state: 'completed', result: 'done' });
    await (await queue.receive()).fail('broken');
    expect(await queue.deadLetters.drop(2n ** 63n)).toBe(true);
    expect(await queue.enqueueAll([{ id: 7, value: 'd' }])).toEqual([{ id: '7', created: true }]);
    expect(await queue.cancel(7)).toBe('waiting');
    expectTypeOf<EnqueueOptions['id']>().toEqualTypeOf<JobId | undefined>();
  });

  it('names the jobs and the dependencies of a flow', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    const enqueued = await queue.enqueueFlow([
      { id: 2, value: null, after: ['1', 3] },
      { id: 1, value: null },
      { id: '3', value: null },
    ]);

    expect(enqueued.map(({ id }) => id)).toEqual(['2', '1', '3']);
    expect(await queue.get(2)).toMatchObject({ state: 'held', after: ['1', '3'] });
  });

  it.each([1.5, NaN, 2 ** 53])('is rejected if it is %d', async (id) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    await expect(queue.enqueue(null, { id })).rejects.toThrow(`enqueue: a numeric id must be a safe integer`);
    await expect(queue.cancel(id)).rejects.toThrow(TypeError);
  });
});

describe('a schedule', () => {
  it('accepts a cron string, and null is its default value', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const stored = { cron: '* * * * *', timeZone: 'UTC', value: null };

    expect(await queue.schedule('a', '* * * * *')).toMatchObject(stored);
    expect(await queue.scheduleAll('app', [{ name: 'b', when: '* * * * *' }])).toMatchObject([stored]);

    await world.advance(60_000);
    expect((await world.run(completeNext(queue))).value).toBe(null);
  });

  it('requires a value if the type of the queue does not allow null', () => {
    const misuse = async (queue: Queue<{ readonly to: string }>): Promise<void> => {
      // @ts-expect-error the value is missing
      await queue.schedule('a', '@daily');
      // @ts-expect-error the value is missing
      await queue.scheduleAll('app', [{ name: 'a', when: '@daily' }]);
    };
    expect(misuse).toBeDefined();
  });
});

describe('a duration of more than 24 days', () => {
  it('retains an outcome', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepMs: 30 * dayMs });
    await queue.enqueue(null, { id: 'a' });
    await completeNext(queue);

    const { kvs } = await world.store.get('conclave/queue/q/result/a');
    const { ttlSeconds } = await world.store.lease.timeToLive(kvs[0]?.lease ?? 0n);

    expect(ttlSeconds * 1_000).toBeGreaterThanOrEqual(30 * dayMs);
  });

  it('is accepted as the backoff and the timeout of a job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { timeoutMs: 30 * dayMs });
    await queue.enqueue(null, { id: 'a', backoff: { minMs: 60 * dayMs }, timeoutMs: 40 * dayMs });
    const delivery = await queue.receive();

    await delivery.retry();

    const { jobs } = await queue.jobs({ state: 'delayed' });
    expect(Number(jobs[0]?.runAt) - Number(delivery.enqueuedAt)).toBeGreaterThanOrEqual(30 * dayMs);
  });
});

describe('a call that is probably a mistake', () => {
  const seconds = 1_800_000_000;

  it.each<[string, (queue: Queue) => Promise<unknown>]>([
    ['enqueue: runAt', (queue) => queue.enqueue(1, { runAt: seconds })],
    ['change: runAt', (queue) => queue.change('a', { runAt: new Date(seconds) })],
    ['enqueue: expiresAt', (queue) => queue.enqueueAll([{ value: 1, expiresAt: 5_000 }])],
    ['pause: until', (queue) => queue.pause({ until: seconds })],
  ])('%s rejects seconds or a duration, before any I/O', async (option, call) => {
    await using world = await World.open();
    const client = await world.client();
    const { length } = world.calls(client);

    await expect(call(client.queue('q'))).rejects.toThrow(errorMatching(RangeError, option));

    expect(world.calls(client)).toHaveLength(length);
  });

  it('does not include a time in the past, or 0', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    for (const runAt of [0, Date.UTC(2020, 0)]) await queue.enqueue(1, { runAt });

    expect(await queue.inspect()).toMatchObject({ ready: 2 });
  });
});

it.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['options of all jobs', (queue) => queue.enqueueAll([], { priority: 1 } as object)],
  ['a bare signal', (queue) => queue.pause(new AbortController().signal as object)],
  ['a bare group', (queue) => queue.pause('acme' as never)],
  ['a misspelled group', (queue) => queue.deadLetters.retryAll({ groupId: 'acme' } as object)],
  ['a controller', (queue) => queue.resume({ signal: new AbortController() } as object)],
  ['the index of map', (queue) => queue.cancel('a', 0 as never)],
])('a call with %s is rejected before any I/O', async (_, call) => {
  await using world = await World.open();
  const client = await world.client();
  const { length } = world.calls(client);

  await expect(call(client.queue('q'))).rejects.toThrow(TypeError);

  expect(world.calls(client)).toHaveLength(length);
});

it.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['delayMs', (queue) => queue.enqueue(1, { delay: 1 } as object)],
  ['id', (queue) => queue.enqueue(1, { jobId: 'a' } as object)],
  ['timeZone', (queue) => queue.schedule('s', { cron: '@daily', timezone: 'CET' } as never)],
])('a near miss of %s gets a suggestion', async (option, call) => {
  await using world = await World.open();

  await expect(call((await world.client()).queue('q'))).rejects.toThrow(`Did you mean ${option}?`);
});
