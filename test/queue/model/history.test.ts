import { expect, it } from 'vitest';
import { deletionOf } from '../../../src/queue/model/history.js';
import { Queue } from '../../../src/queue/queue.js';
import { World } from '../../../src/testing/index.js';

it('the deletion of a key is found even if the key was created again', async () => {
  await using world = await World.open();
  const context = Queue.contextOf((await world.client()).queue('q'));
  const from = (await world.store.put('key', 'first')).header.revision;
  const deletedAt = (await world.store.remove('key')).header.revision;
  for (let i = 0; i < 10; i++) await world.store.put('key', 'second');
  const to = (await world.store.remove('key')).header.revision;

  expect(await deletionOf(context, 'key', { from, to }, new AbortController().signal)).toBe(deletedAt);
});
