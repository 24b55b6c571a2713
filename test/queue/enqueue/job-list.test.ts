import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

describe.each([
  ['enqueueAll', '{ value, ...options }'],
  ['enqueueFlow', '{ id, value, after, ...options }'],
] as const)('%s', (method, shape) => {
  it.each([1, 'text', null, undefined, { id: 'b' }, { type: 'mail' }])(
    'explains that %j is not a job, and stores nothing',
    async (bare) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q');
      await expect(queue[method]([bare as never])).rejects.toThrow(
        new TypeError(
          `queue "q": ${method}: expected an array of ${shape}, but jobs[0] has no "value" property`,
        ),
      );
      await expect(queue[method]([{ id: 'a', value: null }, bare as never])).rejects.toThrow(TypeError);
      expect(await queue.get('a')).toBeUndefined();
    },
  );
});

it('enqueueAll accepts an inherited value', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll([Object.assign(Object.create({ value: 7 }), { id: 'a' })]);
  expect(await queue.get('a')).toMatchObject({ value: 7 });
});
