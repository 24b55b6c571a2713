import { expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';

it('workers across processes start no more jobs than the rate allows, and return throttled jobs when they stop', async () => {
  await using world = await World.open();
  const clients = await Promise.all(Array.from({ length: 3 }, () => world.client()));
  const stop = new AbortController();
  const begun: number[] = [];
  await clients[0]!.queue('q').enqueueAll(Array.from({ length: 40 }, (_, value) => ({ value })));

  const rate = { max: 5, perMs: 1_000 };
  const working = clients.map((client) =>
    client.queue('q').work(() => void begun.push(world.now()), { rate, concurrency: 4, signal: stop.signal }),
  );
  await world.advance(4_500);
  stop.abort();
  await world.run(Promise.all(working));

  expect(begun.length).toBeGreaterThanOrEqual(20);
  const apart = begun.slice(5).map((at, i) => at - begun[i]!);
  expect(Math.min(...apart)).toBeGreaterThanOrEqual(1_000);
  const { ready, running, dead } = await clients[0]!.queue('q').inspect();
  expect([ready, running, dead]).toEqual([40 - begun.length, [], 0]);
});

it('a throttled job can be canceled, and its timeout has not started yet', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { timeoutMs: 1_000, attempts: 1 });
  const stop = new AbortController();
  const done: unknown[] = [];
  await queue.enqueueAll(['first', 'cancelled', 'last'].map((id) => ({ id, value: id })));

  const rate = { max: 1, perMs: 10_000 };
  const working = queue.work(({ value }) => void done.push(value), { rate, signal: stop.signal });
  await world.advance(2_000);
  await queue.cancel('cancelled');
  await world.advance(10_000);

  expect(done).toEqual(['first', 'last']);
  expect(await queue.get('cancelled')).toEqual({ state: 'cancelled' });
  stop.abort();
  await world.run(working);
});

it('an invalid rate is rejected before any job is claimed', async () => {
  await using world = await World.open();
  const client = await world.client();
  const working = client.queue('q').work(() => {}, { rate: { max: 0, perMs: 1_000 } });
  await expect(working).rejects.toThrow(errorMatching(RangeError, /rate.*\bmax\b/));
  expect(world.calls(client)).toEqual([]);
});
