import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { sleep } from '../../../src/base/runtime.js';
import { type Conclave, type FlowJob, prefix, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';
import { keepMaintenance } from '../pair.js';
import { isRelease } from '../requests.js';
import { maintainers } from '../stored.js';

const base = 'conclave/queue/q/';

/** Starts the client that runs the queue's maintenance, and returns the queue of another client. */
async function start(world: World): Promise<{ maintainer: Conclave; queue: Queue }> {
  const maintainer = await world.client();
  await keepMaintenance(maintainer.queue('q'));
  await world.advance(1_000);
  return { maintainer, queue: (await world.client()).queue('q') };
}

/** Counts the requests that a client sends during `work`. */
async function requests(world: World, client: Conclave, work: () => Promise<unknown>): Promise<number> {
  const before = world.calls(client).length;
  await work();
  const calls = world.calls(client).slice(before);
  return calls.filter(({ method }) => method !== 'watch' && method !== 'keepAlive').length;
}

const ids = (count: number): string[] => Array.from({ length: count }, (_, i) => `job ${i}`);
const pairs = (count: number): FlowJob<unknown>[] =>
  ids(count).flatMap((id) => [
    { id, value: 0 },
    { id: `after ${id}`, value: 0, after: [id] },
  ]);
const reminders = (count: number): { value: number; delayMs: number }[] =>
  Array.from({ length: count }, () => ({ value: 0, delayMs: 86_400_000 }));

async function count(world: World, area: string): Promise<number> {
  return (await world.store.get(prefix(base + area), { countOnly: true })).count;
}

async function edit(world: World, key: string, fields: object): Promise<void> {
  const [kv] = (await world.store.get(prefix(base + key))).kvs;
  await world.store.put(kv!.key, JSON.stringify({ ...(JSON.parse(toText(kv!.value)) as object), ...fields }));
}

describe('one bad job', () => {
  it('does not keep other orphans from being recovered, even if its dead letter fits in no request', async () => {
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    const worker = await world.client({ sessionTtlMs: 3_000 });
    for (const id of ['a', 'b', 'c']) {
      await queue.enqueue(0, { id });
      await worker.queue('q', { maxCrashes: 1 }).receive();
    }
    await edit(world, 'job/a', { value: 'x'.repeat(1_572_600) });
    await edit(world, 'job/b', { group: 7 });
    world.crash(worker);

    await world.advance(10_000);

    expect(await queue.get('c')).toMatchObject({ state: 'dead', reason: 'crashed' });
    await world.store.remove(prefix(`${base}active/`));
  });

  it('does not keep other dependents from being released', async () => {
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    await queue.enqueueFlow([
      { id: 'first', value: 0 },
      ...ids(5).map((id) => ({ id, value: 0, after: ['first'] })),
    ]);
    await edit(world, 'held/job%201', { group: 7 });
    await edit(world, 'held/job%202', { after: [null] });

    await (await queue.receive()).ack();
    await world.advance(1_000);

    expect(await queue.inspect()).toMatchObject({ ready: 3, held: 1, dead: 1 });
  });

  it.each([
    [
      'fits in no request',
      { value: 'x'.repeat(1_572_600) },
      /^queue "q": maintenance of (job "a"|lost jobs).*too large/,
    ],
    ['has a newer format', { v: 2 }, /job\/a.*newer/],
  ])('is reported at every resync if it %s', async (_, fields, message) => {
    if ('v' in fields) assertsFormat1('a recovery that leaves newer jobs'); // see newer-version.test.ts
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    const worker = await world.client({ sessionTtlMs: 3_000 });
    await queue.enqueue(0, { id: 'a' });
    await worker.queue('q', { maxCrashes: 1 }).receive();
    await edit(world, 'job/a', fields);
    const errors: string[] = [];
    const onRetry = (event: unknown): void => {
      const { what, error } = event as { what: string; error: Error };
      if (what.includes('maintenance')) errors.push(`${what}: ${error.message}`);
    };
    subscribe('conclave:retry', onRetry);
    onTestFinished(() => void unsubscribe('conclave:retry', onRetry));
    world.crash(worker);

    await world.advance(90_000);

    expect(errors).toEqual([expect.stringMatching(message), expect.stringMatching(message)]);
    await world.store.remove(prefix(`${base}active/`));
  });
});

it('the result of a job is decoded once for all of its dependents', async () => {
  await using world = await World.open({ trace: false });
  const { queue } = await start(world);
  await queue.enqueueFlow([{ id: 'a', value: 0 }, ...ids(100).map((id) => ({ id, value: 0, after: ['a'] }))]);
  const delivery = await queue.receive();
  await world.advance(1_000);
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());

  await delivery.ack('large result');
  await world.advance(1_000);

  expect(parse.mock.calls.filter(([text]) => text.includes('large result')).length).toBeLessThan(5);
  expect(await queue.inspect()).toMatchObject({ ready: 100 });
});

it('an error does not grow along a chain of dependents, and keeps its root cause', async () => {
  await using world = await World.open({ trace: false });
  const { queue } = await start(world);
  const chain = ids(100).map((id) => id.padEnd(300, 'x'));
  await queue.enqueueFlow(
    chain.map((id, i) => ({ id, value: 0, dependentsIfFailed: 'fail', after: i > 0 ? [chain[i - 1]!] : [] })),
  );

  await (await queue.receive()).fail('root cause');
  await world.advance(10_000);

  const { error } = (await queue.get(chain.at(-1)!)) as { error: string };
  expect(error.length).toBeLessThan(5_000);
  expect(error).toContain(chain.at(-2));
  expect(error).toMatch(/root cause$/);
});

it('large dependents are dead-lettered in requests that etcd accepts', async () => {
  await using world = await World.open({ trace: false });
  const { queue } = await start(world);
  const value = 'x'.repeat(800_000);
  await queue.enqueueFlow([
    { id: 'first', value: 0 },
    ...ids(3).map((id) => ({ id, value, after: ['first'] })),
  ]);

  await queue.cancel('first');
  await world.advance(1_000);

  expect(await queue.inspect()).toMatchObject({ held: 0, dead: 3 });
});

it('a delayed job is promoted to its priority without a read of its body, unless its record lacks the priority', async () => {
  assertsFormat1('records that may lack their priority');
  await using world = await World.open({ trace: false });
  const { maintainer, queue } = await start(world);
  await queue.enqueueFlow([
    { id: 'first', value: 0 },
    { id: 'new', value: 0, priority: 3, delayMs: 5_000, after: ['first'] },
  ]);
  await (await queue.receive()).ack();
  await world.advance(100);
  const txn = vi.spyOn(maintainer.store, 'txn');
  await world.advance(6_000);
  const reads = txn.mock.calls.flatMap(([{ then = [] }]) =>
    then.flatMap((op) => (op.kind === 'get' ? [op] : [])),
  );
  expect(reads.filter(({ range }) => toText(range.key).includes('/job/'))).toEqual([]);

  await queue.enqueue(0, { id: 'old', priority: 3, delayMs: 5_000 });
  await edit(world, 'delayed/', { delay: undefined });
  await world.advance(6_000);

  expect(await count(world, 'ready/3/')).toBe(2);
});

it('a dependent is released promptly while the dependencies of another job keep finishing', async () => {
  await using world = await World.open({ trace: false });
  const { maintainer, queue } = await start(world);
  const parts = ids(200);
  await queue.enqueueFlow([...parts.map((id) => ({ id, value: 0 })), { id: 'sum', value: 0, after: parts }]);
  await queue.enqueueFlow([
    { id: 'charge', value: 0 },
    { id: 'ship', value: 0, priority: 9, after: ['charge'] },
  ]);
  await world.advance(1_000);
  world.latency(maintainer, { requestMs: 10, replyMs: 10 });
  const order: string[] = [];
  const deliveries = await world.run(Promise.all(Array.from({ length: 201 }, () => queue.receive())));
  deliveries.splice(10, 0, deliveries.pop()!);
  void queue.receive().then((delivery) => {
    order.push(delivery.id);
    return delivery.ack();
  });

  for (const delivery of deliveries) {
    await delivery.ack();
    order.push(delivery.id);
    await world.advance(10);
  }

  expect(order).toContain('ship');
  expect(order.indexOf('ship') - order.indexOf('charge')).toBeLessThan(30);
});

describe('a dependency that is enqueued again', () => {
  const flow = [
    { id: 'a', value: 0 },
    { id: 'b', value: 0 },
    { id: 'c', value: 0, after: ['a', 'b'] },
  ];

  it.each([2, 100])('after it was noted blocks a job with %d dependencies', async (size) => {
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    const after = ids(size);
    await queue.enqueueFlow([...after.map((id) => ({ id, value: 0 })), { id: 'c', value: 0, after }]);
    const first = await queue.receive();
    for (let i = 1; i < size; i++) await (await queue.receive()).ack();
    await world.settle();
    await queue.enqueue(1, { id: after.at(-1)!, reuseId: true });

    await first.ack();
    await world.advance(1_000);

    expect(await queue.inspect()).toMatchObject({ held: 1, ready: 1 });
    expect(await count(world, 'ended/')).toBe(size - 1);
    await (await queue.receive()).ack();
    expect((await world.run(queue.receive())).id).toBe('c');
  });

  it('just before the release blocks its dependent', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    await queue.enqueueFlow(flow);
    const fault = world.delayRequest(maintainer, {
      method: 'txn',
      where: isRelease,
      ms: 1_000,
      isSilent: true,
    });
    for (let i = 0; i < 2; i++) await (await queue.receive()).ack();
    await world.advance(100);
    expect(fault.hasFired).toBe(true);

    await queue.enqueue(1, { id: 'a', reuseId: true });
    await world.advance(5_000);

    expect(await queue.inspect()).toMatchObject({ held: 1, ready: 1 });
    await (await queue.receive()).ack();
    expect((await world.run(queue.receive())).id).toBe('c');
  });

  it('as a pending next run blocks its dependent until that run has finished', async () => {
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    await queue.enqueueFlow(flow);
    const [a, b] = [await queue.receive(), await queue.receive()];
    await b.ack();
    await queue.enqueue(1, { id: 'a', replace: true });

    await a.ack();
    await world.advance(1_000);

    expect(await queue.inspect()).toMatchObject({ held: 1, ready: 1 });
    await (await queue.receive()).ack();
    expect((await world.run(queue.receive())).id).toBe('c');
  });
});

it('a retried dependent waits for the dead letter that failed it, and fails on a later one', async () => {
  await using world = await World.open({ trace: false });
  const { queue } = await start(world);
  await queue.enqueueFlow(pairs(1));
  await (await queue.receive()).fail('first');
  const [dead] = (await world.store.get(prefix(`${base}dead/`))).kvs;
  await edit(world, 'held/', {
    after: [{ id: 'job 0', ifFailed: 'fail', failsAfter: String(dead!.modRevision) }],
  });
  await world.advance(1_000);
  expect(await queue.inspect()).toMatchObject({ held: 1, dead: 1 });

  await queue.deadLetters.retry('job 0');
  await (await queue.receive()).fail('second');
  await world.advance(1_000);

  expect(await queue.inspect()).toMatchObject({ held: 0, dead: 2 });
});

it('a dependent is released within a minute if etcd drops the event that its dependency finished', async () => {
  await using world = await World.open({ trace: false });
  const { maintainer, queue } = await start(world);
  const listen = maintainer.store.listen.bind(maintainer.store);
  vi.spyOn(maintainer.store, 'listen').mockImplementation((target, options, listener) =>
    listen(target, options, options.exclude?.includes('put') ? { ...listener, events: () => {} } : listener),
  );
  await queue.enqueueFlow(pairs(400).map((job) => ({ ...job, priority: job.id === 'job 399' ? 9 : 0 })));
  await world.advance(130_000);

  await (await queue.receive()).ack();
  await world.advance(61_000);

  expect(await queue.inspect()).toMatchObject({ held: 399 });
});

describe('the slot of a delayed job', () => {
  assertsFormat1('slots');

  it.each([
    ['is kept while its record names it', { slot: 0 }, 1],
    ['is freed otherwise', {}, 0],
  ])('%s', async (_, kept, slots) => {
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    await queue.enqueue(0, { id: 'a', group: 'g' });
    await (await queue.receive()).retry({ delayMs: 600_000 });
    const [kv] = (await world.store.get(prefix(`${base}delayed/`))).kvs;
    const { delay } = JSON.parse(toText(kv!.value)) as { delay: object };
    await edit(world, 'delayed/', { delay: { ...delay, ...kept } });
    await world.store.put(`${base}slot/g/0`, 'a');

    await world.advance(130_000);

    expect(await count(world, 'slot/')).toBe(slots);
    expect((await world.run(queue.receive(), { limitMs: 600_000 })).id).toBe('a');
  });
});

it('a lost slot is freed even if the number of keys stays the same', async () => {
  assertsFormat1('slots');
  await using world = await World.open({ trace: false });
  const { queue } = await start(world);
  const groups = Array.from({ length: 25 }, (_, i) => `g${i}`);
  await queue.enqueueAll(groups.map((group) => ({ id: group, value: 0, group })));
  await queue.enqueue(0, { id: 'blocked', group: 'g7' });
  await world.advance(130_000);

  // Another application deletes the job that occupies a slot, and an enqueue makes up for the missing key.
  const { kvs } = await world.store.get(prefix(`${base}ready/`));
  await world.store.remove(kvs.find(({ key }) => toText(key).endsWith('/g7'))!.key);
  await queue.enqueue(0);
  await world.advance(240_000);

  expect(await queue.get('blocked')).toMatchObject({ state: 'ready' });
});

it.each<[string, (queue: Queue, size: number) => Promise<unknown>]>([
  ['held jobs', (queue, size) => queue.enqueueFlow(pairs(size))],
  [
    'groups with delayed jobs',
    (queue, size) => queue.enqueueAll(reminders(size).map((job, i) => ({ ...job, group: `${i}` }))),
  ],
  [
    'groups with waiting jobs',
    (queue, size) => queue.enqueueAll(ids(2 * size).map((_, i) => ({ value: 0, group: `${i % size}` }))),
  ],
])('the requests of an idle minute do not grow with the number of %s', async (_, fill) => {
  const idleCost = async (size: number): Promise<number> => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    await fill(queue, size);
    await world.advance(150_000);
    return await requests(world, maintainer, () => world.advance(60_000));
  };

  expect(await idleCost(500)).toBeLessThan(2 * (await idleCost(50)));
});

it.each<[string, (queue: Queue, size: number) => Promise<unknown>]>([
  ['delayed jobs', (queue, size) => queue.enqueueAll(ids(size).map(() => ({ value: 0, delayMs: 5_000 })))],
  [
    'dependents of one job',
    async (queue, size) => {
      await queue.enqueueFlow([
        { id: 'a', value: 0 },
        ...ids(size).map((id) => ({ id, value: 0, after: ['a'] })),
      ]);
      await (await queue.receive()).ack();
    },
  ],
  [
    'dependencies of one job',
    async (queue, size) => {
      const after = ids(size);
      const parts = after.map((id) => ({ id, value: 0, dependentsIfFailed: 'run' as const }));
      await queue.enqueueFlow([...parts, { id: 'z', value: 0, after }]);
      for (const id of after) await queue.cancel(id);
    },
  ],
])('requests and visited keys grow linearly with the number of %s', async (_, work) => {
  const cost = async (size: number): Promise<{ sent: number; walked: number }> => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    const before = world.engine.keysWalked;
    const sent = await requests(world, maintainer, () => work(queue, size).then(() => world.advance(10_000)));
    const walked = world.engine.keysWalked - before;
    expect(await queue.inspect()).toMatchObject({ held: 0, delayed: 0 });
    return { sent, walked };
  };

  const [few, many] = [await cost(120), await cost(1_200)];

  expect(many.sent).toBeLessThan(12 * few.sent);
  expect(many.walked).toBeLessThan(15 * few.walked);
});

it('checks whether a queue is empty only after a minute without use', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q');
  const check = world.delayReply(client, {
    method: 'txn',
    where: ({ then: [op] }) => op?.kind === 'get' && toText(op.range.key) === `${base}job/`,
    ms: 1,
  });
  for (let i = 0; i < 5; i++) {
    await queue.enqueue(i);
    await (await queue.receive()).ack();
    await world.advance(50_000);
  }
  expect(check.hasFired).toBe(false);

  await world.advance(byFormat(11_000, 71_000)); // in format 2, the unused worker stays for a minute

  expect([check.hasFired, await count(world, maintainers())]).toEqual([true, 0]);
});

describe('many held jobs', () => {
  it('are verified in pages, up to a lost event in the last page', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const listen = client.store.listen.bind(client.store);
    let losesEvents = false;
    vi.spyOn(client.store, 'listen').mockImplementation((keys, options, listener) =>
      listen(keys, options, {
        ...listener,
        events: (...args) => {
          if (!losesEvents) listener.events(...args);
        },
      }),
    );
    const queue = client.queue('q');
    await queue.schedule('s', { everyMs: 86_400_000 }, 'x');
    await world.advance(1_000);
    const dependents = [...ids(1_100), 'z'].map((id) => ({ id, value: 0, after: ['first'] }));
    await world.run(queue.enqueueFlow([{ id: 'first', value: 0 }, ...dependents]));
    await world.advance(1_000);
    losesEvents = true;
    await edit(world, 'held/z', { after: [] });
    await world.advance(1_000);
    losesEvents = false;
    const { mock } = vi.spyOn(client.store, 'get');
    expect(await queue.get('z')).toMatchObject({ state: 'held' });

    await world.advance(65_000);

    expect(await queue.get('z')).toMatchObject({ state: 'ready' });
    const sizes = mock.settledResults.map((read) => (read.type === 'fulfilled' ? read.value.kvs.length : 0));
    expect(Math.max(...sizes)).toBe(1_000);
  });

  it('are applied in order when a watch catches up over several turns', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    const { runtime } = maintainer.store;
    world.pause(maintainer);
    await world.run(queue.enqueueFlow(pairs(200)));
    await queue.cancel('after job 199');
    await (await world.run(queue.receive())).ack();
    runtime.untilLoopTurns = () => sleep(runtime, 1);

    world.resume(maintainer);
    await world.advance(2_000);

    // If the cancellation had overtaken the enqueue, `job 199` would still seem to have a dependent.
    const cancel = (id: string) =>
      requests(world, maintainer, () => queue.cancel(id).then(() => world.advance(100)));
    expect(await cancel('job 199')).toBe(0);
    expect(await cancel('job 198')).toBeGreaterThan(0);
    expect(await queue.get('after job 0')).toMatchObject({ state: 'ready' });
  });

  it('are listed once by a poll that dead-letters a chain of them', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    const chain = ids(30).map((id, i) => ({ id, value: 0, after: i > 0 ? [`job ${i - 1}`] : [] }));
    await queue.enqueueFlow(chain.map((job) => ({ ...job, dependentsIfFailed: 'fail' as const })));
    world.crash(maintainer);
    await (await world.run(queue.receive())).fail(new Error('broken'));
    const poller = await world.client();
    const { mock } = vi.spyOn(poller.store, 'get');

    const polling = world.run(poller.queue('q').receive({ timeoutMs: 0 }));

    await expect(polling).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await queue.inspect()).toMatchObject({ held: 0, dead: 30 });
    const kvs = mock.settledResults.flatMap((read) => (read.type === 'fulfilled' ? read.value.kvs : []));
    expect(kvs.filter(({ key }) => toText(key).startsWith(`${base}held/`))).toHaveLength(29);
  });
});

it.each([
  { maxTxnOps: 32, dependencies: 2, idLength: 8 },
  { maxTxnOps: 32, dependencies: 8, idLength: 8 },
  { maxTxnOps: 128, dependencies: 16, idLength: 60 },
  { maxTxnOps: 128, dependencies: 2, idLength: 170 },
  { maxTxnOps: 128, dependencies: 1, idLength: 512 },
])('etcd accepts every request that unblocks 600 jobs: %j', async ({ maxTxnOps, dependencies, idLength }) => {
  await using world = await World.open({ trace: false });
  world.engine.maxTxnOps = maxTxnOps;
  const { queue } = await start(world);
  const after = ids(dependencies).map((id) => `first ${id}`.replaceAll(' ', '-').padEnd(idLength, 'x'));
  const dependents = Array.from({ length: 600 }, (_, i) => ({
    id: `${i}-`.padEnd(idLength, 'x'),
    after,
    priority: i % 10,
  }));
  await world.run(
    queue.enqueueFlow([...after.map((id) => ({ id })), ...dependents].map((job) => ({ ...job, value: 0 }))),
  );
  const retries: unknown[] = [];
  const onRetry = (event: unknown): void => void retries.push(event);
  subscribe('conclave:retry', onRetry);
  onTestFinished(() => void unsubscribe('conclave:retry', onRetry));

  for (const _ of after) await (await world.run(queue.receive())).ack();
  await world.advance(2_000);

  expect(await queue.inspect()).toMatchObject({ ready: 600 });
  expect(retries).toEqual([]);
});
