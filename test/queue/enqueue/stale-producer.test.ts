import { expect, it } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { visitsDuring } from '../../support/visits.js';
import { completeAll } from '../pair.js';

const jobsPerBatch = 20;
/** A producer is no longer busy after this time, and has had no response from etcd yet. */
const pauseMs = 100;

async function addBacklog(queue: Queue, batches: number, options = {}): Promise<void> {
  for (let i = 0; i < batches; i++)
    await queue.enqueueAll(Array.from({ length: jobsPerBatch }, (_, value) => ({ value, ...options })));
}

async function writeElsewhere(world: World, revisions: number): Promise<void> {
  for (let i = 0; i < revisions; i++) await world.store.put('elsewhere', '');
}

/** Returns the requests of a call, and the most keys that one of its writes visits. */
async function costOf(world: World, call: () => Promise<unknown>) {
  const requests = await visitsDuring(world, call);
  const writes = requests.filter(({ isWrite }) => isWrite);
  return {
    reads: requests.length - writes.length,
    writes: writes.length,
    keys: Math.max(...writes.map(({ keys }) => keys)),
  };
}

/** Opens a producer that has enqueued before, and another one. */
async function producersIn(world: World): Promise<{ client: Conclave; stale: Queue; other: Queue }> {
  const client = await world.client();
  const [stale, other] = [client.queue('q'), (await world.client()).queue('q')];
  await other.cancel((await other.enqueue('opens the session')).id);
  await stale.cancel((await stale.enqueue('opens the session')).id);
  return { client, stale, other };
}

it('a producer that knows that it is behind reads first, and compares no job', async () => {
  assertsFormat1('enqueue conflicts');
  await using world = await World.open({ trace: false });
  const { client, stale, other } = await producersIn(world);
  await addBacklog(other, 100);
  await client.store.get('any response');

  expect(await costOf(world, () => stale.enqueue('late'))).toEqual({ reads: 1, writes: 1, keys: 3 });
});

it.each([
  { unrelated: 0, revisions: 4 },
  { unrelated: 30, revisions: 34 },
  { unrelated: 200, revisions: 56 },
])(
  'a producer that is unaware of a backlog loads only its start, after $unrelated unrelated writes',
  async ({ unrelated, revisions }) => {
    assertsFormat1('enqueue conflicts');
    await using world = await World.open({ trace: false });
    const { stale, other } = await producersIn(world);
    await writeElsewhere(world, unrelated);
    await addBacklog(other, 150);
    await world.advance(pauseMs);

    const { keys, ...requests } = await costOf(world, () => stale.enqueue('late'));

    expect(requests).toEqual({ reads: 0, writes: 2 });
    expect(keys).toBeLessThanOrEqual(revisions * jobsPerBatch + 10);
  },
);

it('a batch with many priorities reads first unless its producer is busy', async () => {
  assertsFormat1('enqueue conflicts');
  await using world = await World.open({ trace: false });
  const { stale, other } = await producersIn(world);
  const enqueue = () => stale.enqueueAll([0, 1, 2].map((priority) => ({ value: 1, priority })));
  await enqueue();
  expect(await costOf(world, enqueue)).toMatchObject({ reads: 0, writes: 1 });
  await addBacklog(other, 100);
  await world.advance(pauseMs);

  expect(await costOf(world, enqueue)).toEqual({ reads: 1, writes: 1, keys: 5 });
});

it.each([0, pauseMs])(
  'the only producer needs one request after %i ms and 60 other writes',
  async (idleMs) => {
    await using world = await World.open({ trace: false });
    const { client, stale } = await producersIn(world);
    await writeElsewhere(world, 60);
    await client.store.get('any response');
    await world.advance(idleMs);

    expect(await costOf(world, () => stale.enqueue('next'))).toMatchObject({ reads: 0, writes: 1 });
  },
);

it.each([2, 3, 14, 15, 62, 63, 254, 255, 300])(
  'a stale producer enqueues behind a job that came %i revisions later',
  async (distance) => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const stale = client.queue('q');
    await stale.enqueue('first');
    await writeElsewhere(world, distance);
    // A new session's first job gets the revision at which the session was opened.
    const other = (await world.client()).queue('q');
    await other.enqueue('second');
    await world.advance(pauseMs);

    await stale.enqueue('third');

    expect(await completeAll(other, 3)).toEqual(['first', 'second', 'third']);
  },
);

it('a conflict under maxSize does not count the jobs in the write', async () => {
  await using world = await World.open({ trace: false });
  const clients = [await world.client(), await world.client()];
  for (const client of clients) await addBacklog(client.queue('q'), 25);
  const queues = clients.map((client) => client.queue('q', { maxSize: 1_002 }));

  const cost = await costOf(world, () => Promise.all(queues.map((queue) => queue.enqueue('last'))));

  expect(cost.writes).toBe(3);
  expect(cost.keys).toBeLessThan(10);
  await expect(queues[0]!.enqueue('too many')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
});
