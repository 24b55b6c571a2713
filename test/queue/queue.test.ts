import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it } from 'vitest';
import { prefix } from '../../src/index.js';
import { World } from '../../src/testing/world.js';
import { maintainers } from './stored.js';

describe('a queue', () => {
  it('delivers jobs in the order in which they were enqueued', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    for (const value of ['a', 'b', 'c']) await queue.enqueue(value);
    const received: unknown[] = [];
    for (let i = 0; i < 3; i++) {
      const delivery = await queue.receive();
      received.push(delivery.value);
      await delivery.ack();
    }
    expect(received).toEqual(['a', 'b', 'c']);
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [], dead: 0 });
  });

  it('delivers a job to a waiting worker', async () => {
    await using world = await World.open();
    const worker = await world.client();
    const producer = await world.client();
    const receiving = worker.queue('q').receive();
    await world.settle();
    await producer.queue('q').enqueue({ x: 1 });
    await world.advance(1_000);
    const delivery = await receiving;
    expect(delivery.value).toEqual({ x: 1 });
    expect(delivery.attempt).toBe(1);
    await delivery.ack();
    await expect(delivery.retry()).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  // guarantees.md: worker-crash
  it('redelivers the job of a crashed worker to another worker', async () => {
    await using world = await World.open();
    const worker = await world.client({ sessionTtlMs: 5_000 });
    const other = await world.client();
    await other.queue('q').enqueue('x');
    await worker.queue('q').receive();
    await world.settle();
    const next = other.queue('q').receive();
    world.crash(worker);
    await world.advance(10_000);
    const delivery = await next;
    expect(delivery.attempt).toBe(2);
    await delivery.ack();
  });

  it('retries a failed job after a backoff and eventually dead-letters it', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 2 });
    const stop = new AbortController();
    const attempts: number[] = [];
    const working = queue.work(
      (delivery) => {
        attempts.push(delivery.attempt);
        throw new Error('no');
      },
      { signal: stop.signal },
    );
    await queue.enqueue('x', { id: 'one' });
    await world.advance(5_000);
    expect(attempts).toEqual([1, 2]);
    stop.abort();
    await world.advance(100);
    await working;
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [], dead: 1 });
    expect(await queue.enqueue('x', { id: 'one' })).toEqual({ id: 'one', created: false, reason: 'dead' });
  });

  it('runs no more jobs of a group than the group has slots', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { groupConcurrency: 2 });
    let running = 0;
    let peak = 0;
    const stop = new AbortController();
    const done: unknown[] = [];
    await queue.enqueueAll(Array.from({ length: 10 }, (_, i) => ({ value: i, group: 'g' })));
    const working = queue.work(
      async (delivery) => {
        peak = Math.max(peak, ++running);
        await world.sleep(client, 10);
        running--;
        done.push(delivery.value);
      },
      { concurrency: 5, signal: stop.signal },
    );
    await world.advance(2_000);
    expect(done).toHaveLength(10);
    expect(peak).toBe(2);
    stop.abort();
    await working;
  });
});

describe('work', () => {
  it('publishes the error of a handler on the diagnostics channel', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 1 });
    const reported: unknown[] = [];
    const listen = (message: unknown): void => void reported.push(message);
    subscribe('conclave:job-failed', listen);
    const stop = new AbortController();
    const error = new Error('no');
    const working = queue.work(
      () => {
        stop.abort();
        throw error;
      },
      { signal: stop.signal },
    );
    await queue.enqueue('x', { id: 'one' });
    await world.advance(1_000);
    await working;
    unsubscribe('conclave:job-failed', listen);
    // The worker was stopping, so the job was returned to the queue and did not fail.
    expect(reported).toEqual([]);

    subscribe('conclave:job-failed', listen);
    const again = new AbortController();
    const workingAgain = queue.work(
      () => {
        throw error;
      },
      { signal: again.signal, onError: () => again.abort() },
    );
    await world.advance(1_000);
    await workingAgain;
    unsubscribe('conclave:job-failed', listen);
    expect(reported).toEqual([
      { namespace: 'conclave', queue: 'queue "q"', queueName: 'q', id: 'one', attempt: 1, error },
    ]);
  });
});

describe('enqueue with a delay', () => {
  it('does not deliver the job before the delay has elapsed', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { delayMs: 60_000 });
    const receiving = queue.receive();
    await world.advance(59_000);
    expect(await queue.inspect()).toMatchObject({ delayed: 1 });
    await world.advance(2_000);
    await (await receiving).ack();
  });

  it.each([[{ delayMs: -Infinity }], [{ delayMs: NaN }], [{ delayMs: 1, runAt: 1 }]])(
    'rejects %j before any request',
    async (options) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q');
      await expect(queue.enqueue('x', options)).rejects.toThrow(/delayMs/);
    },
  );
});

describe('many objects for the same queue in one process', () => {
  it('share one maintenance ticket', async () => {
    await using world = await World.open();
    const client = await world.client();
    for (let i = 0; i < 5; i++) {
      await client.queue('q').enqueue(i);
      await (await client.queue('q').receive()).ack();
    }
    await world.settle();
    expect((await world.store.get(prefix(`conclave/queue/q/${maintainers()}`))).count).toBe(1);
  });
});

describe('receive with timeoutMs 0', () => {
  it('distinguishes an unreachable etcd from an empty queue in its error', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const whenEmpty = await queue.receive({ timeoutMs: 0 }).catch((error: unknown) => String(error));
    await queue.enqueue('x');
    world.partition(client);
    const reported = queue.receive({ timeoutMs: 0 }).catch((error: unknown) => String(error));
    await world.advance(20_000);
    expect(await reported).toMatch(/^WaitTimeoutError: /);
    const withoutNumbers = (text: unknown): string => String(text).replaceAll(/\d+/g, '');
    expect(withoutNumbers(await reported)).not.toBe(withoutNumbers(whenEmpty));
    world.heal(client);
  });
});
