import { expect, it, vi } from 'vitest';
import { z } from 'zod';
import { failureText } from '../../src/base/failure-text.js';
import { stringifyDeep } from '../../src/base/json.js';
import { digestOf } from '../../src/integrations/outbox/digest.js';
import { World } from '../../src/testing/index.js';
import type { Conclave } from '../../src/index.js';
import { nestedJson } from '../support/nested-json.js';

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

it('stores a value, a progress report and a result that are nested 20,000 deep', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { schema: z.unknown() });
  const json = nestedJson(20_000);
  await queue.enqueue(JSON.parse(json), { id: 'a' });
  const delivery = await queue.receive();

  await delivery.progress(delivery.value);
  await delivery.ack(delivery.value, { next: queue.nextJob(delivery.value) });

  expect(stringifyDeep(await queue.waitFor('a'))).toContain(`"result":${json}`);
  await using next = await queue.receive();
  expect(stringifyDeep(next.value)).toBe(json);
});

it.each<[string, (large: unknown) => unknown]>([
  ['the digest of an outbox row', (large) => digestOf({ id: 1, value: large })],
  ['the text of a thrown object', failureText],
])('%s does not read all of a large value', (_, use) => {
  const toJSON = vi.fn(() => 'x'.repeat(1_000));
  use(Array.from({ length: 10_000 }).fill({ toJSON }));
  expect(toJSON.mock.calls.length).toBeLessThan(2_000);
});

it('the text of a thrown object has the start of a long string', () => {
  expect(failureText({ body: 'x'.repeat(2_000_000) })).toBe(`{"body":"${'x'.repeat(991)}...`);
});
