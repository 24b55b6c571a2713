import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { idsOf } from '../listed-ids.js';
import { isRead } from '../requests.js';

describe('queue.clear', () => {
  // guarantees.md: no-job-lost
  it('removes waiting jobs but not running or dead-letter jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('runs');
    const running = await queue.receive();
    await queue.enqueueAll(Array.from({ length: 100 }, (_, value) => ({ value, delayMs: value % 2 })));
    for (const id of ['a', 'b']) await queue.enqueue(id, { id, group: 'ann' });
    await world.settle();

    expect(await queue.clear()).toBe(102);
    expect(await queue.inspect()).toMatchObject({ ready: 0, delayed: 0, grouped: 0, running: [{}] });
    await running.ack();
    await queue.enqueue('again', { id: 'a', group: 'ann' }); // the id and the group slot are free
    expect((await world.run(queue.receive())).id).toBe('a');
  });

  it('also removes grouped jobs that are promoted concurrently', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueueAll(Array.from({ length: 120 }, (_, value) => ({ value, group: `g${value % 3}` })));
    await world.settle();
    world.latency(client, { replyMs: 5 });

    expect(await world.run(queue.clear())).toBe(120);
    await world.advance(1_000);
    expect(await world.run(queue.inspect())).toMatchObject({ ready: 0, grouped: 0 });
  });

  it('keeps recent jobs with olderThanMs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('old', { id: 'old' });
    await world.advance(60_000);
    await queue.enqueue('new', { id: 'new' });
    expect(await queue.clear({ olderThanMs: 30_000 })).toBe(1);
    expect(await idsOf(queue, 'ready')).toEqual(['new']);
  });
});

it('counts both a job and its pending next run if the response to the first removal is lost', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('first', { id: 'j' });
  const delivery = await queue.receive();
  await queue.enqueue('next', { id: 'j', replace: true });
  await delivery.release();
  await world.settle();
  world.dropReply(client, { method: 'txn', where: (request) => !isRead(request) });

  expect(await world.run(queue.clear())).toBe(2);
  expect(await queue.get('j')).toBeUndefined();
});
