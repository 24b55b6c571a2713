import { expect, it } from 'vitest';
import type { Delivery } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { collectEventsUntil } from '../pair.js';

function report(job: Delivery): void {
  for (const percent of [10, 50, 100]) void job.progress(percent);
}

async function open() {
  const world = await World.open();
  const client = await world.client();
  const producer = (await world.client()).queue('q');
  await producer.enqueue(1, { id: 'a', group: 'g' });
  world.latency(client, { requestMs: 5, replyMs: 5 });
  const queue = client.queue('q');
  return { world, client, producer, queue, [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() };
}

it.each(['work', 'prefetch', 'batch', 'next', 'fail'])(
  'the last report precedes the outcome: %s',
  async (way) => {
    await using setup = await open();
    const { world, producer, queue } = setup;
    const events = await collectEventsUntil(producer, way === 'fail' ? 'dead' : 'completed');
    const handler = async (job: Delivery): Promise<void> => {
      report(job);
      if (way === 'next') await job.ack(1, { next: queue.nextJob(2, { delayMs: 60_000 }) });
      if (way === 'fail') await job.fail('no');
    };

    if (way === 'batch') void queue.workBatches((jobs) => jobs.forEach(report));
    else void queue.work(handler, { prefetch: way === 'prefetch' ? 4 : 0 });

    const reports = (await world.run(events())).filter(({ kind }) => kind === 'progress');
    expect(reports).toMatchObject([{ value: 10 }, { value: 100 }]);
  },
);

it.each([
  ['hangs', 600],
  ['hangs while the client closes', 100],
  ['exceeds the quota', 400],
])('a job completes without a report that %s', async (fault, withinMs) => {
  await using setup = await open();
  const { world, client, producer, queue } = setup;
  const job = await world.run(queue.receive());
  await world.advance(1_000);
  if (fault === 'exceeds the quota') world.engine.noSpace = true;
  else world.delayRequest(client, { method: 'txn', ms: 3_000, isSilent: true });
  let isAcked = false;

  report(job);
  void job.ack().then(() => (isAcked = true));
  if (fault === 'hangs while the client closes') void client.close();
  await world.advance(withinMs);

  expect(isAcked).toBe(true);
  world.engine.noSpace = false;
  await world.advance(5_000);
  expect(await producer.inspect()).toMatchObject({ ready: 0, running: [] });
});
