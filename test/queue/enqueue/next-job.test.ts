import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { errorMatching } from '../../support/error-matching.js';
import { isSettlement } from '../requests.js';
import { deleteClaim } from '../stored.js';

describe('a next job', () => {
  it('is enqueued into any queue by the transaction that acknowledges the previous job', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [orders, mails] = [client.queue('orders'), client.queue<{ to: string }>('mails')];
    await orders.enqueue('order', { id: 'one' });
    const delivery = await orders.receive();
    const before = world.revision;

    await delivery.ack('paid', {
      next: [
        mails.nextJob({ to: 'ann' }, { id: 'thanks' }),
        mails.nextJob({ to: 'ann' }, { id: 'survey', delayMs: 60_000 }),
        orders.nextJob('ship it', { group: 'ann' }),
      ],
    });

    expect(await orders.waitFor('one')).toEqual({ state: 'completed', result: 'paid' });
    const { kvs } = await world.store.get('conclave/queue/mails/job/thanks');
    expect(kvs[0]?.createRevision).toBe(before + 1n);
    expect(await mails.inspect()).toMatchObject({ ready: 1, delayed: 1 });
    const [mail, order] = [await mails.receive(), await world.run(orders.receive())];
    expect([mail.value, order.value]).toEqual([{ to: 'ann' }, 'ship it']);
    await Promise.all([mail.ack(), order.ack()]);
  });

  it('is enqueued once if the response is lost, and not at all if the claim was lost', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client({ sessionTtlMs: 12_000 }), await world.client()];
    const queue = client.queue('q');
    const mails = client.queue('mails');
    await queue.enqueueAll([{ value: 'a' }, { value: 'b' }]);
    const [first, second] = [await queue.receive(), await queue.receive()];
    world.dropReply(client, { method: 'txn', where: isSettlement });

    await world.run(first.ack(undefined, { next: mails.nextJob('after a') }));
    await deleteClaim(world, second);
    const late = await world.run(outcome(second.ack(undefined, { next: mails.nextJob('after b') })));

    expect(late).toMatchObject({ code: 'HOLD_LOST' });
    expect(await other.queue('mails').inspect()).toMatchObject({ ready: 1 });
    await (await world.run(queue.receive())).ack();
  });

  it('is validated before any request, and the delivery remains held if it is invalid', async () => {
    await using world = await World.open();
    const [client, outsider] = [await world.client(), await world.client()];
    const queue = client.queue('q');
    await queue.enqueue('x');
    const delivery = await queue.receive();
    const big = 'x'.repeat(300_000);
    for (const next of [
      queue.nextJob(1n),
      queue.nextJob('x', { priority: 10 }),
      queue.nextJob('x', { id: 'a', replace: true }),
      outsider.queue('q').nextJob('x'),
      [queue.nextJob('x', { id: 'a' }), queue.nextJob('y', { id: 'a' })],
      [queue.nextJob(big), queue.nextJob(big)],
      Array.from({ length: 41 }, () => queue.nextJob('x')),
      { value: 'x' } as never,
    ]) {
      const rejected = await outcome(delivery.ack(undefined, { next }));
      expect(rejected instanceof TypeError || rejected instanceof RangeError, String(rejected)).toBe(true);
    }
    expect(delivery.isHeld()).toBe(true);
    await delivery.ack();
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [] });
  });

  it('is not lost while etcd is over quota, because the previous job completes only once there is space', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue('x');
    const delivery = await queue.receive();
    world.engine.noSpace = true;
    const acked = await world.run(outcome(delivery.ack(undefined, { next: queue.nextJob('next') })));
    expect(acked).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    world.engine.noSpace = false;
    const next = await world.run(queue.receive());
    expect(next.value).toBe('next');
    await next.ack();
  });
});

it('an ack takes effect with its result even if the handler does not await it', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('a', { id: 'a' });
  const stop = new AbortController();
  const working = queue.work((delivery) => void delivery.ack('explicit'), { signal: stop.signal });
  expect(await world.run(queue.waitFor('a'))).toEqual({ state: 'completed', result: 'explicit' });
  stop.abort();
  await world.run(working);
});

it('a next job with the id of the previous job is rejected before any request', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('a', { id: 'a' });
  const delivery = await queue.receive();
  const next = queue.nextJob('again', { id: 'a' });
  await expect(delivery.ack(undefined, { next })).rejects.toThrow(errorMatching(TypeError, '"a"'));
  await delivery.ack();
});

it.each([{ id: 'other' }, { group: 'other' }])(
  'a second ack rejects if its next job differs only by %j',
  async (options) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(0);
    const delivery = await queue.receive();
    await delivery.ack(0, { next: queue.nextJob(1) });

    const again = delivery.ack(0, { next: queue.nextJob(1, options) });

    await expect(again).rejects.toMatchObject({ code: 'CONFLICT' });
  },
);
