import { describe, expect, it } from 'vitest';
import { type JobInfo, prefix, type Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';

const attempts = 1_000;
const backoff = { minMs: 0, maxMs: 0 };

/** Fails `times` attempts, each with a different error. */
async function fail(queue: Queue, times: number, text: (attempt: number) => string): Promise<void> {
  for (let i = 0; i < times; i++) {
    const delivery = await queue.receive();
    await delivery.retry({ error: text(delivery.attempt) });
  }
}

async function errorsOf(queue: Queue, id: string): Promise<JobInfo['errors']> {
  return ((await queue.get(id)) as JobInfo).errors;
}

describe('the failed attempts of a job', () => {
  it('are reported with their errors while it is waiting, running or dead-lettered', async () => {
    await using world = await World.open();
    const [client, crashing] = [await world.client(), await world.client({ holder: 'web/7' })];
    const queue = client.queue('q', { attempts: 3, backoff });
    await queue.enqueue('x', { id: 'a' });
    expect(await errorsOf(queue, 'a')).toEqual([]);
    const start = 1_700_000_000_000;

    await fail(queue, 1, () => 'no connection');
    const first = { attempt: 1, failedAt: new Date(start), error: 'no connection' };
    expect(await errorsOf(queue, 'a')).toEqual([first]);
    await world.run(crashing.queue('q').receive());
    world.partition(crashing);
    const delivery = await world.run(queue.receive());
    const [, second] = await errorsOf(queue, 'a');
    expect(second).toMatchObject({ attempt: 2, error: expect.stringContaining('web/7') as unknown });
    expect(second!.failedAt.getTime()).toBeGreaterThan(start + 1_000);

    await delivery.retry();
    await (await queue.receive()).fail('refused');

    const errors = [
      first,
      second,
      { attempt: 3, failedAt: expect.any(Date) as Date, error: undefined },
      { attempt: 4, failedAt: expect.any(Date) as Date, error: 'refused' },
    ];
    expect(await queue.get('a')).toEqual({ state: 'dead', reason: 'failed', error: 'refused', errors });
    expect(await queue.deadLetters.get('a')).toMatchObject({ attempts: 4, errors });
  });

  it('are limited to a few kilobytes by keeping only the first and the latest', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts, backoff });
    await queue.enqueue('x', { id: 'short' });
    await fail(queue, 40, (attempt) => `error ${attempt}`);
    const kept = (await errorsOf(queue, 'short')).map(({ attempt }) => attempt);
    expect(kept).toEqual([1, 2, 3, 4, 5, 36, 37, 38, 39, 40]);
    await queue.cancel('short');

    await queue.enqueue('x', { id: 'long' });
    await fail(queue, 20, (attempt) => String.fromCodePoint(0x4e00 + attempt).repeat(5_000));
    const errors = await errorsOf(queue, 'long');
    expect([errors[0]?.attempt, errors.at(-1)?.attempt]).toEqual([1, 20]);
    const [job] = (await world.store.get(prefix(`conclave/queue/q/${byFormat('ready', 'record')}/`))).kvs;
    expect(job!.value.length).toBeLessThan(10_000);
  });

  it('are cleared when it is retried from the dead-letter queue', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 1 });
    await queue.enqueue('x', { id: 'a' });
    await fail(queue, 1, () => 'before');
    await queue.deadLetters.retry('a');
    expect(await queue.get('a')).toMatchObject({ failures: 0, errors: [] });

    await fail(queue, 1, () => 'after');

    expect(await queue.deadLetters.get('a')).toMatchObject({ errors: [{ attempt: 1, error: 'after' }] });
  });
});
