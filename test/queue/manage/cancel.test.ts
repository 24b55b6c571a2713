import { describe, expect, it } from 'vitest';
import type { KeyValue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { isReclaim } from '../requests.js';

const hourMs = 3_600_000;

const grants = (world: World, client: Parameters<World['calls']>[0]): number =>
  world.calls(client).filter(({ method }) => method === 'leaseGrant').length;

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
    expect(await queue.get('job')).toBeUndefined();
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

describe('a cancel', () => {
  it('whose session is lost before it arrives succeeds in the next session, which stays alive', async () => {
    await using world = await World.open();
    const worker = await world.client({ sessionTtlMs: 60_000 });
    const client = await world.client({ sessionTtlMs: 12_000 });
    await client.queue('q').enqueue('x', { id: 'one' });
    const delivery = await worker.queue('q').receive();
    world.lagWatches(client, 5_000); // so that the client does not notice that its session has expired
    await world.expireSession(client);
    const before = grants(world, client);

    expect(await world.run(client.queue('q').cancel('one'))).toBe('running');
    const hold = await client.mutex('m').acquire();
    await world.advance(20_000);

    expect(hold.isHeld()).toBe(true);
    expect(grants(world, client)).toBe(before + 1);
    expect(delivery.isCancelled).toBe(true);
  });

  it('of a waiting job keeps the session if the result lease was revoked', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const hold = await client.mutex('m').acquire();
    await queue.enqueue('x', { id: 'one' });
    await queue.enqueue('y', { id: 'two' });
    await queue.cancel('one');
    const [result] = (await world.store.get('conclave/queue/q/cancelled/one')).kvs;
    await world.store.lease.revoke((result as KeyValue).lease);

    expect(await world.run(queue.cancel('two'))).toBe('waiting');
    expect(hold.isHeld()).toBe(true);
    expect(await queue.waitFor('two')).toEqual({ state: 'cancelled' });
  });

  it('is not lost if it arrives between the read and the write that recover the job of a lost worker', async () => {
    await using world = await World.open();
    const worker = await world.client({ sessionTtlMs: 12_000 });
    const other = await world.client({ sessionTtlMs: 12_000 });
    const third = await world.client();
    await other.queue('q').enqueue('x', { id: 'one' });
    await worker.queue('q').receive();
    const next = outcome(other.queue('q').receive({ timeoutMs: 30_000 }));
    await world.advance(1_000);
    let cancelled: Promise<unknown> | undefined;
    world.delayRequest(other, {
      method: 'txn',
      where: (request) => {
        if (!isReclaim(request)) return false;
        cancelled ??= third.queue('q').cancel('one');
        return true;
      },
      ms: 1_000,
      isSilent: true,
    });

    await world.expireSession(worker);
    await world.advance(35_000);

    expect(await cancelled).toBe('running');
    expect(await next).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await other.queue('q').waitFor('one')).toEqual({ state: 'cancelled' });
  });
});
