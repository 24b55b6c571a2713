import { describe, expect, it, vi } from 'vitest';
import { type Conclave, type EnqueueOptions, type NewJob, prefix } from '../../../src/index.js';
import { Queue } from '../../../src/queue/queue.js';
import { Footprint } from '../../../src/store/request/footprint.js';
import { TransportError } from '../../../src/store/transport.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';
import { completeAll } from '../pair.js';
import { isEnqueue } from '../requests.js';

function jobs(count: number, options: (n: number) => EnqueueOptions = () => ({})): NewJob<number>[] {
  return Array.from({ length: count }, (_, value) => ({ value, ...options(value) }));
}

async function requestsOf(world: World, client: Conclave, work: () => Promise<unknown>): Promise<number> {
  const before = world.calls(client).length;
  await world.run(work());
  return world.calls(client).length - before;
}

/** Returns the number of jobs that each transaction created in the queue `q`. */
async function transactionSizes(world: World): Promise<number[]> {
  const { kvs } = await world.store.get(prefix('conclave/queue/q/job/'), { sort: ['create', 'ascend'] });
  const sizes = new Map<bigint, number>();
  for (const { createRevision } of kvs) sizes.set(createRevision, (sizes.get(createRevision) ?? 0) + 1);
  return [...sizes.values()];
}

describe('the transactions of a producer', () => {
  it.each([
    ['100 plain jobs', jobs(100), Infinity, [100]],
    ['more plain jobs, without dividing a batch of 40', jobs(170), Infinity, [80, 90]],
    ['jobs with ids', jobs(90, (n) => ({ id: `${n}` })), Infinity, [40, 40, 10]],
    [
      'one grouped job among plain ones',
      jobs(130, (n) => (n === 45 ? { group: 'g' } : {})),
      Infinity,
      [40, 40, 50],
    ],
    ['plain jobs with a size limit', jobs(90), 1_000, [40, 40, 10]],
  ])('carry %s', async (_name, all, maxSize, sizes) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q', { maxSize });

    await world.run(queue.enqueueAll(all));

    expect(await transactionSizes(world)).toEqual(sizes);
  });

  it('carry 100 concurrent calls in one request, in order', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue(-1);
    const values = jobs(100).map(({ value }) => value);

    expect(await requestsOf(world, client, () => Promise.all(values.map((n) => queue.enqueue(n))))).toBe(1);

    expect(await completeAll(queue, 101)).toEqual([-1, ...values]);
  });

  it('fit with 100 jobs of ten priorities, whether or not their lanes have floors', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');

    for (let i = 0; i < 2; i++) await world.run(queue.enqueueAll(jobs(100, (n) => ({ priority: n % 10 }))));

    expect(await transactionSizes(world)).toEqual([100, 100]);
  });

  it('leave a job alone that has a generated id of theirs, and create the others', async () => {
    assertsFormat1('generated ids that can collide');
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    const id = '00000000000000ff';
    await queue.enqueue('first', { id });
    vi.spyOn(Queue.contextOf(queue).client.runtime, 'id').mockReturnValueOnce(0xffn);

    const [duplicate, ...others] = await world.run(
      queue.enqueueAll(jobs(100, (n) => ({ priority: n % 10 }))),
    );

    expect(duplicate).toEqual({ id, created: false, reason: 'waiting' });
    expect(others.filter(({ created }) => created)).toHaveLength(99);
    expect(await queue.get(id)).toMatchObject({ value: 'first' });
    expect(await queue.inspect()).toMatchObject({ ready: 100 });
  });

  it('report a duplicate id in one request', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue('x', { id: 'a' });

    // Format 2 reads the runs to report the state of the job.
    expect(await requestsOf(world, client, () => queue.enqueue('x', { id: 'a' }))).toBe(byFormat(1, 2));
  });
});

describe('a producer that has conflicted with another', () => {
  async function afterConflict(world: World): Promise<{ client: Conclave; queue: Queue; theirs: Queue }> {
    const client = await world.client();
    const [queue, theirs] = [client.queue('q'), (await world.client()).queue('q')];
    await queue.enqueue(0);
    await theirs.enqueue(1);
    await queue.enqueue(2);
    return { client, queue, theirs };
  }

  it('enqueues in one request if no other job has arrived since its latest claim', async () => {
    await using world = await World.open();
    const { client, queue, theirs } = await afterConflict(world);
    await theirs.enqueue(3);
    const delivery = await queue.receive();
    await world.settle();

    expect(await requestsOf(world, client, () => queue.enqueue(4))).toBe(1);

    await delivery.ack();
    expect(await completeAll(queue, 4)).toEqual([1, 2, 3, 4]);
  });

  it('enqueues in one request after its claim has competed with other workers', async () => {
    await using world = await World.open();
    const { client, queue, theirs } = await afterConflict(world);
    await theirs.enqueueAll(jobs(20));
    const requests: number[] = [];

    for (let i = 0; i < 4; i++) {
      const deliveries = await world.run(Promise.all([theirs.receive(), queue.receive()]));
      await world.settle();
      requests.push(await requestsOf(world, client, () => queue.enqueue(i)));
      await world.run(Promise.all(deliveries.map((delivery) => delivery.ack())));
      await theirs.enqueue(i);
    }

    expect(requests).toEqual([1, 1, 1, 1]);
  });

  it('returns to one request per job once it is the only producer', async () => {
    assertsFormat1('enqueue conflicts');
    await using world = await World.open();
    const { client, queue } = await afterConflict(world);
    const requests: number[] = [];

    for (let i = 0; i < 6; i++) {
      await (await queue.receive()).ack();
      await world.settle();
      requests.push(await requestsOf(world, client, () => queue.enqueue(i)));
    }

    expect(requests).toEqual([2, 1, 1, 1, 1, 1]);
  });

  it('reads first instead of sending large batches twice', async () => {
    assertsFormat1('enqueue conflicts');
    await using world = await World.open({ trace: false });
    const { client, queue, theirs } = await afterConflict(world);
    const before = world.calls(client).length;

    for (let i = 0; i < 5; i++) {
      await theirs.enqueue(i);
      await queue.enqueueAll(jobs(10));
    }

    const sent = world.calls(client).slice(before);
    expect(sent.filter(({ method, request }) => method === 'txn' && isEnqueue(request))).toHaveLength(6);
  });

  it('keeps the order if etcd was restored to before its latest claim', async () => {
    assertsFormat1('revision proofs');
    await using world = await World.open();
    const { queue, theirs } = await afterConflict(world);
    const session = await Queue.contextOf(queue).client.session();
    session.latestClaim = {
      key: 'conclave/queue/q/active/a/1',
      revision: world.revision + 1_000n,
    };

    await queue.enqueue(3);
    await theirs.enqueue(4);

    const { jobs: ready } = await queue.jobs();
    expect(ready.map(({ value }) => value)).toEqual([0, 1, 2, 3, 4]);
  });
});

it('a job that etcd rejects does not fail the other calls of its transaction', async () => {
  await using world = await World.open({ trace: false });
  const { engine } = world;
  const execute = engine.execute.bind(engine);
  engine.execute = ((method, request) => {
    if (method === 'txn' && Footprint.of(request as RequestTo<'txn'>).bytes > 50_000)
      throw new TransportError('invalid-argument', 'etcdserver: request is too large');
    return execute(method, request);
  }) satisfies typeof engine.execute;
  const queue = (await world.client()).queue<string>('q');
  const values = ['a', 'b', 'x'.repeat(60_000), 'c'];

  const results = await world.run(Promise.allSettled(values.map((value) => queue.enqueue(value))));

  expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([
    { reason: { code: 'INVALID_REQUEST' } },
  ]);
  expect(await transactionSizes(world)).toEqual([1, 1, 1]);
});

describe('an enqueue', () => {
  it('stores the value as it was at the time of the call, so a later mutation does not fail its batch', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const value: { n: unknown } = { n: 1 };
    const enqueued = Promise.all([queue.enqueue(value), queue.enqueue('other')]);
    await Promise.resolve();
    value.n = 10n; // not serializable as JSON

    expect(await enqueued).toMatchObject([{ created: true }, { created: true }]);
    expect((await queue.receive()).value).toEqual({ n: 1 });
  });
});
