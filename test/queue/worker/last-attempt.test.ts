import { expect, expectTypeOf, it } from 'vitest';
import type { Delivery, ProcessDelivery } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

it.each(['work', 'workBatches', 'onError'])('%s sees one last attempt after a lost worker', async (where) => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { attempts: 9 });
  await world.run(client.queue('q', { attempts: 2 }).enqueueFlow([{ id: 'a', value: 1, group: 'g' }]));
  await world.run(queue.receive());
  await world.run(queue.forceRelease('a'));
  const seen: string[] = [];
  const record = (job?: Delivery): void => void seen.push(`${job?.attempt} ${job?.isLastAttempt}`);
  const fail = (job?: Delivery): never => {
    if (where !== 'onError') record(job);
    throw new Error('failed');
  };

  if (where === 'workBatches') void queue.workBatches(([job]) => fail(job), { onError() {} });
  else void queue.work(fail, { onError: (_, job) => where === 'onError' && record(job) });

  expect(await world.run(queue.waitFor('a'))).toMatchObject({ state: 'dead' });
  await world.settle();
  expect(seen).toEqual(['2 false', '3 true']);
});

it.each(['cancel', 'forceRelease'] as const)('an attempt is no longer the last after %s', async (method) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { attempts: 1 });
  await queue.enqueue(1, { id: 'a' });
  const job = await queue.receive();
  expect(job.isLastAttempt).toBe(true);

  await queue[method]('a');
  await world.advance(1_000);

  expect(job.isLastAttempt).toBe(false);
});

it('a replaced job has all its attempts again', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { attempts: 2 });
  await queue.enqueue(1, { id: 'a' });
  await (await queue.receive()).retry();
  await world.run(queue.enqueue(2, { id: 'a', replace: true }));

  expect((await world.run(queue.receive())).isLastAttempt).toBe(false);
});

// Applications build this interface to test their handlers.
expectTypeOf<Omit<ProcessDelivery, 'isLastAttempt'>>().toExtend<ProcessDelivery>();
