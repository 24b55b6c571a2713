import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';

it.each([
  ['ready', {}],
  ['ready', { group: 'g' }],
  ['delayed', { delayMs: 1_000 }],
  ['delayed', { delayMs: 1_000, group: 'g' }],
  ['held', { after: ['first'] }],
])('a %s job (%j) whose priority is raised overtakes earlier jobs', async (state, options) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueFlow([
    { id: 'first', value: 0, priority: 9 },
    { id: 'second', value: 0 },
    { id: 'raised', value: 0, ...options },
  ]);

  expect(await queue.change('raised', { priority: 5 })).toBe(true);

  expect(await queue.get('raised')).toMatchObject({
    state: state === 'ready' && 'group' in options ? byFormat('ready', 'grouped') : state,
    priority: 5,
  });
  await (await queue.receive()).ack();
  await world.advance(2_000);
  expect((await queue.receive()).id).toBe('raised');
});

it('a grouped job whose priority is raised gets the next slot of its group', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(['a', 'b', 'c'].map((id) => ({ id, value: 0, group: 'g' })));
  const first = await queue.receive();

  await queue.change('c', { priority: 1 });

  await first.ack();
  expect((await world.run(queue.receive())).id).toBe('c');
});

it('the priority of a running job does not change, and an invalid priority is rejected', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue(0, { id: 'a' });
  await expect(queue.change('a', { priority: 10 })).rejects.toThrow(RangeError);
  await queue.receive();

  expect(await queue.change('a', { priority: 1 })).toBe(false);
});
