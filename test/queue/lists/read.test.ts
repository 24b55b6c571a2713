import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import { type Conclave, type JobsOptions, prefix, put, type Queue } from '../../../src/index.js';
import { listKeysOf } from '../../../src/queue/lists/keys.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { World } from '../../../src/testing/index.js';
import { visitsDuring } from '../../support/visits.js';

const keys = listKeysOf(new QueueLayout('conclave', 'q'));
const thing = { namespace: 'conclave', kind: 'queue', name: 'q' } as const;
let world: World;
let client: Conclave;
let queue: Queue;

beforeEach(async () => {
  world = await World.open({ trace: false, members: 1 });
  client = await world.client();
  queue = client.queue('q');
});
afterEach(() => world[Symbol.asyncDispose]());

async function listed(
  options: JobsOptions<'ready' | 'grouped' | 'delayed' | 'waiting'> = {},
): Promise<string[]> {
  const ids: string[] = [];
  let after: string | undefined;
  do {
    const page = await queue.jobs({ ...options, after });
    ids.push(...page.jobs.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  return ids;
}

/** Enqueues jobs, with chosen ids if there is a name. Returns their ids. */
async function enqueue(
  on: Queue,
  length: number,
  { name, ...options }: Record<string, unknown> = {},
): Promise<string[]> {
  const jobs = Array.from({ length }, (_, i) => ({
    value: i,
    ...options,
    ...(typeof name === 'string' && { id: `${name}-${i}` }),
  }));
  return (await on.enqueueAll(jobs)).map(({ id }) => id);
}

/** Returns the queue of a producer that has seen the current revision, and sees no later one until it enqueues. */
async function idleProducer(): Promise<Queue> {
  const other = await world.client();
  await other.queue('other').enqueue(0);
  return other.queue('q');
}

describe('jobs whose producers were idle', () => {
  it.each([
    ['ready', {}],
    ['grouped', { group: 'g' }],
    ['delayed', { runAt: 4e12 }],
  ] as const)('are listed in the order of their enqueues: %s', async (state, options) => {
    const ids: string[] = [];
    const idle: Queue[] = [];
    for (let i = 0; i < 12; i++) {
      idle.push(await idleProducer());
      ids.push(...(await enqueue(queue, 40, { ...options, name: `busy-${i}` })));
    }
    for (const [i, producer] of idle.toReversed().entries())
      ids.push(...(await enqueue(producer, 3, { ...options, name: i % 2 ? `idle-${i}` : undefined })));

    for (const limit of [2, 100]) expect(await listed({ state, limit })).toEqual(ids);
    if (state === 'grouped') expect(await listed({ state, group: 'g' })).toEqual(ids);
  });

  it('do not make every page read the earlier ones', async () => {
    const idle = await idleProducer();
    const ids: string[] = [];
    for (let i = 0; i < 200; i++) ids.push(...(await enqueue(queue, 20, { name: i.toString() })));
    ids.push(...(await enqueue(idle, 1)));

    const requests = await visitsDuring(world, async () => expect(await listed({ limit: 50 })).toEqual(ids));

    const visits = requests.flatMap((each) => each.visits).filter(({ from }) => from.startsWith(keys.ready));
    expect(visits.reduce((sum, each) => sum + each.keys, 0) / ids.length).toBeLessThan(15); // 40 from the start
  });

  it('do not hide the age of an older job', async () => {
    const idle = await idleProducer();
    await enqueue(queue, 1, { priority: 3 });
    await world.advance(5_000);
    await enqueue(idle, 30, { name: 'late', priority: 3 });
    await using overview = openOverview(client);

    const view = await world.run(overview.read({ view: 'queue', thing }));

    const since = view.view === 'queue' ? view.queue.oldestSince : undefined;
    expect(Date.parse(view.summary.at) - Date.parse(since ?? '')).toBe(5_000);
  });
});

it('lists offered jobs as ready, and first', async () => {
  const [dispatcher, worker] = [await world.client(), await world.client()];
  await queue.enqueue(0);
  const held = await world.run(dispatcher.queue('q').receive());
  const receiving = Promise.all([worker.queue('q').receive(), worker.queue('q').receive()]);
  await world.advance(10);
  world.pause(worker);
  const offered = [...(await enqueue(queue, 1, { group: 'g' })), ...(await enqueue(queue, 1))];
  await world.advance(10);
  const urgent = await enqueue(queue, 2, { priority: 9 });

  for (const limit of [1, 20]) expect(await listed({ limit })).toEqual([...offered, ...urgent]);
  expect(await listed({ group: 'g' })).toEqual(offered.slice(0, 1));
  expect(await queue.inspect()).toMatchObject({ ready: 4, grouped: 0, running: [{ id: held.id }] });
  world.resume(worker);
  for (const job of [held, ...(await world.run(receiving))]) await world.run(job.ack());
});

it('fills a page although contended cancels have left stale entries, and lists no job twice', async () => {
  const ids = await enqueue(queue, 200);
  await Promise.all(ids.slice(0, 190).map((id) => queue.cancel(id)));
  expect((await world.store.get(keys.stale)).count).toBe(1);
  await queue.enqueue(0, { id: ids[1] });

  expect(await queue.jobs({ limit: 11 })).toMatchObject({ jobs: { length: 11 }, next: undefined });
  expect(await listed({ limit: 3 })).toEqual([...ids.slice(190), ids[1]]);
});

it('skips the values of other applications among the lists', async () => {
  const ids = await enqueue(queue, 2);
  const [list] = (await world.store.get(prefix(keys.ready))).kvs;
  const foreign = [
    keys.lane(0),
    `${keys.ready}x`,
    `${keys.grouped}g`,
    `${keys.delayed}0/0`,
    keys.run('w', 0),
  ];
  world.allowKeys(keys.live);
  await world.store.txn({
    then: [...foreign.map((key) => put(key, 'x')), put(`${keys.lane(0)}copy`, list!.value)],
  });

  expect(await listed({ state: 'waiting', limit: 1 })).toEqual(ids);
});

it('counts held jobs and next runs apart from the ready jobs', async () => {
  await queue.enqueueFlow([
    { id: 'a', value: 0 },
    { id: 'b', value: 0 },
    { id: 'c', value: 0, after: ['a'], group: 'g' },
  ]);
  await using running = await world.run(queue.receive());
  await queue.enqueue(1, { id: running.id, replace: true });

  expect(await queue.inspect()).toMatchObject({ ready: 1, held: 2, running: [{ id: 'a' }] });
  expect(await queue.inspect({ group: 'g' })).toMatchObject({ ready: 0, held: 1, running: [] });
});

it('lists a retry that blocks its group once, in the state in which it is counted', async () => {
  await enqueue(queue, 3, { name: 'job', group: 'g' });
  await (await world.run(client.queue('q', { strictGroupOrder: true }).receive())).retry({ delayMs: 60_000 });
  const all = ['job-0', 'job-1', 'job-2'];

  expect(await queue.inspect({ group: 'g' })).toMatchObject({ delayed: 1, grouped: 2 });
  expect(await listed({ state: 'delayed', group: 'g' })).toEqual(['job-0']);
  expect(await listed({ state: 'grouped', group: 'g' })).toEqual(['job-1', 'job-2']);
  expect(await queue.inspect()).toMatchObject({ delayed: 0, grouped: 3 });
  expect(await listed({ state: 'grouped' })).toEqual(all);
  expect(await listed({ state: 'waiting', group: 'g', limit: 1 })).toEqual(all);
});

describe('the dashboard', () => {
  it('keeps the matches of a search whose list is split', async () => {
    const ids = await enqueue(queue, 3);
    await using overview = openOverview(client);
    const matches = async (options = {}): Promise<unknown> => {
      const view = await world.run(overview.read({ view: 'queue', thing, search: '0', ...options }));
      return view.view === 'queue' && view.jobs.rows.map(({ id }) => id);
    };
    expect(await matches()).toEqual(ids);

    await queue.cancel(ids[1]!);
    await world.advance(2_000);

    expect(await matches({ isStopped: true })).toEqual([ids[0], ids[2]]);
  });

  it('finds the oldest job behind stale entries', async () => {
    const ids = await enqueue(queue, 200);
    for (const key of ids.slice(0, 50).flatMap((id) => keys.layout.bodiesOf(id)))
      await world.store.remove(key);
    await world.store.put(keys.stale, '');
    await world.advance(20_000);
    await using overview = openOverview(client);

    const { summary } = await world.run(overview.read({ view: 'home' }));

    expect(summary.problems).toMatchObject([
      { cause: 'no-worker', text: expect.stringContaining('150') as string },
    ]);
  });

  it('finds the oldest group behind the backlogs of many others', async () => {
    await enqueue(queue, 1, { group: 'tenant-99' });
    for (let i = 10; i < 50; i++) await enqueue(queue, 100, { group: `tenant-${i}` });
    await using overview = openOverview(client);

    const view = await world.run(overview.read({ view: 'queue', thing }));

    expect(view).toMatchObject({ jobGroups: { 0: { name: 'tenant-99', grouped: 1 }, length: 20 } });
  });

  it('costs a worker with steady jobs no writes of its key', async () => {
    const worker = await world.client();
    const stop = new AbortController();
    const working = worker.queue('q').work(() => world.sleep(worker, 200), { signal: stop.signal });
    const versionAfter = async (jobs: number): Promise<bigint | undefined> => {
      await enqueue(queue, jobs);
      await world.advance(jobs * 250);
      return (await world.store.get(prefix(keys.workers))).kvs[0]?.version;
    };

    expect(await versionAfter(2)).toBe(await versionAfter(50));
    stop.abort();
    await world.run(working);
  });
});

it('a page of a burst of grouped jobs takes few requests', async () => {
  await world.run(
    Promise.all(Array.from({ length: 4_000 }, (_, value) => queue.enqueue(value, { group: 'g' }))),
  );
  const before = world.calls(client).length;

  const { jobs } = await world.run(queue.jobs({ state: 'grouped', group: 'g', limit: 3 }));

  expect(jobs.map(({ value }) => value)).toEqual([0, 1, 2]);
  expect(world.calls(client).length - before).toBeLessThan(40);
});

it('a cursor with short positions neither repeats a job nor reads more', async () => {
  await queue.enqueueAll([0, 1, 2].map((id) => ({ id, value: id })));

  const { jobs } = await queue.jobs({ after: 'conclave/queue/q/live/ready/9/0,,,,,,,,,' });

  expect(jobs.map(({ value }) => value)).toEqual([0, 1, 2]);
});
