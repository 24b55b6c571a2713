import { describe, expect, it } from 'vitest';
import { type Conclave, type Delivery, prefix, type Queue } from '../../../src/index.js';
import { Footprint } from '../../../src/store/request/footprint.js';
import { TransportError } from '../../../src/store/transport.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { fullAfter } from '../../lock/wait-queues.js';
import { collectWarnings } from '../../support/warnings.js';
import { jobsOf, named } from '../crashes.js';
import { isClaim, isSettlement } from '../requests.js';
import { deleteClaim, leftoverKeys, runningIds } from '../stored.js';

const ignore = (): void => {};

function receiveAll(world: World, queue: Queue, count: number): Promise<Delivery[]> {
  return world.run(Promise.all(named(count).map(() => queue.receive())));
}

async function holding(
  world: World,
  count: number,
): Promise<{ client: Conclave; queue: Queue; jobs: Delivery[] }> {
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueueAll(jobsOf(named(count)));
  return { client, queue, jobs: await receiveAll(world, queue, count) };
}

/** Returns the number of jobs in each claim. */
function claimSizes(jobs: readonly Delivery[]): number[] {
  return [...Map.groupBy(jobs, ({ fencingToken }) => fencingToken).values()].map(({ length }) => length);
}

describe('a settlement that etcd rejects', () => {
  function limitRequests({ engine }: World, maxBytes: number): void {
    const execute = engine.execute.bind(engine);
    engine.execute = (method, request) => {
      if (method === 'txn' && Footprint.of(request as RequestTo<'txn'>).bytes > maxBytes)
        throw new TransportError('invalid-argument', 'etcdserver: request is too large');
      return execute(method, request);
    };
  }

  it.each([0, 2, 4])(
    'for its size fails only job %i of its request, which is then recovered',
    async (bad) => {
      await using world = await World.open({ trace: false });
      const { queue, jobs } = await holding(world, 5);
      await queue.enqueue('next');
      limitRequests(world, 50_000);

      const acks = jobs.map((job, i) => outcome(job.ack('x'.repeat(i === bad ? 60_000 : 15_000))));
      const next = queue.receive();

      const rejection = expect.objectContaining({ code: 'INVALID_REQUEST' }) as unknown;
      expect(await world.run(Promise.all(acks))).toEqual(
        jobs.map((_, i) => (i === bad ? rejection : undefined)),
      );
      const others = [await world.run(next), await world.run(queue.receive())];
      expect(others.map(({ id, attempt }) => id === `j${bad}` && attempt).filter(Boolean)).toEqual([2]);
      await world.run(Promise.all(others.map((job) => job.ack())));
      expect(await leftoverKeys(world)).toEqual([]);
    },
  );

  it('for a denied key fails only that job', async () => {
    await using world = await World.open({ trace: false });
    const { client, jobs } = await holding(world, 3);
    world.deny(client, 'conclave/queue/q/dead/');

    const settled = jobs.map((job, i) => outcome(i === 1 ? job.fail('no') : job.ack()));

    expect(await world.run(Promise.all(settled))).toMatchObject([undefined, { code: 'AUTH' }, undefined]);
    expect(await world.run((await world.client()).queue('q').receive())).toMatchObject({
      id: 'j1',
      attempt: 2,
    });
  });
});

describe('the size of a claim', () => {
  it('allows for the steps of jobs whose worker crashed', async () => {
    await using world = await World.open({ trace: false });
    const { client, jobs } = await holding(world, 4);
    for (const job of jobs) await job.step('large', () => 'x'.repeat(200_000));
    await world.expireSession(client);

    expect(claimSizes(await receiveAll(world, (await world.client()).queue('q'), 4))).toEqual([2, 2]);
  });

  it('does not shrink with the number of attempts', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q', { attempts: 100 });
    await queue.enqueueAll(jobsOf(named(20)));
    for (let attempt = 0; attempt < 10; attempt++) {
      const jobs = await receiveAll(world, queue, 20);
      expect(claimSizes(jobs)).toEqual([20]);
      await world.run(Promise.all(jobs.map((job) => job.retry({ delayMs: 0, error: 'x'.repeat(1_000) }))));
    }
  });
});

describe('a claim whose response is lost', () => {
  /** Returns the deliveries of a worker, once etcd has applied its first claim. */
  async function loseClaim(world: World): Promise<{ queue: Queue; client: Conclave; started: string[] }> {
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll(jobsOf(named(2)));
    const client = await world.client({ sessionTtlMs: 60_000 });
    const started: string[] = [];
    world.dropReply(client, { method: 'txn', where: isClaim, isSilent: true });
    void client
      .queue('q')
      .work(({ id, attempt }) => void started.push(`${id}/${attempt}`), { concurrency: 2 });
    await world.advance(100);
    expect([await runningIds(world), started]).toEqual([['j0', 'j1'], []]);
    return { queue, client, started };
  }

  it('starts no job that was force-released in the meantime', async () => {
    await using world = await World.open({ trace: false });
    const { queue, started } = await loseClaim(world);

    await queue.forceRelease('j0');
    await world.advance(20_000);

    expect(started).toEqual(['j1/1', 'j0/2']);
  });

  it("starts no job if the worker's key was deleted in the meantime", async () => {
    await using world = await World.open({ trace: false });
    const { client, started } = await loseClaim(world);
    world.lagWatches(client, 6_000); // so that its mirror does not recover the jobs first

    await world.store.remove(prefix('conclave/queue/q/live/worker/'));
    await world.advance(50_000);

    expect(started).toEqual(['j0/2', 'j1/2']);
  });

  it.each(['close', 'shutdown'] as const)('is undone by %s, and uses no attempt', async (stop) => {
    await using world = await World.open({ trace: false });
    const { queue, client, started } = await loseClaim(world);

    await world.run(client[stop]());

    expect([await runningIds(world), started]).toEqual([[], []]);
    expect(await receiveAll(world, queue, 2)).toMatchObject([{ attempt: 1 }, { attempt: 1 }]);
  });
});

it.each([
  ['a claim', isClaim],
  ['a settlement', isSettlement],
])(
  '%s that takes etcd over quota is applied once, and the worker continues once there is space',
  async (_, where) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll(named(6).map((value) => ({ value })));
    fullAfter(world, (request) => (world.engine.noSpace = where(request)));
    const started: string[] = [];

    void queue.work(({ value, attempt }) => void started.push(`${String(value)}/${attempt}`), {
      concurrency: 2,
      onError: ignore,
    });
    await world.advance(5_000);
    expect(started.length).toBeLessThan(6);
    world.engine.noSpace = false;
    await world.advance(2_000);

    expect(started).toEqual(named(6).map((value) => `${value}/1`));
    expect(await leftoverKeys(world)).toEqual([]);
  },
);

describe.each([0, 2])('a worker whose key is deleted, behind %i older workers,', (olderCount) => {
  it('loses its jobs immediately, and registers again', async () => {
    await using world = await World.open({ trace: false });
    for (let i = 0; i < olderCount; i++) {
      const older = (await world.client()).queue('q');
      await older.enqueue('keeps the worker busy');
      await world.run(older.receive());
    }
    const queue = (await world.client()).queue('q');
    await queue.enqueue(null);
    const lost = await world.run(queue.receive());
    const next = queue.receive();
    await world.advance(1_000);

    await deleteClaim(world, lost);
    await world.advance(10);

    expect(lost.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
    expect(await world.run(next, { limitMs: 16_000 })).toMatchObject({ id: lost.id, attempt: 2 });
  });
});

it('a worker whose role lacks did/ runs and recovers jobs', async () => {
  await using world = await World.open({ trace: false });
  await world.expireSession((await holding(world, 2)).client);
  const client = await world.client();
  world.deny(client, 'conclave/did/');

  await world.run(client.queue('q').work(ignore, { untilEmpty: true }));

  expect(await leftoverKeys(world)).toEqual([]);
});

it('an ack after a close that gave up on its handler rejects immediately', async () => {
  await using world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  collectWarnings();
  const client = await world.client();
  await client.queue('q').enqueue(null);
  let acked: unknown;
  void client.queue('q').work(async (job) => {
    await world.sleep(client, 2_000);
    acked = await outcome(job.ack());
  });
  await world.advance(100);

  await world.run(client.close({ drainTimeoutMs: 0 }));
  await world.advance(2_000);

  expect(acked).toMatchObject({ code: 'CLOSED' });
  await world.advance(30_000);
});

describe('a concurrency of a million', () => {
  it('sends the requests of a concurrency of a thousand', async () => {
    async function requestsWith(concurrency: number): Promise<number[]> {
      await using world = await World.open({ trace: false });
      const client = await world.client();
      await client.queue('q').enqueueAll(jobsOf(named(10)));
      await world.run(client.queue('q').work(ignore, { concurrency, untilEmpty: true }));
      return world
        .calls(client)
        .flatMap(({ method, request }) => (method === 'txn' ? [Footprint.of(request).bytes] : []));
    }

    // The worker's key has the digits of the concurrency.
    const sizes = (await requestsWith(1_000)).map((bytes) => expect.closeTo(bytes, -1) as number);
    expect(await requestsWith(1_000_000)).toEqual(sizes);
  });
});
