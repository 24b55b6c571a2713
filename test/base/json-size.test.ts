import { expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';
import type { Conclave } from '../../src/index.js';

const value = 'x'.repeat(900_000);
const many = [...Array.from({ length: 300 }, () => ({ value: '' })), { value }];

it.each<[string, (client: Conclave) => Promise<unknown>]>([
  ['queue "q": enqueue', (c) => c.queue('q').enqueue(value)],
  ['queue "q": enqueue', (c) => c.queue('q').enqueueAll(many)],
  ['queue "q": change', (c) => c.queue('q').change('a', { value })],
  ['queue "q": schedule', (c) => c.queue('q').schedule('s', '@daily', value)],
  ['config "c"', (c) => c.config('c').set(value, { force: true })],
])('%s names itself, the size and a remedy if its value is too large (%#)', async (what, call) => {
  await using world = await World.open();
  const client = await world.client();

  const error = await world.run(call(client).catch(String));

  expect(error).toMatch(new RegExp(`^RangeError: ${what}.*900002 bytes.*pass a reference`));
  expect(world.calls(client)).toEqual([]);
});
