import { describe, expect, it } from 'vitest';
import type { Queue, QueueOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const notFound = { code: 'NOT_FOUND' };

async function open(world: World, options: QueueOptions = {}) {
  const client = await world.client();
  return { client, queue: client.queue('q', options), other: (await world.client()).queue('q', options) };
}

async function complete(queue: Queue): Promise<void> {
  await (await queue.receive()).ack();
}

describe('waitFor, for a job that finished without storing an outcome', () => {
  it('reports the jobs that any Queue object of this client enqueued', async () => {
    await using world = await World.open();
    const { client, queue, other } = await open(world);
    const ids = (await queue.enqueueAll([{ value: 1 }, { value: 2 }])).map(({ id }) => id);
    await complete(other);
    await complete(other);

    for (const id of ids) {
      expect(await client.queue('q').waitFor(id, { timeoutMs: 0 })).toEqual({ state: 'completed' });
      await expect(other.waitFor(id)).rejects.toMatchObject(notFound);
      await expect(client.queue('r').waitFor(id)).rejects.toMatchObject(notFound);
    }
  });

  it('rejects if the history is compacted', async () => {
    await using world = await World.open();
    const { queue, other } = await open(world);
    const { id } = await queue.enqueue(1);
    await complete(other);
    world.compact();

    await expect(queue.waitFor(id)).rejects.toMatchObject(notFound);
  });

  it.each<[string, QueueOptions, { id?: string }]>([
    ['keepMs is 0', { keepMs: 0 }, {}],
    ['it has an id, and etcd was over quota', {}, { id: 'a' }],
  ])('rejects if its result was dropped because %s', async (_, options, jobOptions) => {
    await using world = await World.open();
    const { client, other } = await open(world);
    const queue = client.queue('q', options);
    const { id } = await queue.enqueue(1, jobOptions);
    const job = await other.receive();
    world.engine.noSpace = options.keepMs === undefined;
    await world.run(job.ack({ findings: 3 }));
    world.engine.noSpace = false;

    await expect(queue.waitFor(id)).rejects.toMatchObject(notFound);
  });

  it('reports a retried dead letter by its last run, and a dropped one not at all', async () => {
    await using world = await World.open();
    const { queue, other } = await open(world);
    const [retried, dropped] = await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
    await (await other.receive()).fail('no');
    await (await other.receive()).fail('no');
    await other.deadLetters.drop(dropped!.id);
    await other.deadLetters.retry(retried!.id);
    await complete(other);

    expect(await queue.waitFor(retried!.id)).toEqual({ state: 'completed' });
    await expect(queue.waitFor(dropped!.id)).rejects.toMatchObject(notFound);
  });

  it('reports the latest enqueue of an id, even if it created nothing', async () => {
    await using world = await World.open();
    const { queue, other } = await open(world, { keepMs: 0 });
    await queue.enqueue(1, { id: 'a' });
    await complete(other);
    await other.enqueue(2, { id: 'a' });
    await queue.enqueue(3, { id: 'a' });
    await other.cancel('a');

    expect(await queue.waitFor('a')).toEqual({ state: 'cancelled' });
  });

  it('reports the next run that replace requested', async () => {
    await using world = await World.open();
    const { queue, other } = await open(world, { keepMs: 0 });
    await queue.enqueue(1, { id: 'a' });
    const running = await other.receive();
    await queue.enqueue(2, { id: 'a', replace: true });
    await running.ack();
    await world.advance(1_000);
    await other.cancel('a');

    expect(await queue.waitFor('a')).toEqual({ state: 'cancelled' });
  });

  it('remembers the last 10,000 jobs', async () => {
    await using world = await World.open({ trace: false });
    const { client, queue, other } = await open(world);
    const [forgotten, remembered] = await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
    await complete(other);
    await complete(other);
    await client.queue('r').enqueueAll(Array.from({ length: 9_999 }, (_, value) => ({ value })));

    await expect(queue.waitFor(forgotten!.id)).rejects.toMatchObject(notFound);
    expect(await queue.waitFor(remembered!.id)).toEqual({ state: 'completed' });
  });
});
