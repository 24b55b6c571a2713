import { expect, it } from 'vitest';
import { ConflictError, prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { isClaim } from '../requests.js';

const bodyKey = 'conclave/queue/q/job/first';

it('a canceled job whose worker stops before reading it frees its slot and keeps its details', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { keepRecent: 1 });
  await queue.enqueueAll(['first', 'second'].map((id) => ({ id, value: id, group: 'g' })));
  const client = await world.client();
  const stop = new AbortController();
  world.dropReply(client, { method: 'txn', where: isClaim });
  world.onProbe('queue.claim', () => world.latency(client, { requestMs: 100 }));
  const working = client.queue('q', { keepRecent: 1 }).work(() => {}, { signal: stop.signal });
  await world.advance(150);
  expect(await queue.cancel('first')).toBe('running');

  stop.abort();
  await world.run(working);

  await using next = await world.run(queue.receive({ timeoutMs: 10_000 }));
  expect(next.id).toBe('second');
  expect(await queue.get('first')).toMatchObject({ state: 'cancelled', group: 'g' });
  expect(await queue.recent({ state: 'cancelled' })).toMatchObject({ jobs: [{ value: 'first' }] });
});

it('a canceled job from a newer version is left to the maintenance of that version', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('x', { id: 'first', group: 'g' });
  await world.store.put(bodyKey, '{"v":2}');
  world.allowKeys('conclave/queue/q/active/first');
  world.delayReply(client, { method: 'txn', where: isClaim, ms: 100 });
  const received = outcome(queue.receive());
  await world.advance(50);

  await world.store.put('conclave/queue/q/cancel/first', '{"v":2}');

  expect(await world.run(received)).toBeInstanceOf(ConflictError);
  expect((await world.store.get(bodyKey)).count).toBe(1);
  expect((await world.store.get(prefix('conclave/queue/q/active/first/'))).count).toBe(0);
});

it('a job whose body another application overwrote frees its slot when it is dead-lettered', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(['first', 'second'].map((id) => ({ id, value: id, group: 'g' })));
  await world.store.put(bodyKey, 'foreign');

  await using next = await world.run(queue.receive({ timeoutMs: 500 }));

  expect(next.id).toBe('second');
  expect(await queue.get('first')).toMatchObject({ state: 'dead', reason: 'unreadable' });
});
