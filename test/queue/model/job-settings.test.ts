import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { jobType, prefix, type Queue, type QueueOptions } from '../../../src/index.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { World } from '../../../src/testing/index.js';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const onError = (): void => {};

async function open(world: World, producer: QueueOptions, worker: QueueOptions): Promise<[Queue, Queue]> {
  return [(await world.client()).queue('q', producer), (await world.client()).queue('q', worker)];
}

/** Each way to write the job `value`, given the producer's queue. */
const writers: Readonly<Record<string, (queue: Queue, value: unknown) => Promise<unknown>>> = {
  enqueue: (queue, value) => queue.enqueue(value),
  enqueueAll: (queue, value) => queue.enqueueAll([{ value }]),
  enqueueFlow: (queue, value) => queue.enqueueFlow([{ id: 'j', value }]),
  schedule: (queue, value) => queue.schedule('s', { everyMs: 20_000 }, value),
  replace: async (queue, value) => {
    await queue.enqueue(value, { id: 'j', attempts: 9 });
    await queue.enqueue(value, { id: 'j', replace: true });
  },
  nextJob: async (queue, value) => {
    await queue.enqueue(value);
    await (await queue.receive()).ack(undefined, { next: queue.nextJob(value) });
  },
};

describe('attempts and backoff', () => {
  async function countAttempts(world: World, worker: Queue): Promise<number> {
    let attempts = 0;
    const fail = (): never => {
      attempts++;
      throw new Error('no');
    };
    void worker.work(fail, { onError });
    await world.advance(30_000);
    return attempts;
  }

  it.each([
    [{}, {}, 3],
    [{}, { attempts: 1 }, 1],
    [{}, { attempts: 5, backoff: { maxMs: 10 } }, 5],
    [{ attempts: 2 }, { attempts: 1 }, 2],
    [{ attempts: 3 }, { attempts: 1 }, 3],
    [{ attempts: 2 }, { backoff: { minMs: hourMs } }, 1],
    [{ backoff: {} }, { backoff: { minMs: hourMs } }, 1],
    [{ backoff: { maxMs: 10 } }, { attempts: 4, backoff: { minMs: hourMs } }, 4],
  ])('of a producer with %j and a worker with %j allow %i attempts in 30 s', async (left, right, count) => {
    await using world = await World.open();
    const [producer, worker] = await open(world, left, right);
    await producer.enqueue('x');
    expect(await countAttempts(world, worker)).toBe(count);
  });

  it.each(Object.entries(writers))('of the worker apply to a job from %s', async (_, write) => {
    await using world = await World.open();
    const [producer, worker] = await open(world, {}, { attempts: 1 });
    await world.run(write(producer, 'x'));
    expect(await countAttempts(world, worker)).toBe(1);
  });

  it('of a stored job that does not say who set them count as set by the producer', async () => {
    await using world = await World.open();
    const [producer, worker] = await open(world, {}, { attempts: 1, backoff: { minMs: hourMs } });
    await producer.enqueue('x', { id: 'j' });
    const key = 'conclave/queue/q/job/j';
    const body = JSON.parse(new TextDecoder().decode((await world.store.get(key)).kvs[0]?.value)) as object;
    await world.store.put(key, JSON.stringify({ ...body, unset: undefined }));
    expect(await countAttempts(world, worker)).toBe(3);
  });

  it('are those of the current worker, which get reports', async () => {
    await using world = await World.open();
    const [producer, patient] = await open(world, {}, { attempts: 10 });
    const strict = (await world.client()).queue('q', { attempts: 1 });
    await producer.enqueue('x', { id: 'j' });

    const first = await patient.receive();
    await first.step('s', () => 1);
    expect(await producer.get('j')).toMatchObject({ state: 'running', maxAttempts: 10 });
    await first.retry({ delayMs: 0 });
    expect(await producer.get('j')).toMatchObject({ state: 'ready', maxAttempts: 10 });
    const second = await producer.receive();
    expect(await producer.get('j')).toMatchObject({ state: 'running', maxAttempts: 3 });
    await second.release();
    const last = await strict.receive();
    expect([first.isLastAttempt, last.isLastAttempt]).toEqual([false, true]);
    await last.retry();
    expect(await producer.get('j', { details: true })).toMatchObject({ state: 'dead', maxAttempts: 1 });

    await producer.deadLetters.retry('j');
    await patient.receive();
    expect(await producer.get('j')).toMatchObject({ maxAttempts: 10 });
  });

  it('of the worker do not count its crashes', async () => {
    await using world = await World.open();
    const [client, crashing] = [await world.client(), await world.client({ sessionTtlMs: 3_000 })];
    const queue = client.queue('q', { attempts: 1 });
    await client.queue('q').enqueue('x');
    await crashing.queue('q', { attempts: 1 }).receive();
    world.crash(crashing);
    expect(await world.run(queue.receive())).toMatchObject({ attempt: 2, isLastAttempt: true });
  });
});

describe('keepMs', () => {
  /** Returns the TTL of the only outcome, without its margin, or 0 if there is none. */
  async function keptMs(world: World): Promise<number> {
    const reads = ['result', 'cancelled'].map((kind) => world.store.get(prefix(`conclave/queue/q/${kind}/`)));
    const [kv] = (await Promise.all(reads)).flatMap(({ kvs }) => kvs);
    if (!kv) return 0;
    return Math.round((await world.store.lease.timeToLive(kv.lease)).grantedTtlSeconds / 1.1 / 60) * minuteMs;
  }

  it.each([
    [{}, {}, hourMs],
    [{ keepMs: 24 * hourMs }, {}, 24 * hourMs],
    [{ keepMs: 0 }, {}, 0],
    [{ keepMs: 24 * hourMs }, { keepMs: hourMs }, hourMs],
    [{}, { keepMs: minuteMs }, minuteMs],
  ])('of a producer with %j and a worker with %j retains an id for %i ms', async (left, right, ms) => {
    await using world = await World.open();
    const [producer, worker] = await open(world, left, right);
    await producer.enqueue('x', { id: 'j' });
    await (await worker.receive()).ack();
    expect(await keptMs(world)).toBe(ms);
    expect((await producer.enqueue('x', { id: 'j' })).created).toBe(ms === 0);
  });

  it.each(Object.entries(writers))('of the producer applies to a job from %s', async (_, write) => {
    await using world = await World.open();
    const [producer, worker] = await open(world, { keepMs: minuteMs }, {});
    await world.run(write(producer, 'x'));
    await (await world.run(worker.receive())).ack('result');
    expect(await keptMs(world)).toBe(minuteMs);
  });

  it('of the producer applies to a job that an operator cancels', async () => {
    await using world = await World.open();
    const [producer, operator] = await open(world, { keepMs: minuteMs }, {});
    await producer.enqueue('x', { id: 'j' });
    await operator.cancel('j');
    expect(await keptMs(world)).toBe(minuteMs);
  });

  it('of the producer applies to a canceled job whose worker is lost', async () => {
    await using world = await World.open();
    const [producer, other] = await open(world, { keepMs: 5 * minuteMs }, {});
    const crashing = await world.client({ sessionTtlMs: 3_000 });
    await producer.enqueue('x', { id: 'j' });
    await crashing.queue('q').receive();
    world.crash(crashing);
    await other.cancel('j');
    void other.work(() => {});
    await world.advance(30_000);
    expect(await keptMs(world)).toBe(5 * minuteMs);
  });

  it('of the producer makes the worker store the ages of long-lived outcomes', async () => {
    await using world = await World.open();
    const [producer, worker] = await open(world, { keepMs: 24 * hourMs }, {});
    void worker.work(() => {});
    await world.advance(minuteMs);
    await producer.enqueue('x', { id: 'j' });
    await world.advance(minuteMs);
    const [ages] = (await world.store.get(new QueueLayout('conclave', 'q').ages)).kvs;
    expect((await world.store.lease.timeToLive(ages?.lease ?? 0n)).grantedTtlSeconds).toBeGreaterThan(86_400);
  });
});

describe('a value that the schema of the worker rejects', () => {
  const old = { schema: z.enum(['en']) };
  const current = { schema: z.enum(['en', 'de']) };

  /** Runs an old worker, and returns the number of dead letters. */
  async function deadAfter(world: World, worker: Queue, ms: number): Promise<number> {
    void worker.work(() => {}, { onError });
    await world.advance(ms);
    return (await worker.inspect()).dead;
  }

  it.each(Object.entries(writers))('waits for a newer worker if %s validated it', async (_, write) => {
    await using world = await World.open();
    const [producer, worker] = await open(world, current, { ...old, attempts: 1 });
    await world.run(write(producer, 'de'));

    expect(await deadAfter(world, worker, 30_000)).toBe(0);
  });

  it('reaches that worker with all of its attempts', async () => {
    await using world = await World.open();
    const [producer, worker] = await open(world, current, old);
    await producer.enqueue('de');
    await world.run(worker.receive({ timeoutMs: 10_000 }).catch(() => {}));

    expect(await world.run(producer.receive())).toMatchObject({ value: 'de', attempt: 1 });
  });

  it('is dead-lettered after an hour', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q', current).enqueue('de');
    const worker = client.queue('q', old) as Queue;
    expect(await deadAfter(world, worker, 5_000)).toBe(0);

    world.jumpWall(client, hourMs);

    expect(await deadAfter(world, worker, 2 * minuteMs)).toBe(1);
  });

  it.each([
    ['no schema', {}, current, 0],
    ['a schema', current, {}, 1],
  ])('follows change, after a producer with %s', async (_name, first, second, dead) => {
    await using world = await World.open();
    const [producer, changer] = await open(world, first, second);
    await producer.enqueue('en', { id: 'j' });
    await changer.change('j', { value: 'de' });
    await producer.change('j', { priority: 1 });

    expect(await deadAfter(world, (await world.client()).queue('q', old) as Queue, 10_000)).toBe(dead);
  });

  it.each([
    ['with', jobType(z.object({ to: z.number() })), 0],
    ['without', jobType(), 1],
  ])('depends on whether its type was declared %s a schema', async (_name, mail, dead) => {
    await using world = await World.open();
    const client = await world.client();
    const value = { type: 'mail', to: 1 } as const;
    await client.queue('q', { types: { mail } }).enqueue(value);
    const worker = client.queue('q', { types: { mail: jobType(z.object({ to: z.string() })) } });

    void worker.work({ mail: () => {} }, { onError });

    await world.advance(10_000);
    expect((await worker.inspect()).dead).toBe(dead);
  });
});
