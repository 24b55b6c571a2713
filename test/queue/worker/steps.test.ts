import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

describe('a step of a job', () => {
  it('runs once, even if later attempts in other processes reach it again', async () => {
    await using world = await World.open();
    const [one, other] = [await world.client(), await world.client()];
    const queue = one.queue('q', { backoff: { minMs: 1_000, maxMs: 1_000 } });
    await queue.enqueue({ cents: 250 }, { id: 'job' });
    const done: string[] = [];
    const work = async (delivery: Awaited<ReturnType<typeof queue.receive>>): Promise<unknown> => {
      const charge = await delivery.step('charge', () => {
        done.push('charge');
        return { receipt: 7, at: new Date(0) };
      });
      const [mail] = await Promise.all([
        delivery.step('mail', () => done.push('mail')),
        delivery.step('log', () => void done.push('log')),
      ]);
      if (delivery.attempt === 1) throw new Error('the printer is out of paper');
      return [charge, mail];
    };
    const first = await queue.receive();
    await work(first).catch((error: unknown) => first.retry({ error }));
    await world.advance(2_000);
    const second = await other.queue('q').receive();

    const result = await work(second);

    expect(second.value).toEqual({ cents: 250 });
    expect(result).toEqual([{ receipt: 7, at: '1970-01-01T00:00:00.000Z' }, 2]);
    expect(done).toEqual(['charge', 'mail', 'log']);
    await second.ack();
    expect((await world.store.get('conclave/queue/q/job/job')).kvs).toEqual([]);
  });

  it('that fails is not recorded and can be retried immediately', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    const delivery = await queue.receive();
    const fail = (): never => {
      throw new Error('no');
    };
    expect(await outcome(delivery.step('charge', fail))).toMatchObject({ message: 'no' });
    expect(await delivery.step('charge', () => 'yes')).toBe('yes');
    expect(await delivery.step('charge', fail)).toBe('yes');
    await delivery.ack();
  });

  it('whose result is not serializable as JSON throws but is still recorded as done', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    const first = await queue.receive();
    let times = 0;
    const count = (): bigint => BigInt(++times);
    expect(await outcome(first.step('count', count))).toMatchObject({
      name: 'TypeError',
      message: expect.stringContaining('"count"') as unknown,
    });
    await first.retry({ delayMs: 0 });
    const second = await queue.receive();
    expect(await second.step('count', count)).toBeUndefined();
    expect(times).toBe(1);
    await second.ack();
  });

  it('is not recorded by a worker that has lost the job', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    await client.queue('q').enqueue('x', { id: 'job' });
    const lost = await client.queue('q').receive();
    await world.store.remove(lost.key);
    const next = await world.run(other.queue('q').receive());
    expect(await outcome(lost.step('charge', () => 'late'))).toMatchObject({ code: 'HOLD_LOST' });
    expect(lost.signal.aborted).toBe(true);
    expect(await next.step('charge', () => 'mine')).toBe('mine');
    await next.ack();
  });

  it('does not run again when the job is retried from the dead-letter queue', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'job' });
    const first = await queue.receive();
    await first.step('charge', () => 'paid');
    await first.fail('no');
    await queue.deadLetters.retry('job');
    const second = await queue.receive();
    expect(await second.step('charge', () => 'paid twice')).toBe('paid');
    await second.ack();
  });

  it('emits no event', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const kinds: string[] = [];
    const reading = (async () => {
      for await (const { kind } of queue.events()) {
        kinds.push(kind);
        if (kind === 'completed') return;
      }
    })();
    await world.settle();
    await queue.enqueue('x');
    const delivery = await queue.receive();
    await delivery.step('charge', () => 'paid');
    await delivery.ack();
    await world.run(reading);
    expect(kinds).toEqual(['watching', 'enqueued', 'started', 'completed']);
  });
});
