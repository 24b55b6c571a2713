import { describe, expect, it } from 'vitest';
import { sleep } from '../../../src/base/runtime.js';
import type { Conclave, Queue, StandardSchema } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

const jobs = (): { id: string; value: unknown }[] =>
  Array.from({ length: 300 }, (_, i) => ({ id: `${i}`, value: i }));

/** Opens a client whose event loop is busy at every hundredth check. */
async function busyClient(world: World): Promise<Conclave> {
  const client = await world.client();
  const { runtime } = client.store;
  let checks = 0;
  runtime.untilLoopTurns = () =>
    ++checks % 100 === 0 ? sleep(runtime, 1, { signal: client.stopping }).catch(() => {}) : undefined;
  return client;
}

function schemaOf(validate: StandardSchema['~standard']['validate']): StandardSchema {
  return { '~standard': { version: 1, vendor: 'test', validate } };
}
const noStrings = schemaOf((value) => (typeof value === 'string' ? { issues: [] } : { value }));

describe.each(['enqueueAll', 'enqueueFlow'] as const)('a large %s', (method) => {
  it('stores its arguments as they were at the time of the call', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await busyClient(world)).queue('q');
    const at = world.wallNow() + 60_000;
    const time = new Date(at);
    const last = {
      id: 'last',
      value: { n: 1 },
      priority: 1,
      runAt: time,
      expiresAt: time,
      backoff: { minMs: 1 },
    };
    const all = [...jobs(), last];

    const enqueueing = queue[method](all);
    last.value.n = last.priority = last.backoff.minMs = -1;
    time.setTime(NaN);
    all.length = 0;
    await world.run(enqueueing);

    expect(await queue.get('last')).toMatchObject({ state: 'delayed', value: { n: 1 }, priority: 1 });
  });

  it.each([
    ['option', { value: 0, priority: 10 }, 'RangeError'],
    ['JSON', { value: 1n }, 'TypeError'],
    ['value', { value: 'text' }, 'InvalidValueError'],
  ])('stores nothing if a job has an invalid %s, and does not fail a later call', async (_, bad, name) => {
    await using world = await World.open({ trace: false });
    const queue = (await busyClient(world)).queue('q', { schema: noStrings });
    const all = jobs();
    all[150] = { id: 'bad', ...bad };

    const [error] = await world.run(Promise.all([outcome(queue[method](all)), queue.enqueue(0)]));

    expect(error).toMatchObject({ name });
    expect(await queue.inspect()).toMatchObject({ ready: 1 });
  });

  it.each([
    ['without', undefined],
    ['with', noStrings],
  ])('starts in call order %s a schema', async (_, schema) => {
    await using world = await World.open({ trace: false });
    const client = await busyClient(world);
    const queue = (): Queue => (schema ? client.queue('q', { schema }) : client.queue('q'));

    const [before, , after] = await world.run(
      Promise.all([
        queue().enqueue(0, { id: '0' }),
        queue()[method](jobs()),
        queue().enqueue(0, { id: '1' }),
      ]),
    );

    expect([before.created, after.created]).toEqual([true, false]);
  });

  it('does not make a later call wait for its asynchronous schema', async () => {
    await using world = await World.open({ trace: false });
    const schema = schemaOf((value) => (value === 7 ? new Promise(() => {}) : { value }));
    const queue = (await busyClient(world)).queue('q', { schema });
    void queue[method](jobs());

    expect(await world.run(queue.enqueue(0))).toMatchObject({ created: true });
  });

  it.each([
    ['abort', 'AbortError'],
    ['close', 'ClosedError'],
  ])('stores nothing after %s() while it is being prepared', async (action, name) => {
    await using world = await World.open({ trace: false });
    const client = await busyClient(world);
    const abort = new AbortController();
    const enqueueing = outcome(client.queue('q')[method](jobs(), { signal: abort.signal }));

    if (action === 'abort') abort.abort();
    else await world.run(client.close());
    await world.advance(1_000);

    expect(await enqueueing).toMatchObject({ name });
    expect(await (await world.client()).queue('q').inspect()).toMatchObject({ ready: 0 });
  });
});

it('a large flow keeps the dependencies that it had at the time of the call', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await busyClient(world)).queue('q');
  const after = ['0'];

  const enqueueing = queue.enqueueFlow([...jobs(), { id: 'last', value: 0, after }]);
  after.pop();
  await world.run(enqueueing);

  expect(await queue.get('last')).toMatchObject({ state: 'held' });
});

it('a replacement wins over the last job of an earlier large call', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await busyClient(world)).queue('q');
  const all = jobs().map((job) => ({ ...job, replace: true }));

  await world.run(Promise.all([queue.enqueueAll(all), queue.enqueue('later', { id: '299', replace: true })]));

  expect(await queue.get('299')).toMatchObject({ value: 'later' });
});
