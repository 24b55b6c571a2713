import { describe, expect, it } from 'vitest';
import type { Delivery, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

/** Starts job `x` with the value v1, and requests a next run with v2. */
async function replaceWhileRunning(queue: Queue): Promise<Delivery> {
  await queue.enqueue('v1', { id: 'x', replace: true });
  const delivery = await queue.receive();
  await queue.enqueue('v2', { id: 'x', replace: true, priority: 3 });
  return delivery;
}

describe('a pending next run', () => {
  it('is shown on the current job by get and jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const delivery = await replaceWhileRunning(queue);

    const job = { state: 'running', value: 'v1', nextRun: { value: 'v2', priority: 3 } };
    expect(await queue.get('x')).toMatchObject(job);
    expect((await queue.jobs({ state: 'running' })).jobs).toMatchObject([job]);
    expect((await queue.jobs({ state: 'held' })).jobs).toMatchObject([{ id: 'x', value: 'v2' }]);
    await delivery.ack();
  });

  it('is a held job between the end of the current run and its own start', async () => {
    await using world = await World.open();
    const [worker, reader] = [await world.client(), await world.client()];
    const delivery = await replaceWhileRunning(worker.queue('q'));
    world.lagWatches(worker, 1_000);
    await world.advance(1);

    await delivery.ack('of v1');

    const job = await reader.queue('q').get('x');
    expect(job).toMatchObject({ state: 'held', value: 'v2' });
    expect((await reader.queue('q').jobs({ state: 'held' })).jobs).toEqual([job]);
    const outcome = reader.queue('q').waitFor('x');
    await (await world.run(worker.queue('q').receive())).ack('of v2');
    expect(await world.run(outcome)).toEqual({ state: 'completed', result: 'of v2' });
    world.mend();
  });

  it.each([false, true])(
    'is the run that waitFor waits for, whatever follows it (partitioned: %s)',
    async (isPartitioned) => {
      await using world = await World.open();
      const [queue, reader] = [(await world.client()).queue('q'), await world.client()];
      let delivery = await replaceWhileRunning(queue);
      const outcome = reader.queue('q').waitFor('x');
      await world.advance(10);
      if (isPartitioned) world.partition(reader);

      for (const next of ['v3', 'v4', 'v5']) {
        await delivery.ack(`of ${String(delivery.value)}`);
        delivery = await world.run(queue.receive());
        await queue.enqueue(next, { id: 'x', replace: true });
      }
      world.heal(reader);

      expect(await world.run(outcome)).toEqual({ state: 'completed', result: 'of v2' });
      await delivery.ack();
    },
  );

  it('is reported as cancelled if it is dropped, even if the current run completes', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const delivery = await replaceWhileRunning(queue);
    const outcome = queue.waitFor('x');
    await world.advance(10);

    await queue.cancel('x');
    await delivery.ack('of v1');

    expect(await world.run(outcome)).toEqual({ state: 'cancelled' });
  });
});
