import { describe, expect, it } from 'vitest';
import { type Conclave, type JobChange, type JobInfo, prefix, type Queue } from '../../../src/index.js';
import { TransportError } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { collectEventsUntil } from '../pair.js';
import { isRead } from '../requests.js';
import { Fleet, textOf } from './fleet.js';
import { drain, enqueue, mirrorLoads, sizesOf, upTo } from './stretches.js';

const hourMs = 3_600_000;

async function open(world: World): Promise<[Conclave, Queue]> {
  const client = await world.client();
  return [client, client.queue('q')];
}

function writesOf(world: World, client: Conclave): number {
  return world.calls(client).filter((call) => call.method === 'txn' && !isRead(call.request)).length;
}

describe('a job in the middle of a stretch', () => {
  it.each<[JobChange, unknown[]]>([
    [{ value: 'new' }, [0, 1, 'new', 3, 4]],
    [{ priority: 1 }, [2, 0, 1, 3, 4]],
    [{ priority: 1, value: 'new' }, ['new', 0, 1, 3, 4]],
    [{ delayMs: 500 }, [0, 1, 3, 4, 2]],
    [{ delayMs: 0 }, [0, 1, 2, 3, 4]],
  ])('is changed by %j', async (change, order) => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const ids = await enqueue(queue, 5);

    expect(await queue.change(ids[2]!, change)).toBe(true);

    const found = await Promise.all(ids.map((id) => queue.get(id)));
    expect(found.map((job) => job?.state).with(2, 'ready')).toEqual(ids.map(() => 'ready'));
    expect(await drain(world, queue)).toEqual(order);
  });

  it('outlives the range that deletes its former neighbors', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const ids = await enqueue(queue, 5);
    await queue.enqueue('later', { id: ids[2]!, replace: true, delayMs: hourMs, group: 'g' });

    void queue.work(() => {}, { concurrency: 5 });
    await world.advance(1_000);

    expect(await queue.inspect()).toMatchObject({ ready: 0, delayed: 1 });
    expect(await queue.get(ids[2]!)).toMatchObject({ state: 'delayed', value: 'later', group: 'g' });
  });

  it('stays if it gets a new value while its list is being cleared', async () => {
    await using world = await World.open();
    const [[, queue], [operator]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 5);
    world.latency(operator, { replyMs: 100 });
    const clearing = operator.queue('q').clear();
    await world.advance(50);

    await queue.change(ids[2]!, { value: 'new' });

    expect(await world.run(clearing)).toBe(4);
    expect(await drain(world, queue)).toEqual(['new']);
  });

  it('gets a next run while it runs, for which its waiters and streams wait', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const [id = ''] = await enqueue(queue, 1);
    const first = await world.run(queue.receive());
    await queue.enqueue('next', { id, replace: true });
    const end = queue.waitFor(id);
    const kinds = Array.fromAsync(queue.events({ id }), ({ kind }) => kind);
    await world.settle();

    await first.ack('old');
    await world.run(queue.work(({ value }) => value, { untilEmpty: true }));

    expect(await end).toEqual({ state: 'completed', result: 'next' });
    expect(await world.run(kinds)).toEqual(['state', 'completed', 'enqueued', 'started', 'completed']);
  });

  it.each(['ack', 'fail'] as const)('holds a flow that depends on it until its %s', async (how) => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const [id = ''] = await enqueue(queue, 1);
    await queue.enqueueFlow([
      { id, value: 0, dependentsIfFailed: 'fail' },
      { id: 'child', value: 1, after: [id] },
    ]);
    const parent = await world.run(queue.receive());
    await world.advance(120_000);
    expect(await queue.get('child')).toMatchObject({ state: 'held' });

    await parent[how](undefined);
    await world.advance(1_000);

    expect(await queue.get('child')).toMatchObject({ state: how === 'ack' ? 'ready' : 'dead' });
  });

  it('has no event for a change, and one for its removal', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const ids = await enqueue(queue, 3);
    const events = await collectEventsUntil(queue, 'enqueued');

    await queue.change(ids[1]!, { priority: 1, value: 'new' });
    await queue.clear();
    await queue.enqueue('last');

    const kinds = (await world.run(events())).map(({ kind }) => kind);
    expect(kinds).toEqual(['cancelled', 'cancelled', 'cancelled', 'enqueued']);
  });
});

it.each([
  ['ascending', (ids: string[]) => ids],
  ['descending', (ids: string[]) => ids.toReversed()],
])('concurrent changes of a stretch share their transactions, in %s order', async (_, sorted) => {
  await using world = await World.open({ trace: false });
  const [client, queue] = await open(world);
  const ids = await enqueue(queue, 100);
  world.latency(client, { requestMs: 5, replyMs: 5 });
  const [start, before] = [world.now(), writesOf(world, client)];

  const changed = await world.run(Promise.all(sorted(ids).map((id) => queue.change(id, { priority: 1 }))));

  expect(changed).toEqual(ids.map(() => true));
  expect(world.now() - start).toBeLessThan(100);
  expect(writesOf(world, client) - before).toBeLessThan(10);
  expect(await drain(world, queue)).toEqual(upTo(100));
});

it.each([false, true])(
  'concurrent changes of separate lists share a transaction, unless one conflicts: %s',
  async (isContended) => {
    await using world = await World.open({ trace: false });
    const [[client, queue], [, other]] = [await open(world), await open(world)];
    await queue.enqueueAll(upTo(20).map((id) => ({ id, value: id, delayMs: hourMs })));
    world.latency(client, { requestMs: 5, replyMs: 5 });
    const before = writesOf(world, client);

    const changing = Promise.all(upTo(20).map((id) => queue.change(id, { delayMs: 0 })));
    await world.advance(22);
    if (isContended) await other.cancel(3);

    expect(await world.run(changing)).toEqual(upTo(20).map((id) => !isContended || id !== 3));
    expect(writesOf(world, client) - before).toBe(isContended ? 21 : 1);
    expect(await drain(world, queue)).toEqual(upTo(20).filter((id) => !isContended || id !== 3));
  },
);

it('a large change does not fail the others of its list', async () => {
  await using world = await World.open();
  const [, queue] = await open(world);
  const ids = await enqueue(queue, 3);
  const execute = world.engine.execute.bind(world.engine);
  world.engine.execute = (method, request) => {
    if (textOf(request).length > 100_000)
      throw new TransportError('invalid-argument', 'etcdserver: request is too large');
    return execute(method, request);
  };
  const values = ['a', 'x'.repeat(200_000), 'c'];

  const results = await world.run(
    Promise.allSettled(ids.map((id, i) => queue.change(id, { value: values[i] }))),
  );

  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  expect(await drain(world, queue)).toEqual(['a', 1, 'c']);
});

it.each([8, 9, 10, 11, 12, 13, 14, 15, 16, 40, 99])(
  'a change from 300 ms away of job %i takes four round trips, although its list changes every 110 ms',
  async (offset) => {
    await using fleet = await Fleet.open({ workers: 1, handlerMs: 100 });
    const { world } = fleet;
    const [operator, queue] = await open(world);
    await queue.enqueue('opens the session', { delayMs: hourMs });
    const ids = await world.run(enqueue(fleet.producer as Queue, 100));
    world.latency(operator, { requestMs: 150, replyMs: 150 });
    const start = world.now();

    const isChanged = await world.run(queue.change(ids[offset]!, { delayMs: hourMs }));

    // The first jobs start before the change arrives, which takes further reads to find out.
    if (offset > 10) expect([isChanged, world.now() - start]).toEqual([true, 1_200]);
    await world.advance(12_000);
    expect(fleet.starts.map(({ job }) => job)).toEqual(
      upTo(100).filter((job) => !isChanged || job !== offset),
    );
    expect([await sizesOf(world, 'ready/'), mirrorLoads(world, fleet.client(0))]).toEqual([[], 1]);
  },
);

it('replacements that keep the size of a job leave its list alone', async () => {
  await using world = await World.open();
  const [, queue] = await open(world);
  const replace = (value: string): Promise<unknown> => queue.enqueue(value, { id: 'a', replace: true });
  await replace('the longest');
  const moves = async (): Promise<unknown> => (await world.store.get('conclave/queue/q/live/moves')).kvs;
  const before = await moves();

  for (const value of ['short', 'longer']) await replace(value);

  expect(await moves()).toEqual(before);
  expect(await drain(world, queue)).toEqual(['longer']);
});

it('a new value does not restart the delay of a job', async () => {
  await using fleet = await Fleet.open({ workers: 1, handlerMs: 0 });
  const { world, producer } = fleet;
  await world.run(producer.enqueue(1, { id: 'a', delayMs: 10_000 }));
  await world.advance(5_000);

  await world.run(producer.change('a', { value: 1_000_000 }));

  await world.advance(5_100);
  expect(fleet.starts).toMatchObject([{ job: 1_000_000 }]);
});

it('a replacement lists a job whose list another application has deleted', async () => {
  await using world = await World.open();
  const [, queue] = await open(world);
  await queue.enqueue('old', { id: 'a' });
  await world.store.remove(prefix('conclave/queue/q/live/ready/'));

  await queue.enqueue('new', { id: 'a', replace: true });

  expect(await drain(world, queue)).toEqual(['new']);
});

it('concurrent changes of a stretch adapt to a low --max-txn-ops', async () => {
  await using world = await World.open({ trace: false });
  const [[, producer], [, queue]] = [await open(world), await open(world)];
  const ids = await enqueue(producer, 60);
  world.engine.maxTxnOps = 32;

  const changed = await world.run(Promise.all(ids.map((id) => queue.change(id, { priority: 1 }))));

  expect(changed).toEqual(ids.map(() => true));
});

describe('a retry that blocks its group', () => {
  async function block(world: World): Promise<Queue> {
    const queue = (await world.client()).queue('q', { strictGroupOrder: true });
    await queue.enqueueAll(['a', 'b'].map((id) => ({ id, value: id, group: 'g', priority: 5 })));
    await (await world.run(queue.receive())).retry({ delayMs: hourMs });
    return queue;
  }

  it('still blocks it with a lower priority', async () => {
    await using world = await World.open();
    const queue = await block(world);

    await queue.enqueue('new', { id: 'a', group: 'g', replace: true });

    expect(await drain(world, queue)).toEqual(['new', 'b']);
  });

  it('runs once when it is due, if its priority changes during the delay', async () => {
    await using world = await World.open();
    const queue = await block(world);
    await queue.change('a', { delayMs: 1_000 });

    await queue.change('a', { priority: 9 });

    expect(await drain(world, queue)).toEqual(['a', 'b']);
  });

  it('keeps a new due time that a distant change of its value has not seen', async () => {
    await using world = await World.open();
    const queue = await block(world);
    const [distant, far] = await open(world);
    world.latency(distant, { replyMs: 100 });
    const changing = far.change('a', { value: 'a longer value' });
    await world.advance(150);

    await queue.change('a', { delayMs: 2 * hourMs });
    const { runAt } = (await queue.get('a')) as JobInfo;

    expect(await world.run(changing)).toBe(true);
    expect(await queue.get('a')).toMatchObject({ value: 'a longer value', runAt });
  });
});

it('replacements of varying size do not starve the release of a held job by a distant process', async () => {
  await using world = await World.open({ trace: false });
  const [[maintainer, far], [, queue]] = [await open(world), await open(world)];
  await far.enqueueFlow([
    { id: 'parent', value: 0 },
    { id: 'child', value: 0, after: ['parent'] },
  ]);
  await world.advance(100);
  world.latency(maintainer, { replyMs: 100 });
  await (await world.run(queue.receive())).ack();

  for (let i = 0; i < 100; i++) {
    await queue.enqueue('x'.repeat(10 - (i % 10)), { id: 'child', replace: true });
    await world.advance(20);
  }

  expect(await queue.get('child')).toMatchObject({ state: 'ready' });
});

it('a second cancel of a running job drops its next run, and leaves its run alone', async () => {
  await using world = await World.open();
  const [, queue] = await open(world);
  await queue.enqueue('old', { id: 'a' });
  const { key } = await world.run(queue.receive());
  await queue.cancel('a');
  await queue.enqueue('new', { id: 'a', replace: true });
  const before = (await world.store.get(key)).kvs;

  expect(await queue.cancel('a')).toBe('running');

  expect([(await world.store.get(key)).kvs, await queue.get('a')]).toEqual([
    before,
    expect.not.objectContaining({ nextRun: expect.anything() as unknown }),
  ]);
});

it('clear removes the next run of a generated id that replaces its job during the call', async () => {
  await using world = await World.open();
  const [[, queue], [operator, far]] = [await open(world), await open(world)];
  const [id = ''] = await enqueue(queue, 1);
  const job = await world.run(queue.receive());
  await queue.enqueue('next', { id, replace: true });
  world.latency(operator, { replyMs: 100 });
  const clearing = far.clear();
  await world.advance(50);

  await job.retry({ delayMs: hourMs });

  expect([await world.run(clearing), await queue.get(id)]).toEqual([1, undefined]);
});
