import { describe, expect, it, vi } from 'vitest';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import { Conclave, get, type JobsOptions, prefix, put, type Queue, toText } from '../../../src/index.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { hex16 } from '../../../src/queue/model/lane.js';
import { openReader } from '../../../src/queue/read/open-reader.js';
import { CountSlicer, readQueues } from '../../../src/queue/read/count-slicer.js';
import type { TxnResult } from '../../../src/store/model/results.js';
import { World } from '../../../src/testing/index.js';
import { fill, openWorld, queueName } from '../../contract/backlogs.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';

const size = 1_200;
const hourMs = 3_600_000;
const layout = new QueueLayout('conclave', queueName);
const lane = layout.ready.lane(0);
/** An id like those that production generates. A `World` generates consecutive ids. */
const spreadId = (index: number): string => `${(index % 128).toString(16).padStart(2, '0')}${index}`;

const queueIn = async (world: World): Promise<Queue> => (await world.client()).queue(queueName);

async function enqueue(queue: Queue, optionsOf: (index: number) => object): Promise<void> {
  for (let first = 0; first < size; first += 20)
    await queue.enqueueAll(Array.from({ length: 20 }, (_, i) => ({ value: 0, ...optionsOf(first + i) })));
}

async function addRevisions(world: World, count: number): Promise<void> {
  world.allowKeys('other');
  for (let i = 0; i < count; i++) await world.store.put('other', '');
}

async function idsIn(queue: Queue, options: JobsOptions<'ready' | 'grouped' | 'delayed'>): Promise<string[]> {
  const { jobs, next } = await queue.jobs({ limit: 100, ...options });
  const rest = next === undefined ? [] : await idsIn(queue, { ...options, after: next });
  return [...jobs.map(({ id }) => id), ...rest];
}

/** Returns the largest share of the jobs that one range visits. */
async function shareOf(world: World, work: () => Promise<unknown>): Promise<number> {
  return largestVisit(await visitsDuring(world, work)).keys / size;
}

describe('no range covers a whole backlog', () => {
  it.each([
    ['recent', 0, 0.1],
    ['old', 5_000, 0.7],
  ])('of %s ready jobs', async (_, revisions, bound) => {
    await using world = await openWorld();
    const ids = await fill(world, { state: 'ready', ids: 'named', size });
    await addRevisions(world, revisions);
    const queue = await queueIn(world);

    const share = await shareOf(world, async () => {
      expect(await queue.inspect()).toMatchObject({ ready: size });
      expect(await idsIn(queue, {})).toEqual(ids);
    });

    expect(share).toBeLessThan(bound);
  });

  it('of ready jobs with generated ids', async () => {
    await using world = await openWorld();
    await fill(world, { state: 'ready', ids: 'generated', size });
    const queue = await queueIn(world);

    const count = async (): Promise<void> => expect(await queue.inspect()).toMatchObject({ ready: size });

    expect(await shareOf(world, count)).toBeLessThan(0.2);
  });

  it('of ready jobs with chosen ids that the dashboard has seen', async () => {
    await using world = await openWorld();
    await fill(world, { state: 'ready', ids: 'named', size });
    await using overview = openOverview(await world.client());
    await world.run(overview.read({ view: 'home' }));

    expect(await shareOf(world, () => world.advance(3_000))).toBeLessThan(0.2);
  });

  it('of one group', async () => {
    await using world = await openWorld();
    const ids = await fill(world, { state: 'in one group', ids: 'named', size });
    const queue = await queueIn(world);

    const share = await shareOf(world, async () => {
      const ready = byFormat(1, 0);
      expect(await queue.inspect({ group: 'g' })).toMatchObject({ ready, grouped: size - ready });
      expect(await idsIn(queue, { state: 'grouped', group: 'g' })).toEqual(ids.slice(ready));
    });

    expect(share).toBeLessThan(0.1);
  });

  it('of jobs that are due over weeks', async () => {
    await using world = await openWorld();
    const queue = await queueIn(world);
    await enqueue(queue, (index) => ({ delayMs: (index + 1) * hourMs, group: `g${index % 2}` }));

    const share = await shareOf(world, async () => {
      expect(await queue.inspect()).toMatchObject({ delayed: size });
      expect(await queue.inspect({ group: 'g0' })).toMatchObject({ delayed: size / 2 });
      expect(await idsIn(queue, { state: 'delayed' })).toHaveLength(size);
    });

    expect(share).toBeLessThan(0.5);
  });

  it('of a burst of delayed jobs that the slicer has seen', async () => {
    await using world = await openWorld();
    await fill(world, { state: 'delayed', ids: 'named', size });
    const sampler = openReader(world.store, layout).openSampler();
    const request = [
      {
        slicer: sampler.slicer,
        reads: sampler.reads().filter(({ range }) => toText(range.key).endsWith('/delayed/')),
      },
    ];
    const count = async (): Promise<unknown> =>
      (await readQueues(world.store, request)).results[0]?.[0]?.count;
    await count();

    expect(await shareOf(world, async () => expect(await count()).toBe(size))).toBeLessThan(0.5);
  });

  it('of finished jobs', async () => {
    await using world = await openWorld();
    const queue = await queueIn(world);
    await enqueue(queue, (index) => ({ id: spreadId(index), attempts: 1 }));
    let handled = 0;
    const handler = (): unknown => (handled++ % 2 ? 'result' : Promise.reject(new Error('failed')));
    await world.run(queue.work(handler, { concurrency: 50, untilEmpty: true, onError: () => {} }));

    const share = await shareOf(world, async () => {
      expect(await queue.inspect()).toMatchObject({ ready: 0, dead: size / 2, running: [] });
      for (const state of ['running', 'completed', 'dead'] as const) await queue.jobs({ state });
      const dead: string[] = [];
      for await (const { id } of queue.deadLetters.list()) dead.push(id);
      expect(dead).toHaveLength(size / 2);
    });

    expect(share).toBeLessThan(0.2);
    expect(await shareOf(world, () => queue.jobs())).toBeLessThan(0.5);
  });

  it('with a low --max-txn-ops, where a nested read would block writes throughout', async () => {
    await using world = await openWorld();
    await fill(world, { state: 'ready', ids: 'named', size });
    world.engine.maxTxnOps = 32;
    // Neither client knows the limit yet.
    const [counted, listed] = [await queueIn(world), await queueIn(world)];

    const requests = await visitsDuring(world, async () => {
      expect(await counted.inspect()).toMatchObject({ ready: size });
      expect(await idsIn(listed, {})).toHaveLength(size);
    });

    const sliced = requests.filter(({ visits }) =>
      visits.some(({ from, to }) => to && from.includes('/ready/')),
    );
    const ops = sliced.flatMap(({ request }) => (request.kind === 'txn' ? request.then : []));
    expect(new Set(ops.map(({ kind }) => kind))).toEqual(new Set(['get']));
  });
});

it('the first pages of ready jobs leave most of a backlog unvisited', async () => {
  await using world = await openWorld();
  await fill(world, { state: 'ready', ids: 'named', size });
  const queue = await queueIn(world);

  const requests = await visitsDuring(world, async () => queue.jobs({ after: (await queue.jobs()).next }));

  expect(requests.reduce((sum, { keys }) => sum + keys, 0)).toBeLessThan(size / 2);
});

it('a listing shows a key below the floor', async () => {
  assertsFormat1('floors');
  await using world = await openWorld();
  await addRevisions(world, 100);
  const queue = await queueIn(world);
  await queue.enqueue(0, { id: 'above' });
  await world.store.put(lane.keyOf(1n, 0, 'below'), '');

  expect(await idsIn(queue, { limit: 1 })).toEqual(['below', 'above']);
});

it('a slicer spends few slices on a queue that it knows to be small', async () => {
  await using world = await openWorld();
  await (await queueIn(world)).enqueue(0);
  await addRevisions(world, 200);
  const sampler = openReader(world.store, layout).openSampler();
  const reads = sampler.reads();
  const request = [{ slicer: sampler.slicer, reads }];
  await readQueues(world.store, request);

  const requests = await visitsDuring(world, () => readQueues(world.store, request));

  expect(requests.flatMap(({ visits }) => visits).length).toBeLessThan(2 * reads.length + byFormat(16, 0)); // slices of `active`;
});

it.each([
  ['generated', spreadId],
  ['named', (index: number) => `order-${index}`],
  ['mixed', (index: number) => (index % 10 ? `order-${index}` : spreadId(index))],
])('a read with a limit fetches at most twice as many keys: %s ids', async (_, idOf) => {
  await using world = await openWorld();
  world.allowKeys(layout.jobs);
  for (let first = 0; first < size; first += 100)
    await world.store.txn({
      then: Array.from({ length: 100 }, (_, i) => put(layout.jobs + idOf(first + i), '')),
    });
  const read = get(prefix(layout.jobs), { limit: 160 });
  const { kvs } = await world.store.do(read);
  const txn = vi.spyOn(world.store, 'txn');

  const { results } = await readQueues(world.store, [{ slicer: new CountSlicer(layout, ''), reads: [read] }]);

  expect(results.flat()).toMatchObject([{ count: size, more: true, kvs: kvs.map(({ key }) => ({ key })) }]);
  const responses = txn.mock.settledResults.flatMap(({ value }) => (value as TxnResult).responses);
  expect(responses.flatMap((each) => (each.kind === 'get' ? each.kvs : [])).length).toBeLessThanOrEqual(
    2 * 160,
  );
});

describe('inspect is exact', () => {
  it('for a job directly above the floor', async () => {
    await using world = await openWorld();
    const queue = await queueIn(world);
    await queue.enqueue(0);

    expect(await queue.inspect()).toMatchObject({ ready: 1 });
  });

  it.each([false, true])('at one revision (compacted: %s)', async (isCompacted) => {
    await using world = await openWorld();
    const [reader, queue] = [await world.client(), await queueIn(world)];
    await queue.enqueue(0);
    await reader.store.get('connects');
    world.latency(reader, { replyMs: 100 });
    const before = world.revision;

    const state = reader.queue(queueName).inspect();
    await world.advance(50);
    await queue.enqueue(0);
    if (isCompacted) world.compact();

    expect(await world.run(state)).toMatchObject(
      isCompacted ? { ready: 2, revision: world.revision } : { ready: 1, revision: before },
    );
    world.mend();
  });

  it.each([0, 100])('after a restore and %i writes', async (revisions) => {
    await using old = await World.open();
    await using restored = await World.open();
    await addRevisions(old, 50);
    old.allowKeys(lane.floorKey);
    await old.store.put(lane.floorKey, hex16(50n));
    await (await queueIn(restored)).enqueue(0);
    const [{ transport, runtime }, { transport: next }] = [old.peer(), restored.peer()];
    const first = transport.unary.bind(transport);
    let requests = 0;
    transport.unary = async (...args) => {
      if (++requests === 1) return first(...args);
      if (requests === 2) {
        await client.store.get('notices the restore');
        await addRevisions(restored, revisions);
      }
      return next.unary(...args);
    };
    await using client = Conclave.over(transport, { runtime });

    expect(await old.run(client.queue(queueName).inspect())).toMatchObject({ ready: 1 });
  });
});
