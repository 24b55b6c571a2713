import { describe, expect, it } from 'vitest';
import { Conclave, type Queue, toText } from '../../../src/index.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { hex16 } from '../../../src/queue/model/lane.js';
import { prefix, put } from '../../../src/store/model/operations.js';
import type { Transport } from '../../../src/store/transport.js';
import { Random, World } from '../../../src/testing/index.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { ProcessRuntime } from '../../evidence/simulation/process-runtime.js';
import { ManualRuntime } from '../../store/manual-runtime.js';
import { assertsFormat1, isFormat2 } from '../../support/queue-format.js';
import { visitsDuring } from '../../support/visits.js';
import { completeAll } from '../pair.js';
import { isFill } from '../requests.js';

const layout = new QueueLayout('conclave', 'q');
const lane = layout.group('g').lane(0);
const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i);

describe('jobs for 40 busy groups', () => {
  const jobs = (priority: number) => numbers(40).map((i) => ({ value: priority, group: `${i}`, priority }));
  const all = (queue: Queue) => queue.enqueueAll(jobs(0));
  const each = (queue: Queue) => Promise.all(jobs(0).map(({ group }) => queue.enqueue(0, { group })));

  /** Opens a client that batches its reads, as in production. */
  function open(world: World) {
    const peer = world.peer();
    const runtime = new ProcessRuntime(peer.runtime, new Random(1));
    const client = Conclave.over(peer.transport, { runtime });
    const requests = () => world.calls(peer).filter(({ method }) => method === 'txn').length;
    return { client, queue: client.queue('q'), requests };
  }

  it.each([
    ['in one call', all, false],
    ['in concurrent calls', each, false],
    ['that are paused', all, true],
  ])('take four requests, with the read of their floors: %s', async (_, enqueue, arePaused) => {
    assertsFormat1('fills');
    await using world = await World.open();
    const { client, queue, requests } = open(world);
    for (const { group } of arePaused ? jobs(0) : []) await world.run(queue.pause({ group }));
    await world.run(all(queue));
    await world.advance(100);
    const before = requests();

    await world.run<unknown>(enqueue(queue));
    await world.advance(100);

    expect(requests() - before).toBe(4);
    await world.run(client.close());
  });

  it('displace ready jobs of a lower priority, even if the producer closes immediately', async () => {
    await using world = await World.open();
    const { client, queue } = open(world);
    await world.run(all(queue));

    await world.run(queue.enqueueAll(jobs(1)).then(() => client.close()));

    const worker = (await world.client()).queue('q');
    const first = await world.run(Promise.all(numbers(40).map(() => worker.receive())));
    expect(first.map(({ value }) => value)).toEqual(numbers(40).map(() => 1));
  });
});

describe('a worker that has filled a group before', () => {
  async function enqueueEach(queue: Queue, values: readonly unknown[]): Promise<void> {
    for (const value of values) await queue.enqueue(value, { group: 'g' });
  }

  it('continues after maintenance has deleted the floor of the idle group', async () => {
    await using world = await World.open();
    const [worker, producer] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
    await worker.schedule('s', { everyMs: 86_400_000 }, 'x'); // runs the queue's maintenance
    await enqueueEach(producer, numbers(50));
    await completeAll(worker, 50);
    await world.advance(130_000);
    expect((await world.store.get(lane.floorKey)).count).toBe(0);

    await enqueueEach(producer, ['a', 'b', 'c']);

    expect(await completeAll(worker, 3)).toEqual(['a', 'b', 'c']);
  });

  it('finds the jobs above a floor that was re-created lower', async () => {
    assertsFormat1('floors');
    await using world = await World.open();
    const [worker, producer] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
    await enqueueEach(producer, numbers(50));
    await completeAll(worker, 50);
    await enqueueEach(producer, ['a', 'b', 'c']);
    await world.settle();
    // Rewrites the group as if a producer with an old revision had created the floor and enqueued b.
    const [b] = (await world.store.get(prefix(lane.prefix))).kvs;
    const id = layout.parse(toText(b!.key))!.id;
    await world.store.remove(lane.floorKey);
    await world.store.remove(b!.key);
    await world.store.put(lane.floorKey, hex16(1n));
    await world.store.put(lane.keyOf(2n, 0, id), b!.value);

    expect(await completeAll(worker, 3)).toEqual(['a', 'b', 'c']);
  });

  it.each([
    ['a lower', 0],
    ['a higher', 2_000],
  ])('keeps the order after etcd is restored to %s revision', async (_, bump) => {
    const runtime = new ManualRuntime();
    const run = async (work: Promise<unknown>) => Promise.all([work, runtime.advance(60_000)]);
    const [old, restored] = [new Engine({ runtime }), new Engine({ runtime })];
    for (let i = 0; i < 200; i++) old.execute('put', put('other', ''));
    for (const engine of [old, restored]) {
      const producer = Conclave.over(new MemoryTransport(engine), { runtime });
      await run(enqueueEach(producer.queue('q'), numbers(5)).then(() => producer.close()));
    }
    for (let i = 0; i < bump; i++) restored.execute('put', put('other', ''));
    let present = new MemoryTransport(old);
    const transport: Transport = {
      endpoints: present.endpoints,
      unary: (...args) => present.unary(...args),
      watchStream: (...args) => present.watchStream(...args),
      keepAliveStream: (...args) => present.keepAliveStream(...args),
      reset: (endpoint) => present.reset(endpoint),
      close: () => present.close(),
    };
    const worker = Conclave.over(transport, { runtime });
    const started: unknown[] = [];
    worker
      .queue('q')
      .work(({ value }) => void started.push(value))
      .catch(() => {});
    await runtime.advance(1_000);

    void present.close();
    present = new MemoryTransport(restored);
    await runtime.advance(40_000);

    expect(started).toEqual([...numbers(5), ...numbers(5)]);
    await run(worker.close());
  });

  it('keeps the order while a distant process fills the same group', async () => {
    await using world = await World.open({ trace: false });
    const producer = (await world.client()).queue('q');
    const started: unknown[] = [];
    const counts = [0, 0];
    for (const [i, ms] of [1, 3].entries()) {
      const client = await world.client();
      world.latency(client, { requestMs: [0, ms], replyMs: [0, ms] });
      const handler = ({ value }: { value: unknown }) => {
        started.push(value);
        counts[i]!++;
        return world.sleep(client, 5);
      };
      client
        .queue('q')
        .work(handler)
        .catch(() => {});
    }

    for (const value of numbers(100)) {
      await enqueueEach(producer, [value]);
      await world.advance(value % 50 === 49 ? 130_000 : 5); // the floor is deleted in a long pause
    }

    expect(started).toEqual(numbers(100));
    // In format 2, the dispatcher takes each job itself, because it is idle.
    if (!isFormat2()) expect(Math.min(...counts)).toBeGreaterThan(10);
  });
});

async function largestInLane(world: World, work: () => Promise<unknown>): Promise<number> {
  const visits = (await visitsDuring(world, work)).flatMap((request) => request.visits);
  return Math.max(...visits.filter(({ from }) => from.startsWith(lane.prefix)).map(({ keys }) => keys));
}

it('a fill does not visit a whole backlog that has arrived in a quiet group', async () => {
  assertsFormat1('fills');
  await using world = await World.open({ members: 1, trace: false });
  const [worker, producer] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
  const enqueue = (count: number) =>
    producer.enqueueAll(numbers(count).map((value) => ({ value, group: 'g' })));
  const complete = async () => (await worker.receive()).ack().then(() => world.settle());
  await enqueue(2);
  await complete();
  for (let i = 0; i < 500; i++) await world.store.put('other', '');
  await world.store.remove('other');
  await enqueue(1);
  await complete();
  for (let i = 0; i < 500; i++) await enqueue(2);

  expect(await largestInLane(world, complete)).toBeLessThan(300);
});

it('the ranges of a fill do not grow with the waiting or finished jobs of its group', async () => {
  assertsFormat1('fills');
  const largestFor = async (count: number): Promise<number> => {
    await using world = await World.open({ members: 1, trace: false });
    const [worker, producer] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
    for (let i = 0; i < count; i += 20)
      await producer.enqueueAll(numbers(20).map((value) => ({ value, group: 'g' })));
    const complete = async (jobs: number) => {
      for (let i = 0; i < jobs; i++) await (await worker.receive()).ack();
    };
    await complete(5);
    return await largestInLane(world, () => complete(Math.min(count, 700) - 5));
  };

  const [small, large] = [await largestFor(300), await largestFor(3_000)];
  expect(large).toBeLessThanOrEqual(2 * small + 100);
});

it('a job of a group does not overtake its predecessor when only the slot intended for it becomes free', async () => {
  await using world = await World.open();
  const options = { groupConcurrency: 2 };
  const [early, quick, hidden] = [await world.client(), await world.client(), await world.client()];
  const group = 'g';
  const urgent = { group, priority: 9 };
  const [earlyQueue, quickQueue] = [early.queue('q', options), quick.queue('q', options)];
  // Both clients have seen other jobs in the group, so their next jobs wait for slots.
  for (const queue of [earlyQueue, earlyQueue, quickQueue]) await queue.enqueue('before', { group });
  for (let i = 0; i < 3; i++) await (await world.run(quickQueue.receive())).ack();
  await world.settle();
  // `early` sees two free slots and two jobs for them, but its request to fill the slots is delayed.
  world.delayRequest(early, { method: 'txn', where: isFill, ms: 500, isSilent: true });
  await earlyQueue.enqueueAll([
    { value: 'first', group },
    { value: 'second', group },
  ]);
  await quickQueue.enqueueAll([
    { value: 'urgent 1', ...urgent },
    { value: 'urgent 2', ...urgent },
  ]);
  await world.settle();
  const one = await quick.queue('q', options).receive();
  const two = await hidden.queue('q', options).receive();
  expect([one.value, two.value]).toEqual(['urgent 1', 'urgent 2']);
  // The ack frees the slot, but `hidden` never receives the response.
  world.partition(hidden, { blocks: 'replies' });
  void two.ack().catch(() => {});
  await world.advance(6_000);

  const next = await world.run(early.queue('q', options).receive());
  expect(next.value).toBe('first');
  await next.ack();
  world.heal(hidden);
  await one.ack();
  await (await world.run(early.queue('q', options).receive())).ack();
});

describe('a job', () => {
  it('runs if its group has unlimited concurrency', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { groupConcurrency: Number.MAX_SAFE_INTEGER });
    await queue.enqueue('x', { group: 'g' });

    await (await world.run(queue.receive({ timeoutMs: 10_000 }))).ack();
  });
});
