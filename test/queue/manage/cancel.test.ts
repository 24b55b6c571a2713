import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

const hourMs = 3_600_000;

describe('a job that is canceled while it waits', () => {
  it.each([
    ['for its turn', {}],
    ['for its time', { delayMs: hourMs }],
    ['for others of its group', { group: 'ann' }],
  ])('%s frees its id and is reported as canceled', async (_, options) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('of the group', { group: 'ann' });
    await queue.enqueue('first', { id: 'job', ...options });
    const waiting = queue.waitFor('job');
    await world.settle();

    expect(await queue.cancel('job')).toBe('waiting');

    expect(await world.run(waiting)).toEqual({ state: 'cancelled' });
    expect(await queue.waitFor('job')).toEqual({ state: 'cancelled' });
    expect(await queue.get('job')).toMatchObject({ state: 'cancelled' });
    expect(await queue.enqueue('second', { id: 'job', priority: 9 })).toEqual({ id: 'job', created: true });
    const delivery = await queue.receive();
    expect(delivery.value).toBe('second');
    await delivery.ack('done');
    expect(await queue.waitFor('job')).toEqual({ state: 'completed', result: 'done' });
    expect(await queue.enqueue('third', { id: 'job' })).toMatchObject({ created: false });
  });

  it('is forgotten together with the next job that uses its id', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q').enqueue('x', { id: 'job' });
    await client.queue('q').cancel('job');
    const queue = client.queue('q', { keepMs: 0 });
    await queue.enqueue('x', { id: 'job' });
    await (await queue.receive()).ack();
    await expect(queue.waitFor('job')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('needs no lease of its own, even if each call creates a new queue object', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q').enqueue('x', { id: 'first' });
    const before = world.calls(client).length;
    for (const id of ['a', 'b', 'c', 'd']) {
      await client.queue('q').enqueue('x', { id });
      await client.queue('q').cancel(id);
    }
    const granted = world
      .calls(client)
      .slice(before)
      .filter(({ method }) => method === 'leaseGrant');
    expect(granted).toHaveLength(1);
  });
});

it('a job that is acknowledged after a cancel is reported as completed, even without a result or an explicit id', async () => {
  await using world = await World.open();
  const [producer, worker] = [await world.client(), await world.client()];
  const { id } = await producer.queue('q').enqueue('x');
  const ended = producer.queue('q').waitFor(id);
  const delivery = await worker.queue('q').receive();
  expect(await producer.queue('q').cancel(id)).toBe('running');
  await world.run(delivery.ack());
  expect(await world.run(ended)).toEqual({ state: 'completed', result: undefined });
});
