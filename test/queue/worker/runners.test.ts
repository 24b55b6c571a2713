import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { z } from 'zod';
import type { Queue, QueueOptions, WorkOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';

function enqueue(world: World, queue: Pick<Queue<number>, 'enqueueAll'>, count: number): Promise<unknown> {
  return world.run(queue.enqueueAll(Array.from({ length: count }, (_, value) => ({ value }))));
}

it.each<[string, WorkOptions, Pick<QueueOptions, 'maxRunning'>]>([
  ['no other option', {}, {}],
  ['prefetch', { prefetch: 10 }, {}],
  ['a rate', { rate: { max: 1_000, perMs: 1_000 } }, {}],
  ['maxRunning', {}, { maxRunning: 1_000 }],
])(
  'a worker with %s reaches a large concurrency, never exceeds it, and drains all jobs',
  async (_, options, limits) => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue<number>('q', limits);
    await enqueue(world, queue, 170);
    const stop = new AbortController();
    const jobs = { started: 0, finished: 0 };
    const handler = async ({ value }: { readonly value: unknown }): Promise<void> => {
      jobs.started++;
      await world.sleep(client, 2_000 + Number(value));
      jobs.finished++;
    };

    const working = queue.work(handler, { ...options, concurrency: 160, signal: stop.signal, drain: true });
    await world.advance(1_000);
    stop.abort();
    await world.run(working);

    expect(jobs).toEqual({ started: 160, finished: 160 });
    expect(await queue.inspect()).toMatchObject({ running: [] });
  },
);

it.each([0, 10])('claims stay full and do not wait for validation, with prefetch %i', async (prefetch) => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  await enqueue(world, client.queue<number>('q'), 300);
  const validating = new Set<number>();
  const schema = z.number().refine(async (value) => {
    validating.add(value);
    await world.sleep(client, 1_000);
    return true;
  });
  const claims = new Set<bigint>();

  const working = client.queue('q', { schema }).work(({ fencingToken }) => void claims.add(fencingToken), {
    concurrency: 1_000,
    prefetch,
    untilEmpty: true,
  });

  await world.advance(500);
  expect(validating.size).toBe(300);
  await world.run(working);
  // In format 1, the first claims are smaller, because the size of the values is unknown.
  expect(claims.size).toBe(byFormat(8, 3));
});

it('a runner that starts late has the context of its own work call', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue<number>('q');
  const tenant = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const handler = (): Promise<void> => {
    seen.push(tenant.getStore());
    return world.sleep(client, 1_000);
  };
  const receiving = tenant.run('other', () => queue.receive()); // starts the shared consumer
  await world.settle();
  const stop = new AbortController();
  const working = tenant.run('caller', () => queue.work(handler, { concurrency: 200, signal: stop.signal }));

  await enqueue(world, queue, 151);
  await world.advance(500);
  await (await receiving).ack();
  stop.abort();
  await world.run(working);
  tenant.disable();

  expect(seen).toEqual(Array.from({ length: 150 }, () => 'caller'));
});
