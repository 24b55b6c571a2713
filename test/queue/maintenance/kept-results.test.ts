import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue, type QueueOptions, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { jobsOf, named } from '../crashes.js';

const minute = 60_000;
const start = 'conclave/queue/q/flow/';
const pair = [
  { id: 'a', value: 0 },
  { id: 'b', value: 0, after: ['a'] },
];

async function open(world: World, options?: Omit<QueueOptions, 'schema'>): Promise<[Queue, Conclave]> {
  const client = await world.client({ sessionTtlMs: 10 * minute });
  return [client.queue('q', { keepMs: 5_000, ...options }), client];
}

async function settle(world: World, queue: Queue, how: 'ack' | 'fail', result = 'done'): Promise<void> {
  await world.run(queue.receive().then((job) => job[how](result)));
  await world.advance(500);
}

/** Lets `keepMs` elapse and maintenance sweep, and erases the history. */
async function later(world: World): Promise<void> {
  await world.advance(2.5 * minute);
  await world.store.put('unrelated', '');
  world.compact();
}

async function keys(world: World): Promise<string[]> {
  const { kvs } = await world.store.get(prefix(start), { keysOnly: true });
  return kvs.map(({ key }) => toText(key).slice(start.length));
}

async function resultOf(queue: Queue, id: string): Promise<unknown> {
  const job = await queue.get(id);
  return job?.state === 'completed' ? job.result : job?.state;
}

// guarantees.md: job-dependencies
describe('the result of a dependency', () => {
  it('stays while its dependent is held, delayed, running, dead and retried, and then expires', async () => {
    await using world = await World.open();
    const [queue] = await open(world);
    await queue.enqueueFlow([...jobsOf(['a', 'slow']), { id: 'b', value: 0, after: ['a', 'slow'] }]);
    const steps = [
      () => settle(world, queue, 'ack'),
      () => settle(world, queue, 'ack'),
      () => world.run(queue.receive().then((job) => job.postpone({ delayMs: 2 * minute }))),
      () => settle(world, queue, 'fail'),
      () => queue.deadLetters.retryAll(),
    ];
    for (const step of steps) {
      await step();
      await later(world);
      expect(await resultOf(queue, 'a')).toBe('done');
    }
    const job = await queue.receive();
    await later(world);
    expect(await queue.waitFor('a')).toEqual({ state: 'completed', result: 'done' });

    await job.ack();
    await later(world);

    expect([await queue.get('a'), await keys(world)]).toEqual([undefined, []]);
  });

  it('stays for an indirect dependent, but not for a dead job of another branch', async () => {
    await using world = await World.open();
    const [queue] = await open(world);
    await queue.enqueueFlow([
      ...pair,
      { id: 'c', value: 0, after: ['b'] },
      { id: 'x', value: 0 },
      { id: 'y', value: 0, after: ['x'] },
    ]);
    await world.run(
      queue.work((job) => (job.id === 'c' ? job.fail('no') : job.ack(1)), { untilEmpty: true }),
    );
    await later(world);
    expect(await keys(world)).toEqual(['kept/a', 'kept/b', 'needs/b', 'needs/c']);

    await queue.deadLetters.drop('c');
    await later(world);
    expect(await keys(world)).toEqual([]);
  });

  it.each(['retryAll', 'retry'])('stays for a job that died while it was held, after %s', async (how) => {
    await using world = await World.open();
    const [queue] = await open(world);
    await queue.enqueueFlow([
      { id: 'a', value: 0 },
      { id: 'fails', value: 0, dependentsIfFailed: 'fail' },
      { id: 'b', value: 0, after: ['a', 'fails'] },
    ]);
    await settle(world, queue, 'ack');
    await settle(world, queue, 'fail');
    await later(world);
    if (how === 'retry') await queue.deadLetters.drop('fails');
    await (how === 'retry' ? queue.deadLetters.retry('b') : queue.deadLetters.retryAll());
    if (how === 'retryAll') await settle(world, queue, 'ack');
    await later(world);

    expect([await resultOf(queue, 'a'), await resultOf(queue, 'b')]).toEqual(['done', 'ready']);
  });

  it.each([5_000, 0])('stays while no process runs, with a keepMs of %i in the worker', async (keepMs) => {
    await using world = await World.open();
    const [producer, leader] = await open(world);
    await producer.enqueueFlow(pair);
    await world.advance(500);
    world.crash(leader);
    const [before, worker] = await open(world, { keepMs });
    await settle(world, before, 'ack');
    await world.run(worker.close());
    await world.advance(10 * minute);
    await later(world);

    const [queue] = await open(world);
    expect(await world.run(queue.receive())).toMatchObject({ id: 'b' });
    expect(await resultOf(queue, 'a')).toBe('done');
  });

  it.each(['waiting', 'completed'])('stays if the job was %s before its flow', async (state) => {
    await using world = await World.open();
    const [queue] = await open(world);
    await queue.enqueue(0, { id: 'a' });
    if (state === 'completed') await settle(world, queue, 'ack');
    await queue.enqueueFlow(pair);
    if (state === 'waiting') await settle(world, queue, 'ack');
    await later(world);

    expect(await resultOf(queue, 'a')).toBe('done');
  });

  it.each([
    [599_000, 0],
    [899_998, 0],
    [590_000, 490_000],
  ])('stays if it has %i bytes, and a next job has %i', async (bytes, nextBytes) => {
    await using world = await World.open({ trace: false });
    const [queue, client] = await open(world, { keepRecent: 1 });
    await queue.enqueueFlow(pair);
    const next = nextBytes > 0 ? [client.queue('other').nextJob('x'.repeat(nextBytes))] : [];
    await world.run((await queue.receive()).ack('x'.repeat(bytes), { next }));
    await later(world);

    expect(await resultOf(queue, 'a')).toHaveLength(bytes);
  });

  it.each(['cancel', 'clear', 'ack', 'drop'])(
    'does not reserve the id, nor outlast a later run that ends with %s',
    async (how) => {
      await using world = await World.open();
      const [queue] = await open(world);
      await queue.enqueueFlow(pair);
      await settle(world, queue, 'ack');
      await queue.receive();
      expect(await queue.enqueue(0, { id: 'a' })).toMatchObject({ created: false });
      await later(world);

      expect(await queue.enqueue(0, { id: 'a' })).toMatchObject({ created: true });
      if (how === 'cancel') await queue.cancel('a');
      else if (how === 'clear') await queue.clear();
      else await settle(world, queue, how === 'ack' ? 'ack' : 'fail');
      await queue.deadLetters.drop('a');
      await later(world);

      expect(await queue.get('a')).toBeUndefined();
    },
  );

  it('is not deleted while maintenance has yet to see its dependent', async () => {
    await using world = await World.open();
    const [producer, leader] = await open(world);
    await producer.enqueueFlow([
      { id: 'x', value: 0, delayMs: 60 * minute },
      { id: 'y', value: 0, after: ['x'] },
    ]);
    await world.advance(500);
    const sweep = world.delayRequest(leader, {
      method: 'get',
      where: ({ range }) => toText(range.key) === start,
      ms: 1_200,
      isSilent: true,
    });
    for (let ms = 0; !sweep.hasFired && ms < 2 * minute; ms += 500) await world.advance(500);
    world.lagWatches(leader, 10_000);
    const [queue] = await open(world);
    await queue.enqueueFlow(pair);
    await settle(world, queue, 'ack');
    await later(world);

    expect([sweep.hasFired, await resultOf(queue, 'a')]).toEqual([true, 'done']);
  });

  it('survives clearFinished only while it is needed', async () => {
    await using world = await World.open();
    const [queue] = await open(world, { keepMs: 60 * minute });
    await queue.enqueueFlow(pair);
    await settle(world, queue, 'ack');
    const job = await queue.receive();
    await queue.clearFinished();
    expect(await resultOf(queue, 'a')).toBe('done');

    await job.ack();
    await queue.clearFinished();

    expect([await queue.get('a'), await keys(world)]).toEqual([undefined, []]);
  });
});

describe('the copies of results', () => {
  it('are deleted before a script with untilEmpty exits, and the results stay for keepMs', async () => {
    await using world = await World.open();
    const [queue, client] = await open(world);
    await queue.enqueueFlow(pair);
    await world.run(queue.work(() => 'done', { untilEmpty: true }).then(() => client.close()));

    expect([await keys(world), await resultOf((await open(world))[0], 'a')]).toEqual([[], 'done']);
  });

  it.each(['shutdown', 'close', 'signal'] as const)(
    'are deleted by a worker that stops through %s, unless they are needed',
    async (how) => {
      await using world = await World.open();
      const [queue, client] = await open(world);
      await queue.enqueueFlow([
        ...jobsOf(['x', 'y']),
        { id: 'later', value: 0, delayMs: minute },
        { id: 'held', value: 0, after: ['x', 'later'] },
        { id: 'delayed', value: 0, after: ['y'], delayMs: minute },
        ...pair,
      ]);
      const stop = new AbortController();
      const working = queue.work(() => 'done', { signal: stop.signal }).catch(() => {});
      await world.run(queue.waitFor('b'));

      if (how === 'signal') stop.abort();
      await world.run(how === 'signal' ? working : client[how]());

      expect(await keys(world)).toEqual(['kept/x', 'kept/y', 'needs/delayed']);
    },
  );

  it('are deleted if the last job finishes during close', async () => {
    await using world = await World.open();
    const [queue, client] = await open(world);
    await queue.enqueueFlow(pair);
    queue.work(({ id }) => (id === 'b' ? world.sleep(client, 3_000) : undefined)).catch(() => {});
    await world.advance(1_000);

    await world.run(client.close());

    expect(await keys(world)).toEqual([]);
  });

  it('delay the stop of a worker by at most a second if etcd does not respond', async () => {
    await using world = await World.open();
    const [queue, client] = await open(world);
    await queue.enqueueFlow(pair);
    const stop = new AbortController();
    const working = queue.work(() => 'done', { signal: stop.signal });
    await world.run(queue.waitFor('b'));
    const sweep = world.delayRequest(client, {
      method: 'get',
      where: ({ range }) => toText(range.key) === start,
      ms: minute,
      isSilent: true,
    });

    stop.abort();
    await world.run(working, { limitMs: 1_100 });

    expect(sweep.hasFired).toBe(true);
  });

  it('cost no request when a queue without flows stops', async () => {
    await using world = await World.open();
    const [queue, client] = await open(world);
    const stop = new AbortController();
    const working = queue.work(() => 'done', { signal: stop.signal });
    await world.advance(1_000);
    const where = ({ range }: { range: { key: Uint8Array } }): boolean => toText(range.key) === start;
    const sweep = world.delayRequest(client, { method: 'get', where, ms: 1 });

    stop.abort();
    await world.run(working.then(() => client.close()));

    expect(sweep.hasFired).toBe(false);
  });

  it('do not hide a later cancellation', async () => {
    await using world = await World.open();
    const [queue] = await open(world);
    await queue.enqueue(0, { id: 'a' });
    await queue.cancel('a');
    await world.store.put(`${start}kept/a`, '{"state":"completed","at":1}');

    expect([await resultOf(queue, 'a'), await queue.waitFor('a')]).toEqual([
      'cancelled',
      { state: 'cancelled' },
    ]);
  });

  it('are deleted by the next process that runs maintenance', async () => {
    await using world = await World.open();
    const [before, client] = await open(world);
    await before.enqueueFlow(pair);
    for (const _ of pair) await settle(world, before, 'ack');
    world.crash(client);
    await world.advance(11 * minute);
    expect(await keys(world)).toEqual(['kept/a', 'needs/b']);

    const [queue] = await open(world);
    await queue.enqueue(0);
    await settle(world, queue, 'ack');

    expect(await keys(world)).toEqual([]);
  });

  it('cost an unchanged queue the same requests, however many they are', async () => {
    const requestsWith = async (flows: number): Promise<number> => {
      await using world = await World.open({ trace: false });
      const [queue, client] = await open(world);
      const ids = named(flows);
      await world.run(
        queue.enqueueFlow([
          ...jobsOf(ids),
          ...ids.map((id) => ({ id: `b${id}`, value: 0, after: [id], delayMs: 600 * minute })),
        ]),
      );
      await world.run(Promise.all(ids.map(() => queue.receive().then((job) => job.ack()))));
      await world.advance(3 * minute);
      const before = world.calls(client).length;
      for (let i = 0; i < 3; i++) await later(world);
      return world
        .calls(client)
        .slice(before)
        .filter(({ method }) => method !== 'watch').length;
    };

    expect(await requestsWith(200)).toBe(await requestsWith(1));
  });
});

it.each(['drop', 'dropAll'])('%s deletes the marker of a dead dependent without maintenance', async (how) => {
  await using world = await World.open();
  const [before, client] = await open(world);
  await before.enqueueFlow([{ id: 'a', value: 0, dependentsIfFailed: 'fail' }, pair[1]!]);
  await settle(world, before, 'fail');
  await world.run(client.close());
  const markers = async () => (await world.store.get(prefix('conclave/queue/q/ended/'))).count;
  expect(await markers()).toBe(1);

  const [{ deadLetters }] = await open(world);
  await (how === 'drop' ? deadLetters.drop('b') : deadLetters.dropAll());

  expect(await markers()).toBe(0);
});
