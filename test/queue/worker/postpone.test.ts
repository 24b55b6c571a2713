import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

it('postponing delays a job without using an attempt, however often it happens', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { attempts: 1 });
  await queue.enqueue('x', { id: 'job', group: 'ann' });
  await queue.enqueue('y', { group: 'ann' });
  for (let i = 0; i < 3; i++) {
    const delivery = await queue.receive();
    expect(delivery).toMatchObject({ value: 'x', attempt: 1 });
    await delivery.postpone({ delayMs: 60_000 });
    if (i === 0) await (await world.run(queue.receive())).ack(); // the next job of its group
    expect(await outcome(queue.receive({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await world.advance(61_000);
  }
  await (await queue.receive()).ack();
});

it('a job that is postponed by 0 ms goes to the back of its lane', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll([{ value: 'a' }, { value: 'b' }]);
  await (await queue.receive()).postpone({ delayMs: 0 });
  const [first, second] = [await queue.receive(), await queue.receive()];
  expect([first.value, second.value]).toEqual(['b', 'a']);
  await Promise.all([first.ack(), second.ack()]);
});

it('a handler can postpone its job and gets a RangeError for an invalid delay', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  const stop = new AbortController();
  const seen: unknown[] = [];
  const working = queue.work(
    async (delivery) => {
      seen.push(delivery.attempt, await outcome(delivery.postpone({ delayMs: -Infinity })));
      if (seen.length === 2) return delivery.postpone({ delayMs: 1_000 });
      return 'done';
    },
    { signal: stop.signal },
  );
  await queue.enqueue('x', { id: 'job' });
  expect(await world.run(queue.waitFor('job'))).toEqual({ state: 'completed', result: 'done' });
  expect(seen).toEqual([1, expect.any(RangeError), 1, expect.any(RangeError)]);
  stop.abort();
  await working;
});
