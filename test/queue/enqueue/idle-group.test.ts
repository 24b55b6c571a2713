import { expect, it } from 'vitest';
import { type KeyValue, prefix, type Queue, toText } from '../../../src/index.js';
import { hex16 } from '../../../src/queue/model/lane.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';
import { completeAll, withSlots } from '../pair.js';

const jobsOfAnn = (length: number) => Array.from({ length }, (_, value) => ({ value, group: 'ann' }));

/** Enqueues a job and removes it again, so that the producer remembers the group as idle. */
async function findIdle(queue: Queue, priority = 0): Promise<void> {
  await queue.cancel((await queue.enqueue('gone', { group: 'ann', priority })).id);
}

/** Leaves the group as a crash between a settlement and its fill does: the slot is free, and jobs are waiting. */
async function loseFirstJob(world: World): Promise<void> {
  for (const area of ['ready', 'slot']) await world.store.remove(prefix(`conclave/queue/q/${area}/`));
}

it('a job is ready immediately even if its group was busy a moment ago', async () => {
  assertsFormat1('slots');
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  for (const value of ['a', 'b']) await queue.enqueue(value, { group: 'ann' });
  await queue.clear();
  // The producer considers the group busy for 10 s. That period elapses while its request is in flight.
  await world.advance(9_990);
  world.latency(client, { replyMs: 20 });

  await world.run(queue.enqueue('c', { group: 'ann' }));
  await world.advance(1_000);

  expect(await world.run(queue.inspect())).toMatchObject({ ready: 1, grouped: 0 });
});

it('a stale producer enqueues behind the ready jobs with one retry and no fill', async () => {
  await using world = await World.open();
  const client = await world.client();
  const [stale, other] = [client.queue('q'), (await world.client()).queue('q')];
  await stale.enqueue('creates the floors', { group: 'ann' });
  await other.clear();
  for (const value of ['a', 'b']) await other.enqueue(value);
  const before = world.calls(client).length;

  await stale.enqueue('c', { group: 'ann' });
  await world.settle();

  expect(world.calls(client).length - before).toBe(byFormat(2, 1));
  expect(await completeAll(other, 3)).toEqual(['a', 'b', 'c']);
});

it('a job that arrives while the ack is in flight gets the slot in one write', async () => {
  assertsFormat1('slots');
  await using world = await World.open();
  const worker = await world.client();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('a', { group: 'ann' });
  const delivery = await worker.queue('q').receive();
  for (let i = 0; i < 40; i++) await queue.enqueue('makes the floor lag', { delayMs: 60_000 });
  await world.settle();
  world.latency(worker, { requestMs: 10 });

  const acking = delivery.ack();
  await world.advance(5);
  await queue.enqueue('b', { group: 'ann' });
  await world.run(acking);
  const { revision } = world;
  await world.advance(100);

  expect(await queue.inspect()).toMatchObject({ ready: 1, grouped: 0 });
  expect(world.revision - revision).toBe(1n);
});

it('a producer does not search the lane of a full group', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.queue('q').enqueue('a', { group: 'ann' });
  const before = world.calls(client).length;

  await client.queue('q').enqueue('b', { group: 'ann' });
  await world.settle();

  expect(world.calls(client).length - before).toBe(byFormat(3, 1)); // format 1 reads the slots and the workers' options
});

it('the fills of a busy group do not starve a distant producer', async () => {
  await using world = await World.open({ trace: false });
  const [near, distant] = [(await world.client()).queue('q'), await world.client()];
  await distant.queue('q').enqueue('first', { group: 'ann' });
  world.latency(distant, { requestMs: 25, replyMs: 25 });
  let enqueueing: Promise<unknown> | undefined;

  for (let ms = 0; ms < 500; ms += 10) {
    if (ms === 100) enqueueing = distant.queue('q').enqueue('distant', { group: 'ann', id: 'distant' });
    await near.enqueue('near', { group: 'ann' });
    await (await world.run(near.receive())).ack();
    await world.advance(10);
  }

  expect(await near.get('distant')).toMatchObject({ state: 'completed' });
  await enqueueing;
});

it('a new group takes one read and one write, and an idle one that the producer knows takes one write', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.cancel((await queue.enqueue('opens the session')).id);

  for (const expected of [byFormat([false, true], [true]), [true]]) {
    const requests = await visitsDuring(world, () => queue.enqueue('a', { group: 'ann', id: 'a' }));
    expect(requests.map(({ isWrite }) => isWrite)).toEqual(expected);
    expect(await queue.inspect()).toMatchObject(withSlots(1, { ready: 0, grouped: 1 }));
    await queue.cancel('a');
    await world.settle();
  }
});

it.each([
  { knowledge: 'remembers', priority: 5 },
  { knowledge: 'remembers', priority: 4 },
  { knowledge: 'remembers', priority: 6 },
  { knowledge: 'reads', priority: 5 },
  { knowledge: 'reads', priority: 6 },
])(
  'a producer that $knowledge the floors leaves a free slot to a waiting job of priority $priority',
  async ({ knowledge, priority }) => {
    assertsFormat1('slots');
    await using world = await World.open();
    const [queue, other] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
    if (knowledge === 'remembers') await findIdle(queue, 5);
    await other.enqueue('lost', { group: 'ann', priority });
    await other.enqueue('waiting', { group: 'ann', priority });
    await world.settle();
    await loseFirstJob(world);
    await queue.enqueue('makes the revision recent', { delayMs: 60_000, priority: 5 });

    const { id } = await queue.enqueue('new', { group: 'ann', priority: 5 });

    const { kvs } = await world.store.get(`conclave/queue/q/place/${id}`);
    expect(Buffer.from(kvs[0]!.value).toString()).toContain('/group/ann/5/');
  },
);

it('a producer finds a waiting job below the floor that it remembers', async () => {
  assertsFormat1('floors');
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  for (let i = 0; i < 5; i++) await world.store.put('elsewhere', '');
  await findIdle(queue);
  await world.settle();
  // A restore can bring back an earlier floor, and its jobs.
  await world.store.put('conclave/queue/q/floor/group/ann/0', hex16(1n));
  await world.store.put(`conclave/queue/q/group/ann/0/${hex16(2n)}-0000/old`, '{"v":1}');

  const { id } = await queue.enqueue('new', { group: 'ann' });

  const { kvs } = await world.store.get(`conclave/queue/q/place/${id}`);
  expect(Buffer.from(kvs[0]!.value).toString()).toContain('/group/ann/0/');
});

it('an enqueue between two jobs of a group loads only the start of its backlog', async () => {
  await using world = await World.open({ trace: false });
  const other = (await world.client()).queue('q');
  for (let i = 0; i < 200; i++) await other.enqueueAll(jobsOfAnn(10));
  await world.settle();
  await loseFirstJob(world);
  const queue = (await world.client()).queue('q');

  const requests = await visitsDuring(world, () => queue.enqueue('new', { group: 'ann' }));

  expect(largestVisit(requests.filter(({ isWrite }) => isWrite)).keys).toBeLessThanOrEqual(34 * 10);
});

it.each([0, 5])('a job of priority %i does not visit the finished jobs of its group', async (priority) => {
  await using world = await World.open({ trace: false });
  const [queue, other] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
  await findIdle(queue, priority);
  for (let i = 0; i < 150; i++) await other.enqueueAll(jobsOfAnn(2));
  await world.run(completeAll(other, 300));
  await queue.enqueue('makes the revision recent', { delayMs: 60_000, priority });

  const requests = await visitsDuring(world, () => queue.enqueue('new', { group: 'ann', priority }));

  expect(largestVisit(requests).keys).toBeLessThanOrEqual(34 * 2);
  expect(await queue.inspect()).toMatchObject(withSlots(1, { ready: 0, grouped: 1 }));
});

it.each([
  { where: 'below the assumed floor', priority: 5 },
  { where: 'in another lane', priority: 4 },
])('a settlement fills its slot with a job that waits $where', async ({ priority }) => {
  assertsFormat1('slots');
  await using world = await World.open();
  const [queue, stale] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
  if (priority === 5) await findIdle(stale, 5);
  for (let i = 0; i < 3; i++) await queue.enqueue('advances the revision', { delayMs: 60_000 });
  await queue.enqueue('first', { group: 'ann', priority: 5 });
  // A stored record may lack the floor.
  const [{ key, value }] = (await world.store.get(prefix('conclave/queue/q/ready/'))).kvs as [KeyValue];
  await world.store.put(key, toText(value).replace(/,"floor":"\d+"/, ''));
  const delivery = await (await world.client()).queue('q').receive();
  await stale.enqueue('second', { group: 'ann', priority });
  await world.settle();

  await delivery.ack();
  await world.settle();

  expect(await queue.inspect()).toMatchObject({ ready: 1, grouped: 0 });
});

it('the settlement of the first job of a burst visits only the start of the burst', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  for (let i = 0; i < 100; i++) await queue.enqueueAll(jobsOfAnn(10));
  const delivery = await queue.receive();

  const requests = await visitsDuring(world, () => delivery.ack());

  expect(largestVisit(requests.filter(({ isWrite }) => isWrite)).keys).toBeLessThanOrEqual(4 * 10);
});

it('a busy group with many priorities needs no read before each job', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll([0, 1, 2, 3, 4].map((priority) => ({ value: 1, group: 'ann', priority })));
  await queue.enqueue('reads the floors', { group: 'ann' });
  await world.settle();

  const [first] = await visitsDuring(world, () => queue.enqueue('next', { group: 'ann' }));

  expect(first).toMatchObject({ isWrite: true });
});
