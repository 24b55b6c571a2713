import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

/** A handler that never returns, like a read from a socket without a timeout. */
const hang = (): Promise<never> => new Promise(() => {});

describe('a job with a timeout', () => {
  it.each([
    ['of its own', {}, { timeoutMs: 5_000 }],
    ['of the queue of its worker', { timeoutMs: 5_000 }, {}],
    ['of its own, which takes precedence', { timeoutMs: 3_600_000 }, { timeoutMs: 5_000 }],
  ])(
    '%s fails 10 s after the timeout if its handler hangs, and its group continues',
    async (_, queueOptions, jobOptions) => {
      await using world = await World.open();
      const [producer, worker] = [await world.client(), await world.client()];
      const stop = new AbortController();
      const errors: string[] = [];
      const seen: unknown[] = [];
      const queue = worker.queue('q', { ...queueOptions, attempts: 1 });
      const working = queue.work(
        ({ value, signal }) => {
          signal.addEventListener('abort', () => seen.push(signal.reason));
          return value === 'hangs' ? hang() : value;
        },
        {
          concurrency: 2,
          signal: stop.signal,
          onError: (error, job) => errors.push(`${job?.id}: ${String(error)}`),
        },
      );
      const jobs = producer.queue('q', { attempts: 1 });
      await jobs.enqueue('hangs', { id: 'first', group: 'ann', ...jobOptions });
      await jobs.enqueue('ends', { id: 'second', group: 'ann', ...jobOptions });

      await world.advance(4_900);
      expect(seen).toEqual([]);
      await world.advance(200);
      expect(seen).toMatchObject([{ code: 'WAIT_TIMEOUT' }]);
      await world.advance(9_800);
      expect(await jobs.inspect()).toMatchObject({ running: [{ id: 'first' }], grouped: 1 });
      await world.advance(200);

      const error: unknown = expect.stringMatching(/^WaitTimeoutError: .*"first".*\b5000\b/);
      expect(await jobs.waitFor('first')).toEqual({ state: 'dead', reason: 'failed', error });
      expect(await world.run(jobs.waitFor('second'))).toEqual({ state: 'completed', result: 'ends' });
      expect(errors).toEqual([expect.stringMatching(/^first: WaitTimeoutError: /)]);
      stop.abort();
      await working;
    },
  );

  it('does not block its worker forever, because the worker abandons a handler that does not stop', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 1, timeoutMs: 1_000 });
    const stop = new AbortController();
    const working = queue.work(({ value }) => (value === 'hangs' ? hang() : value), {
      signal: stop.signal,
      drainTimeoutMs: 2_000,
    });
    await queue.enqueue('hangs', { id: 'first' });
    await queue.enqueue('ends', { id: 'second' });
    await world.advance(2_900);
    expect(await queue.inspect()).toMatchObject({ ready: 1, running: [], dead: 1 });
    await world.advance(200);
    expect(await queue.waitFor('second', { timeoutMs: 0 })).toEqual({ state: 'completed', result: 'ends' });
    stop.abort();
    await working;
  });

  it('is retried, and the caller of receive cannot settle the expired delivery', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { backoff: { minMs: 100, maxMs: 100 } });
    await queue.enqueue('x', { id: 'job', timeoutMs: 1_000 });
    const late = await queue.receive();
    await world.advance(1_500);
    expect(late.isHeld()).toBe(false);
    expect(late.signal.reason).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await outcome(late.ack())).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('timeoutMs') as unknown,
    });
    const again = await queue.receive();
    expect(again.attempt).toBe(2);
    await again.ack();
  });

  it('is rejected if the timeout is invalid', async () => {
    await using world = await World.open();
    const client = await world.client();
    for (const timeoutMs of [0, -1, Number.NaN, Infinity])
      expect(await outcome(client.queue('q').enqueue('x', { timeoutMs }))).toBeInstanceOf(RangeError);
    expect(() => client.queue('q', { timeoutMs: 0 })).toThrow(RangeError);
    expect(world.calls(client).filter(({ method }) => method === 'txn')).toEqual([]);
  });
});

describe('a canceled job', () => {
  it('finishes and lets its group continue, even if its handler never returns', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    const stop = new AbortController();
    const working = worker
      .queue('q')
      .work(({ value }) => (value === 'hangs' ? hang() : value), { signal: stop.signal });
    const queue = producer.queue('q');
    await queue.enqueue('hangs', { id: 'first', group: 'ann' });
    await queue.enqueue('ends', { id: 'second', group: 'ann' });
    await world.advance(60_000);

    expect(await queue.cancel('first')).toBe('running');
    await world.advance(11_000);

    expect(await queue.waitFor('first', { timeoutMs: 0 })).toEqual({ state: 'cancelled' });
    expect(await world.run(queue.waitFor('second'))).toEqual({ state: 'completed', result: 'ends' });
    stop.abort();
    await working;
  });
});

describe('a force-released job', () => {
  it('is redelivered and does not block its worker forever, even if its handler never returns', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const stop = new AbortController();
    const errors: string[] = [];
    const working = queue.work(({ attempt }) => (attempt === 1 ? hang() : 'done'), {
      signal: stop.signal,
      onError: (error) => errors.push(String(error)),
    });
    await queue.enqueue('x', { id: 'job' });
    await world.advance(100);
    expect(await queue.forceRelease('job', { reason: 'stuck' })).toBe(true);
    await world.advance(11_000);
    expect(await queue.waitFor('job', { timeoutMs: 0 })).toEqual({ state: 'completed', result: 'done' });
    expect(await queue.forceRelease('job')).toBe(false);
    expect(errors).toEqual([expect.stringContaining('stuck')]);
    stop.abort();
    await working;
  });
});
