import { expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';

it('the workers of all processes begin no more jobs than their rate allows, and give back what waits for its turn', async () => {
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

it('a job that waits for its turn can be cancelled, and its time limit has not begun', async () => {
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

it('a bad rate is refused before a job is taken', async () => {
  await using world = await World.open();
  const client = await world.client();
  const working = client.queue('q').work(() => {}, { rate: { max: 0, perMs: 1_000 } });
  await expect(working).rejects.toThrow(errorMatching(RangeError, /rate.*\bmax\b/));
  expect(world.calls(client)).toEqual([]);
});
