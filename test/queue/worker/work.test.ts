import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import type { Delivery, QueueOptions, WorkOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

/**
 * Runs one job through `handler`, and returns the number of calls, the errors passed to `onError` and the
 * outcome.
 */
async function workOn(
  world: World,
  handler: (delivery: Delivery) => unknown,
  options: Omit<QueueOptions, 'schema'> = {},
): Promise<{ readonly calls: number; readonly errors: readonly string[]; readonly end: unknown }> {
  const queue = (await world.client()).queue('q', options);
  const stop = new AbortController();
  const errors: string[] = [];
  let calls = 0;
  const onError: WorkOptions['onError'] = (error, delivery) =>
    errors.push(`${delivery?.id}: ${String(error)}`);
  const working = queue.work(
    (delivery) => {
      calls++;
      return handler(delivery);
    },
    { signal: stop.signal, onError },
  );
  await queue.enqueue('x', { id: 'job' });
  const end = await world.run(queue.waitFor('job'), { limitMs: 600_000 });
  stop.abort();
  await working;
  return { calls, errors, end };
}

const circular: { self?: unknown } = {};
circular.self = circular;

describe('a handler that returns', () => {
  it.each([
    ['a bigint', 42n],
    ['a nested bigint', { count: 42n }],
    ['a circle', circular],
    ['an oversized value', 'x'.repeat(1_000_000)],
    ['a function', () => {}],
    [
      'an object whose toJSON throws',
      {
        toJSON: () => {
          throw new Error('no');
        },
      },
    ],
  ])('%s completes its job once, without a result, and onError is called', async (_, result) => {
    await using world = await World.open();
    const { calls, errors, end } = await workOn(world, () => result);
    expect(end).toEqual({ state: 'completed', result: undefined, isResultIncomplete: true });
    expect(calls).toBe(1);
    expect(errors).toEqual([expect.stringMatching(/^job: TypeError: .*"job"/)]);
  });

  it('an object and later mutates it stores the result as it was returned', async () => {
    await using world = await World.open();
    const result: { count: unknown } = { count: 1 };
    const { end } = await workOn(world, () => {
      queueMicrotask(() => queueMicrotask(() => queueMicrotask(() => (result.count = 2n))));
      return result;
    });
    expect(end).toEqual({ state: 'completed', result: { count: 1 } });
  });

  it('after acknowledging its job itself has its return value ignored', async () => {
    await using world = await World.open();
    const { errors, end } = await workOn(world, async (delivery) => {
      await delivery.ack('mine');
      return 42n;
    });
    expect(end).toEqual({ state: 'completed', result: 'mine' });
    expect(errors).toEqual([]);
  });
});

describe('a value that a handler throws', () => {
  it.each([
    ['an object', { code: 402, why: 'card refused' }, '{"code":402,"why":"card refused"}'],
    ['a list', [{ path: 'to' }], '[{"path":"to"}]'],
    ['an object that JSON cannot represent', { count: 1n }, '{ count: 1n }'],
    [
      'an object whose toJSON returns undefined',
      { toJSON: () => undefined, why: 1 },
      expect.stringContaining('why: 1'),
    ],
    ['a string', 'no', 'no'],
    ['an error', new RangeError('no'), 'RangeError: no'],
  ])('is stored as a string: %s', async (_, thrown: unknown, error: string) => {
    await using world = await World.open();
    const { end } = await workOn(
      world,
      () => {
        throw thrown;
      },
      { attempts: 1 },
    );
    expect(end).toEqual({ state: 'dead', reason: 'failed', error });
  });
});

it('a lost job is reported to onError', async () => {
  await using world = await World.open();
  const other = (await world.client()).queue('q');
  let isLost = false;
  const { calls, errors } = await workOn(world, async ({ id }) => {
    if (isLost) return;
    isLost = true;
    await other.forceRelease(id);
  });
  expect(calls).toBe(2);
  expect(errors).toEqual([expect.stringMatching(/^job: HoldLostError: /)]);
});

describe("a value that the worker's schema rejects", () => {
  const mail = z.object({ kind: z.literal('mail') });
  const any = z.object({ kind: z.enum(['mail', 'text']) });

  it('is a failed attempt, so that a newer worker gets the job during a rolling deploy', async () => {
    await using world = await World.open();
    const [old, next] = [await world.client(), await world.client()];
    const stop = new AbortController();
    const errors: unknown[] = [];
    const done: string[] = [];
    const onError = (error: unknown): void => void errors.push(error);
    const { signal } = stop;
    const working = [
      old
        .queue('q', { schema: mail })
        .work(({ value }) => done.push(`old ${value.kind}`), { signal, onError }),
    ];
    const queue = next.queue('q', { schema: any, attempts: 25 });
    await queue.enqueue({ kind: 'text' }, { id: 'new' });
    await queue.enqueue({ kind: 'mail' }, { id: 'old' });
    await world.advance(20_000);
    expect(done).toEqual(['old mail']);
    expect(errors.length).toBeGreaterThan(2);
    expect(errors[0]).toMatchObject({
      code: 'INVALID_VALUE',
      message: expect.stringContaining('"new"') as unknown,
    });

    working.push(queue.work(({ value }) => done.push(`new ${value.kind}`), { signal }));
    await world.run(queue.waitFor('new'), { limitMs: 3_600_000 });

    expect(done).toEqual(['old mail', 'new text']);
    stop.abort();
    await Promise.all(working);
  });

  it('dead-letters the job once its attempts are exhausted', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q', { attempts: 2 }).enqueue({ kind: 'text' }, { id: 'job' });
    const queue = client.queue('q', { schema: mail });
    const receiving = queue.receive().catch(() => {});
    await world.advance(10_000);
    const end = {
      state: 'dead',
      reason: 'unreadable',
      error: expect.stringContaining('InvalidValueError') as unknown,
    };
    expect(await queue.waitFor('job')).toEqual(end);
    expect(await queue.deadLetters.get('job')).toMatchObject({ attempts: 2 });
    await client.close();
    await receiving;
  });
});

describe('work', () => {
  it.each([
    ['has no toString', Object.create(null) as unknown],
    ['has a toString that returns no string', { toString: () => Symbol('text') }],
  ])('records a failure if the thrown value %s', async (_, thrown) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 1 });
    await queue.enqueue('x', { id: 'one' });
    const stop = new AbortController();
    const work = (): never => {
      throw thrown;
    };
    const working = outcome(queue.work(work, { signal: stop.signal }));
    await world.advance(1_000);

    expect(await queue.deadLetters.get('one')).toMatchObject({ reason: 'failed' });
    stop.abort();
    expect(await world.run(working)).toBeUndefined();
  });
});
