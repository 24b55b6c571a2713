import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';
import { startMaintenance } from '../pair.js';
import { isSettlement } from '../requests.js';

describe('a handler that mutates', () => {
  it('its value does not affect later attempts or the dead letter', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue<{ to: unknown[] }>('q', { attempts: 2 });
    await queue.enqueue({ to: ['a', 'b'] }, { id: 'x' });
    const seen: string[] = [];

    void queue.work(async (delivery) => {
      seen.push(delivery.value.to.join());
      delivery.value.to.push(1n);
      await delivery.step('render', () => 'text');
      throw new Error('the mail server is down');
    });
    await world.run(queue.waitFor('x'));

    expect(seen).toEqual(['a,b', 'a,b']);
    expect(await queue.deadLetters.get('x')).toMatchObject({ value: { to: ['a', 'b'] } });
  });

  it('the result of a step does not affect what is stored', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(0);
    const first = await queue.receive();

    (await first.step('list', () => [1])).push(2);
    await first.step('other', () => 0);
    await first.release();

    expect(await (await queue.receive()).step('list', () => [3])).toEqual([1]);
  });
});

it('a schema that mutates its input does not affect what is enqueued', async () => {
  await using world = await World.open();
  const schema = z.custom<number[]>((value) => (value as number[]).pop() !== undefined);
  const queue = (await world.client()).queue('q', { schema });

  await queue.enqueue([1, 2], { id: 'x' });

  expect(await queue.get('x')).toMatchObject({ value: [1, 2] });
});

describe('an ack with next jobs that is not awaited', () => {
  it('enqueues them when the handler returns first', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [orders, mails] = [client.queue('orders'), client.queue('mails')];
    await orders.enqueue(1, { id: 'x' });

    void orders.work((delivery) => void delivery.ack('paid', { next: mails.nextJob('receipt') }));

    expect(await world.run(orders.waitFor('x'))).toEqual({ state: 'completed', result: 'paid' });
    expect(await mails.inspect()).toMatchObject({ ready: 1 });
  });

  it('takes precedence over a release that follows it', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(1);
    const delivery = await queue.receive();

    await Promise.all([delivery.ack(1, { next: queue.nextJob(2) }), delivery.release()]);

    expect((await queue.jobs()).jobs).toMatchObject([{ value: 2 }]);
  });

  it('fails the attempt if a next job is invalid', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 1 });
    await queue.enqueue(1, { id: 'x' });

    void queue.work(
      (delivery) => void delivery.ack(1, { next: queue.nextJob(2, { priority: 99 }) }).catch(() => {}),
    );

    expect(await world.run(queue.waitFor('x'))).toMatchObject({ state: 'dead' });
  });
});

it('a second ack resolves only if its next jobs were enqueued', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue(1);
  const delivery = await queue.receive();
  await delivery.ack(1, { next: queue.nextJob('a') });

  await delivery.ack(1, { next: queue.nextJob('a') });
  await expect(delivery.ack(1, { next: queue.nextJob('b') })).rejects.toMatchObject({ code: 'CONFLICT' });

  expect((await queue.jobs()).jobs).toMatchObject([{ value: 'a' }]);
});

describe('an ack whose request is lost while the job is force-released and completed elsewhere', () => {
  async function loseAck(world: World): Promise<{ acked: Promise<unknown> }> {
    const [one, other] = [await world.client(), await world.client()];
    const queue = other.queue('q');
    await startMaintenance(queue);
    await queue.enqueue(1, { id: 'x' });
    await world.settle();
    const first = await one.queue('q').receive();
    world.dropRequest(one, { method: 'txn', where: isSettlement, isSilent: true });
    const acked = first.ack('first').catch((error: unknown) => error);
    await world.advance(100);
    await queue.forceRelease('x');
    await (await world.run(queue.receive())).ack('second');
    return { acked };
  }

  it('rejects with HoldLostError', async () => {
    await using world = await World.open();
    const { acked } = await loseAck(world);

    expect(await world.run(acked)).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('rejects with OutcomeUnknownError if the history is compacted', async () => {
    await using world = await World.open();
    const { acked } = await loseAck(world);
    world.compact();

    expect(await world.run(acked)).toMatchObject({ code: byFormat('OUTCOME_UNKNOWN', 'HOLD_LOST') }); // format 2 has a receipt
  });
});

it('progress reports that are not awaited are coalesced, and never cause an unhandled rejection', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue(1);
  const delivery = await queue.receive();
  await world.settle();
  const before = world.calls(client).length;

  for (let percent = 1; percent <= 100; percent++) void delivery.progress(percent);
  await world.settle();

  expect(world.calls(client).length - before).toBe(2);
  expect((await queue.inspect()).running).toMatchObject([{ progress: 100 }]);
  for (const value of [1, 2, 3n]) void delivery.progress(value);
  await delivery.ack();
  void delivery.progress('too late');
  await world.settle();
});

describe('a warning is emitted once', () => {
  it('for steps that write megabytes', async () => {
    using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x'.repeat(500_000));
    const delivery = await queue.receive();

    for (let n = 0; n < 15; n++) await delivery.step(`row ${n}`, () => n);

    expect(warn.mock.calls).toEqual([[expect.stringMatching(/MB/), { type: 'ConclaveWarning' }]]);
  });
});
