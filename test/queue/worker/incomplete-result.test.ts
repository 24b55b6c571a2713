import { beforeEach, expect, it, vi } from 'vitest';
import type { Delivery, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { collectEventsUntil } from '../pair.js';

beforeEach(() => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  return () => warn.mockRestore();
});

it.each<[string, unknown, unknown, true | undefined]>([
  ['a bigint', [{ row: 7n }], undefined, true],
  ['too large', 'x'.repeat(900_000), undefined, true],
  ['a Set', { count: 1, to: new Set(['ann']) }, { count: 1, to: {} }, true],
  ['a promise', [Promise.resolve(1)], [{}], true],
  ['NaN', NaN, null, true],
  ['a Date and a function', { at: new Date(0), format() {} }, { at: '1970-01-01T00:00:00.000Z' }, undefined],
])('every reader knows whether a result with %s is incomplete', async (_, returned, result, flag) => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q', { keepRecent: 10 });
  const events = await collectEventsUntil(queue, 'completed');
  const { id } = await queue.enqueue('a job without a chosen id');
  const waiting = queue.waitFor(id);

  void queue.work(() => returned, { onError() {} });

  const outcomes: unknown[] = [
    await world.run(waiting),
    await queue.get(id),
    (await world.run(events())).at(-1),
    (await queue.jobs({ state: 'completed' })).jobs[0],
    (await queue.recent()).jobs[0],
  ];
  for (const outcome of outcomes as { result?: unknown; isResultIncomplete?: true }[])
    expect([outcome.result, outcome.isResultIncomplete]).toEqual([result, flag]);
});

it.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['receive', async (queue) => (await queue.receive()).ack(new Map([[1, 2]]))],
  ['a next job', async (queue) => (await queue.receive()).ack(new Set([1]), { next: queue.nextJob(2) })],
  ['a batch', (queue) => queue.workBatches(([job]) => job!.ack(new Set([1])), { untilEmpty: true })],
])('ack with %s completes the job and flags a result that JSON erases', async (_, complete) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue(1, { id: 'a' });

  await world.run(complete(queue));

  expect(await queue.waitFor('a')).toEqual({ state: 'completed', result: {}, isResultIncomplete: true });
});

it.each<[string, (job: Delivery, queue: Queue) => Promise<unknown>, string]>([
  ['lets the error escape', (job) => job.ack({ row: 7n }), 'completed'],
  ['lets the error about its size escape', (job) => job.ack('x'.repeat(900_000)), 'completed'],
  [
    'throws another error',
    (job) => job.ack(7n).catch((cause: unknown) => Promise.reject(new Error('no', { cause }))),
    'dead',
  ],
  ['passed a next job', (job, queue) => job.ack(7n, { next: queue.nextJob(2) }), 'dead'],
])(
  'a rejected ack completes the job only through its own error: the handler %s',
  async (_, handler, state) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q', { attempts: 1 });
    await queue.enqueue(1, { id: 'a' });
    const onError = vi.fn();

    await world.run(queue.work((job) => handler(job, queue), { untilEmpty: true, onError }));

    expect(await queue.waitFor('a')).toMatchObject(
      state === 'dead' ? { state } : { state, isResultIncomplete: true },
    );
    expect(onError).toHaveBeenCalledOnce();
  },
);

it('the error of an ack that escapes from a batch completes only that job', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { attempts: 1 });
  await queue.enqueueAll(['a', 'b'].map((id) => ({ id, value: 1 })));

  await world.run(queue.workBatches(([job]) => job!.ack(7n), { untilEmpty: true, onError() {} }));

  expect(await queue.waitFor('a')).toEqual({ state: 'completed', isResultIncomplete: true });
  expect(await queue.waitFor('b')).toMatchObject({ state: 'dead' });
});

it('progress stores what JSON keeps of a value, and does not flag the result', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue(1, { id: 'a' });
  const job = await queue.receive();

  await job.progress({ share: NaN, done: new Set([1]) });
  expect(await queue.get('a')).toMatchObject({ running: { progress: { share: null, done: {} } } });
  await job.ack();

  expect(await queue.waitFor('a')).toStrictEqual({ state: 'completed', result: undefined });
});
