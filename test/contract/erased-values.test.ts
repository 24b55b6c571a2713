import { describe, expect, it } from 'vitest';
import type { Conclave, StandardSchema } from '../../src/index.js';
import { relayOutbox } from '../../src/integrations/outbox/index.js';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';
import { collectWarnings } from '../support/warnings.js';

const schema: StandardSchema = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) },
};
const manyJobs = Array.from({ length: 300 }, (_, id) => ({ id, value: null }));

const calls = Object.entries<(client: Conclave, value: unknown) => unknown>({
  enqueue: (c, value) => c.queue('q').enqueue(value),
  'enqueue with a schema': (c, value) => c.queue('q', { schema }).enqueue(value),
  enqueueAll: (c, value) => c.queue('q').enqueueAll([{ value: 1 }, { value }]),
  'a large enqueueAll': (c, value) => c.queue('q').enqueueAll([...manyJobs, { value }]),
  enqueueFlow: (c, value) => c.queue('q').enqueueFlow([{ id: 'a', value }]),
  'a large enqueueFlow': (c, value) => c.queue('q').enqueueFlow([...manyJobs, { id: 'a', value }]),
  change: (c, value) => c.queue('q').change('a', { value }),
  schedule: (c, value) => c.queue('q').schedule('s', '@daily', value),
  scheduleAll: (c, value) => c.queue('q').scheduleAll('app', [{ name: 's', when: '@daily', value }]),
  'config.set': (c, value) => c.config('c').set(value),
  'the fallback of config': (c, fallback) => c.config('c', { fallback }),
  'settings.set': (c, value) => c.settings('s').set('a', value),
  join: (c, value) => c.group('g', { schema }).join(value),
});

it.each(calls)('%s rejects a part that JSON would erase, before any I/O', async (_, call) => {
  await using world = await World.open();
  const client = await world.client();
  const { length } = world.calls(client);

  const calling = Promise.try(call, client, { log: () => {}, to: [new Set(['ann'])] });

  await expect(world.run(calling)).rejects.toThrow(errorMatching(TypeError, 'value.to[0] is a Set'));
  expect(world.calls(client)).toHaveLength(length);
});

it.each<[string, unknown]>([
  ['a promise', Promise.resolve(1)],
  ['a Map', new Map([[1, 2]])],
  ['NaN', NaN],
  ['Infinity', Infinity],
  ['an Error', new Error('lost')],
  ['an invalid Date', new Date(NaN)],
  ['a symbol', Symbol('a')],
  ['an instance of ArrayBuffer', new ArrayBuffer(1)],
])('%s is erased', async (found, part) => {
  await using world = await World.open();
  const enqueuing = (await world.client()).queue('q').enqueue([undefined, { part }]);

  await expect(enqueuing).rejects.toThrow(errorMatching(TypeError, `value[1].part is ${found}`));
});

it('binary data, a Date, toJSON, a function and undefined are stored as JSON has them', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('tolerated');
  const warnings = collectWarnings();
  const custom = { set: new Set(), toJSON: () => 'custom' };
  const value = [Buffer.from('a'), new Uint8Array(1), new Date(0), custom, () => {}, undefined];

  await queue.enqueue(value);

  expect((await queue.receive()).value).toEqual(JSON.parse(JSON.stringify(value)));
  expect(warnings).toEqual([expect.stringContaining('value[0] is binary data')]);
});

it('a large call checks its values as they were at the time of the call', async () => {
  await using world = await World.open({ trace: false });
  const value: { to?: unknown } = {};

  const enqueuing = (await world.client()).queue('q').enqueueAll([...manyJobs, { value }]);
  value.to = new Set();

  expect(await world.run(enqueuing)).toHaveLength(301);
});

describe('a job whose work cannot be repeated is enqueued with a warning', () => {
  const value = { order: 7, tags: new Set() };

  it('if it is the next job of an ack', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('erased next');
    const warnings = collectWarnings();
    await queue.enqueue(1);

    await (await queue.receive()).ack(null, { next: queue.nextJob(value) });

    expect((await queue.receive()).value).toEqual({ order: 7, tags: {} });
    expect(warnings).toEqual([expect.stringContaining('value.tags is a Set')]);
  });

  it('if it is an outbox row', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('erased row');
    const warnings = collectWarnings();
    const stop = new AbortController();
    const read = () => [{ id: 1, value }];

    await world.run(relayOutbox({ queue, name: 't', read, remove: () => stop.abort(), signal: stop.signal }));

    expect((await queue.receive()).value).toEqual({ order: 7, tags: {} });
    expect(warnings).toEqual([expect.stringContaining('value.tags is a Set')]);
  });
});
