import { expect, it } from 'vitest';
import { World } from '../../../../src/testing/index.js';
import { byFormat } from '../../../support/queue-format.js';

it('while the first waiting worker is stalled, other workers do not claim a lower-priority job before the job that was left to it', async () => {
  await using world = await World.open();
  const [stuck, other, producer] = [await world.client(), await world.client(), await world.client()];
  const queue = producer.queue<string>('q');
  await queue.enqueueAll([{ value: 'before' }, { value: 'before', priority: 9 }]); // both lanes are known
  for (let i = 0; i < 2; i++) await (await queue.receive()).ack();
  const left = stuck.queue('q').receive();
  left.catch(() => {});
  await world.settle();
  const received: unknown[] = [];
  const stop = new AbortController();
  const working = other.queue('q').work(({ value }) => void received.push(value), { signal: stop.signal });
  await world.settle();

  world.pause(stuck);
  await queue.enqueueAll([{ value: 'urgent', priority: 9 }, { value: 'normal' }]);
  await world.advance(500);
  // In format 2, the order holds for offers. The stalled worker's offer can be overtaken.
  expect(received).toEqual(byFormat(['urgent', 'normal'], ['normal', 'urgent']));

  stop.abort();
  await world.run(working);
  world.crash(stuck);
});
