import { describe, expect, it } from 'vitest';
import type { Conclave, Queue, QueueOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

type Consume = (queue: Queue, run: (id: string) => void, signal: AbortSignal) => Promise<void>;

const onError = (): void => {};
const consumers: Record<string, Consume> = {
  work: (queue, run, signal) => queue.work(({ id }) => run(id), { signal, onError }),
  prefetch: (queue, run, signal) => queue.work(({ id }) => run(id), { signal, onError, prefetch: 4 }),
  workBatches: (queue, run, signal) =>
    queue.workBatches((jobs) => jobs.forEach(({ id }) => run(id)), { signal, onError, maxBatchSize: 1 }),
  receive: async (queue, run, signal) => {
    for (;;) {
      const job = await queue.receive({ signal });
      run(job.id);
      await job.ack();
    }
  },
};

interface Fixture {
  readonly client: Conclave;
  readonly producer: Queue;
  readonly queue: Queue;
}

/** Enqueues the jobs `a` and `b`. The first validation never ends. */
async function open(world: World, options: QueueOptions = {}): Promise<Fixture> {
  const producer = (await world.client()).queue('q');
  await producer.enqueueAll(['a', 'b'].map((id) => ({ id, value: id, attempts: 1 })));
  let calls = 0;
  const validate = (value: unknown): Promise<{ value: unknown }> =>
    new Promise((resolve) => calls++ > 0 && resolve({ value }));
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const client = await world.client();
  return { client, producer, queue: client.queue('q', { ...options, schema }) };
}

describe.each(Object.entries(consumers))('a validation that hangs in %s', (_, consume) => {
  type Interrupt = (fixture: Fixture & { world: World; stop: AbortController }) => unknown;
  it.each<[string, Interrupt, object, string]>([
    ['timeoutMs', ({ world }) => world.advance(5_000), { state: 'dead', reason: 'failed' }, 'b'],
    ['cancel', ({ producer }) => producer.cancel('a'), { state: 'cancelled' }, 'b'],
    ['forceRelease', ({ producer }) => producer.forceRelease('a'), { state: 'completed' }, 'ab'],
    ['a lost session', ({ world, client }) => world.expireSession(client), { state: 'completed' }, 'ab'],
    ['its signal', ({ stop }) => stop.abort(), { state: 'ready', failures: 0, crashes: 0 }, ''],
    [
      'a shutdown',
      ({ world, client }) => world.run(client.shutdown(), { limitMs: 100 }),
      { state: 'ready', failures: 0, crashes: 0 },
      '',
    ],
  ])('is ended by %s', async (_, end, job, handled) => {
    await using world = await World.open();
    const fixture = await open(world, { timeoutMs: 5_000 });
    const stop = new AbortController();
    const ran: string[] = [];
    void outcome(consume(fixture.queue, (id) => ran.push(id), stop.signal));
    await world.advance(100);
    await end({ ...fixture, world, stop });
    await world.advance(3_000);
    expect(await fixture.producer.get('a')).toMatchObject(job);
    expect(ran.sort().join('')).toBe(handled);
  });
});

describe('a validation that outlasts its call', () => {
  it('keeps its job and permit for 10 s after receive has timed out', async () => {
    await using world = await World.open();
    const { queue, producer } = await open(world, { maxRunning: 1 });
    void outcome(queue.receive({ timeoutMs: 100 }));
    await world.advance(10_000);
    expect(await producer.get('a')).toMatchObject({ state: 'running' });
    await using job = await world.run(queue.receive({ timeoutMs: 200 }));
    expect(job).toMatchObject({ id: 'a', attempt: 1 });
  });

  it('does not keep the permits of other calls', async () => {
    await using world = await World.open();
    const { queue, producer } = await open(world, { maxRunning: 2 });
    await producer.cancel('b');
    void outcome(queue.receive({ timeoutMs: 100 }));
    await world.advance(200);
    await world.run(outcome(queue.receive({ timeoutMs: 100 })));
    await producer.enqueue('c');
    await using job = await world.run(queue.receive({ timeoutMs: 100 }));
    expect(job.value).toBe('c');
  });

  it('still times out while its batch worker is busy', async () => {
    await using world = await World.open();
    const { client, queue, producer } = await open(world, { timeoutMs: 3_000 });
    void queue.workBatches(() => world.sleep(client, 500), { onError, maxBatchSize: 2 });
    await world.advance(3_100);
    expect(await producer.get('a')).toMatchObject({ state: 'dead' });
    expect(await producer.get('b')).toMatchObject({ state: 'completed' });
  });
});
