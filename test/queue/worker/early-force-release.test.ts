import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { resendWrites } from '../../support/resending-proxy.js';
import { isClaim } from '../requests.js';

it.each([
  [{}, {}],
  [{ maxRunning: 1 }, {}],
  [{}, { group: 'g' }],
])(
  'a job that is force-released before its claim is confirmed runs once, without an error: %j %j',
  async (queueOptions, jobOptions) => {
    await using world = await World.open();
    const operator = (await world.client()).queue('q', queueOptions);
    await operator.enqueue('x', { id: 'j', ...jobOptions });
    const client = await world.client();
    const attempts: number[] = [];
    const errors: unknown[] = [];
    world.delayReply(client, { method: 'txn', where: isClaim, ms: 300 });
    void client
      .queue('q', queueOptions)
      .work(({ attempt }) => void attempts.push(attempt), { onError: (error) => void errors.push(error) });
    await world.advance(50);

    await operator.forceRelease('j');
    await world.advance(5_000);

    expect({ attempts, errors }).toEqual({ attempts: [2], errors: [] });
  },
);

it('an idle worker keeps waiting if its claim was force-released before it learned of that claim', async () => {
  await using world = await World.open();
  const [worker, other] = [await world.client(), await world.client()];
  const queue = other.queue('q');
  const receiving = worker.queue('q').receive();
  receiving.catch(() => {});
  await world.advance(100);
  world.dropReply(worker, { method: 'txn', where: isClaim, isSilent: true });
  await queue.enqueue(1, { id: 'first' });
  await world.advance(100);
  await queue.forceRelease('first');
  await (await world.run(queue.receive())).ack();
  await world.advance(10_000);

  await queue.enqueue(2);

  await using delivery = await world.run(receiving);
  expect(delivery.value).toBe(2);
});

it('an idle worker keeps waiting if its claim was force-released before a proxy resent it', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  const worker = await world.client();
  const receiving = worker.queue('q').receive();
  receiving.catch(() => {});
  await world.advance(100);
  resendWrites(world['peers'].at(-1)!.transport, async () => {
    if ((await queue.get('first'))?.state !== 'running') return;
    await queue.forceRelease('first');
    await (await queue.receive()).ack();
  });
  await queue.enqueue(1, { id: 'first' });
  await world.advance(1_000);

  await queue.enqueue(2);

  await using delivery = await world.run(receiving);
  expect(delivery.value).toBe(2);
});
