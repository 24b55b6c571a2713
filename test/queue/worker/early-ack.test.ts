import { describe, expect, it } from 'vitest';
import type { Delivery } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const minute = 60_000;

describe('a job whose handler outlasts an outage of etcd', () => {
  it.each([
    { acksFirst: false, runs: 2 },
    { acksFirst: true, runs: 1 },
  ])(
    'runs $runs times with attempts: 1 and maxCrashes: 1, if acksFirst is $acksFirst',
    async ({ acksFirst, runs }) => {
      await using world = await World.open();
      const client = await world.client();
      const queue = client.queue('q', { attempts: 1, maxCrashes: 1 });
      await queue.enqueue(0);
      const { promise: work, resolve: finish }: PromiseWithResolvers<void> = Promise.withResolvers();
      let started = 0;
      const handler = async (job: Delivery) => {
        if (acksFirst) await job.ack();
        started++;
        await work;
      };
      void queue.work(handler, { onError() {} });
      await world.advance(1_000);

      world.partition(client);
      await world.advance(20_000);
      finish();
      world.heal(client);
      await world.advance(minute);

      expect(started).toBe(runs);
    },
  );
});

it('a handler that acknowledges first keeps its runner, and a shutdown waits for it', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueueAll([{ value: 'a' }, { value: 'b' }]);
  const log: string[] = [];
  let finish = () => {};
  void queue.work(async (job) => {
    await job.ack();
    log.push(`started ${String(job.value)}`);
    await new Promise<void>((resolve) => (finish = resolve));
    log.push('finished');
  });
  await world.advance(1_000);

  const shutdown = client.shutdown().then(() => log.push('shut down'));
  await world.advance(5_000);
  finish();
  await world.run(shutdown);

  expect(log).toEqual(['started a', 'finished', 'shut down']);
});
