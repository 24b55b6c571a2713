import { expect, it } from 'vitest';
import type { Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { assertsFormat1 } from '../support/queue-format.js';

const slot = 'conclave/queue/q/slot/g/0';

/** Leaves `a` waiting for a retry in five minutes, with `b` behind it in its group. */
async function failFirst(world: World, strictGroupOrder = true): Promise<Queue> {
  const queue = (await world.client()).queue('q', { strictGroupOrder, attempts: 2 });
  await queue.enqueueAll(['a', 'b'].map((id) => ({ id, value: id, group: 'g' })));
  await (await queue.receive()).retry({ delayMs: 300_000 });
  await world.settle();
  return queue;
}

it.each([
  [true, 'a'],
  [false, 'b'],
])('with strictGroupOrder: %s, the job after a failure of a is %s', async (isStrict, next) => {
  await using world = await World.open();
  const queue = await failFirst(world, isStrict);

  expect((await world.run(queue.receive(), { limitMs: 400_000 })).id).toBe(next);
});

it('a postponed job keeps its slot, and a dead-lettered job frees it', async () => {
  await using world = await World.open();
  const queue = await failFirst(world);
  await queue.change('a', { delayMs: 0 });
  await (await queue.receive()).postpone({ delayMs: 1_000 });

  const last = await world.run(queue.receive());
  expect(last.id).toBe('a');
  await last.retry();

  expect((await world.run(queue.receive())).id).toBe('b');
});

it.each([
  ['canceled', (queue: Queue) => queue.cancel('a'), 'b'],
  [
    'moved to another group',
    (queue: Queue) => queue.enqueue(1, { id: 'a', replace: true, group: 'h', delayMs: 9_000 }),
    'b',
  ],
  ['replaced', (queue: Queue) => queue.enqueue(1, { id: 'a', replace: true, group: 'g' }), 'a'],
  ['given another due time', (queue: Queue) => queue.change('a', { delayMs: 500 }), 'a'],
])('the group continues when the job that blocks it is %s', async (_, act, next) => {
  await using world = await World.open();
  const queue = await failFirst(world);

  await act(queue);

  expect((await world.run(queue.receive({ timeoutMs: 1_000 }))).id).toBe(next);
});

it.each([
  ['becomes due', (queue: Queue) => queue.change('a', { delayMs: 0 })],
  ['is canceled', (queue: Queue) => queue.cancel('a')],
])('a stored job whose slot was given away leaves it alone when it %s', async (_name, act) => {
  assertsFormat1('slots');
  await using world = await World.open();
  const queue = await failFirst(world);
  await world.store.remove(slot);
  await queue.enqueue('c', { group: 'g' });
  expect((await world.run(queue.receive())).id).toBe('b');

  await act(queue);
  await world.settle();

  expect(await queue.inspect()).toMatchObject({ ready: 0 });
});

it('strictGroupOrder requires a groupConcurrency of 1', async () => {
  await using world = await World.open();
  const client = await world.client();

  expect(() => client.queue('q', { strictGroupOrder: true, groupConcurrency: 2 })).toThrow(
    /groupConcurrency/,
  );
  expect(() => client.queue('q', { strictGroupOrder: 1 as never })).toThrow(TypeError);
});
