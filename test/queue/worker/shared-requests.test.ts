import { describe, expect, it } from 'vitest';
import { type Conclave, type Delivery, prefix, type Queue } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { isClaim, isEnqueue, isSettlement } from '../requests.js';

const ids = (count: number): string[] => Array.from({ length: count }, (_, i) => `job-${i}`);
const jobs = (count: number): { value: string; id: string }[] => ids(count).map((id) => ({ value: id, id }));

function receiveAll(world: World, queue: Queue, count: number): Promise<Delivery[]> {
  return world.run(Promise.all(ids(count).map(() => queue.receive())));
}

async function claimed(world: World, count: number): Promise<[Conclave, Queue, Delivery[]]> {
  const client = await world.client({ sessionTtlMs: 60_000 });
  const queue = client.queue('q');
  await queue.enqueueAll(jobs(count));
  const deliveries = await receiveAll(world, queue, count);
  await world.settle();
  return [client, queue, deliveries];
}

function sent(world: World, client: Conclave, where: (request: RequestTo<'txn'>) => boolean): number {
  return world.calls(client).filter(({ method, request }) => method === 'txn' && where(request as never))
    .length;
}

const keysOf = async (world: World, area: string): Promise<number> =>
  (await world.store.get(prefix(`conclave/queue/q/${area}/`))).count;

describe('a claim', () => {
  it('takes 50 jobs in one request, in order', async () => {
    await using world = await World.open();
    const [client, , deliveries] = await claimed(world, 50);

    expect(sent(world, client, isClaim)).toBe(1);
    expect(deliveries.map(({ value }) => value)).toEqual(ids(50));
  });

  it('decides job by job after another worker took one of its jobs', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    await other.queue('q').enqueueAll(jobs(51));
    world.delayRequest(client, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
    const queue = client.queue('q');
    const mine = Promise.all(ids(50).map(() => queue.receive()));
    await world.advance(50);
    const theirs = await world.run(other.queue('q').receive());

    const received = (await world.run(mine)).map(({ id }) => id);

    // In format 2, the other worker may have to wait for the delayed request.
    if (!isFormat2()) expect(theirs.id).toBe('job-0');
    expect(received).toEqual(ids(51).filter((id) => id !== theirs.id));
  });

  it('does not take a job that another worker took while it expected contention', async () => {
    assertsFormat1('spares');
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    const queue = client.queue('q');
    await other.queue('q').enqueueAll(jobs(6));
    const slowClaim = { method: 'txn', where: isClaim, ms: 100, isSilent: true } as const;
    world.delayRequest(client, slowClaim);
    world.delayRequest(client, slowClaim);
    const mine = Promise.all(ids(4).map(() => queue.receive()));
    await world.advance(50);
    const first = await other.queue('q').receive();
    await world.advance(100);
    const second = await other.queue('q').receive();

    const received = await world.run(mine);

    expect([first, second, ...received].map(({ id }) => id)).toEqual(ids(6));
  });

  it.each(['dropReply', 'dropRequest'] as const)('of 50 jobs is resolved after %s', async (fault) => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const queue = client.queue('q');
    await queue.enqueueAll(jobs(60));
    const armed = world[fault](client, { method: 'txn', where: isClaim });

    const deliveries = await receiveAll(world, queue, 50);

    expect(armed.hasFired).toBe(true);
    expect(deliveries.map(({ value, attempt }) => [value, attempt])).toEqual(ids(50).map((id) => [id, 1]));
    expect(await queue.inspect()).toMatchObject({ ready: 10 });
  });

  it('finds the jobs that a duplicate took, even if the first claim is gone', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const queue = client.queue('q');
    await queue.enqueueAll(jobs(40));
    let isDoubled = false;
    const duplicate = (request: RequestTo<'txn'>): boolean => {
      if (isDoubled || !isClaim(request)) return false;
      isDoubled = true;
      world.engine.execute('txn', request);
      return true;
    };
    world.delayRequest(client, { method: 'txn', where: duplicate, ms: 100, isSilent: true });
    const receiving = Promise.all(ids(40).map(() => queue.receive({ timeoutMs: 5_000 })));
    await world.advance(50);
    await (await world.client()).queue('q').forceRelease('job-0');

    const deliveries = await world.run(receiving);

    expect(deliveries.map(({ id }) => id)).toEqual([...ids(40).slice(1), 'job-0']);
  });

  it('stops trying while the queue is paused', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const queue = client.queue('q');
    await queue.enqueueAll(jobs(20));
    const stop = new AbortController();
    const working = queue.work(({ id }) => (id === 'job-5' ? queue.pause() : undefined), {
      signal: stop.signal,
    });

    await world.advance(10_000);

    expect(sent(world, client, isClaim)).toBe(byFormat(7, 6)); // format 1 learns of the pause from a claim
    stop.abort();
    await world.run(working);
  });
});

describe('settlements that are due together', () => {
  it('share one transaction, whatever their kind', async () => {
    await using world = await World.open();
    const [client, queue, deliveries] = await claimed(world, 24);
    const kinds = [
      (job: Delivery) => job.retry({ delayMs: 60_000 }),
      (job: Delivery) => job.fail('no'),
      (job: Delivery) => job.release(),
    ];

    await Promise.all(deliveries.map((job, i) => kinds[i % 3]!(job)));

    expect(sent(world, client, isSettlement)).toBe(1);
    expect(await queue.inspect()).toMatchObject({ ready: 8, delayed: 8, dead: 8, running: [] });
  });

  it('fail only for the job whose claim is lost', async () => {
    await using world = await World.open();
    const [client, queue, deliveries] = await claimed(world, 10);
    world.lagWatches(client, 30_000);
    await (await world.client()).queue('q').forceRelease('job-3');

    const acks = await world.run(Promise.allSettled(deliveries.map((job) => job.ack(job.id))));

    expect(acks.map(({ status }) => status === 'fulfilled')).toEqual(ids(10).map((id) => id !== 'job-3'));
    expect(acks[3]).toMatchObject({ reason: { code: 'HOLD_LOST' } });
    expect(await queue.get('job-3')).not.toMatchObject({ state: 'completed' });
    expect(await queue.get('job-4')).toMatchObject({ state: 'completed', result: 'job-4' });
    await (await world.run((await world.client()).queue('q').receive())).ack();
  });

  it('do not retry the job that was canceled', async () => {
    await using world = await World.open();
    const [client, queue, deliveries] = await claimed(world, 10);
    world.lagWatches(client, 30_000);
    await (await world.client()).queue('q').cancel('job-3');

    await world.run(Promise.all(deliveries.map((job) => job.retry({ delayMs: 60_000 }))));

    expect(await queue.get('job-3')).toEqual({ state: 'cancelled' });
    expect(await queue.inspect()).toMatchObject({ delayed: 9, running: [] });
  });

  it.each(['dropReply', 'dropRequest'] as const)('all succeed after %s', async (fault) => {
    await using world = await World.open();
    const [client, queue, deliveries] = await claimed(world, 10);
    const armed = world[fault](client, { method: 'txn', where: isSettlement });

    await world.run(Promise.all(deliveries.map((job) => job.ack())));

    expect(armed.hasFired).toBe(true);
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [] });
  });

  it('are not repeated by a late duplicate after the jobs were claimed again', async () => {
    await using world = await World.open();
    const [client, queue, deliveries] = await claimed(world, 10);
    world.repeatRequest(client, { method: 'txn', where: isSettlement, ms: 20_000 });
    await world.run(Promise.all(deliveries.map((job) => job.release())));
    const again = await receiveAll(world, queue, 10);

    await world.advance(30_000);

    expect(await queue.inspect()).toMatchObject({ ready: 0, running: { length: 10 } });
    await world.run(Promise.all(again.map((job) => job.ack())));
  });

  it('let acks through while etcd is over quota, although a retry must wait', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const queue = client.queue('q');
    await queue.enqueueAll(ids(10).map((value) => ({ value })));
    const [failed, ...others] = await receiveAll(world, queue, 10);
    world.engine.noSpace = true;

    const retrying = outcome(failed!.retry());
    await world.run(Promise.all(others.map((job) => job.ack())));

    expect(await world.run(retrying)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    expect(await keysOf(world, 'job')).toBe(1);
    world.engine.noSpace = false;
    await world.advance(1_000);
  });

  it('are split so that large results fit in requests', async () => {
    await using world = await World.open();
    const [client, queue, deliveries] = await claimed(world, 6);
    const result = 'x'.repeat(800_000);

    await world.run(Promise.all(deliveries.map((job) => job.ack(result))));

    expect(sent(world, client, isSettlement)).toBe(6);
    expect(await queue.get('job-5')).toMatchObject({ state: 'completed' });
  });

  it.each([
    ['was returned', {}, (job: Delivery) => job.release()],
    ['has a group', { group: 'g' }, undefined],
    ['was delayed', { delayMs: 10 }, undefined],
  ])('leave no pointer behind for a job that %s', async (_, options, first) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', options);
    if (first) await first(await queue.receive());

    await (await world.run(queue.receive())).ack();

    expect(await keysOf(world, 'place')).toBe(0);
  });
});

describe('a request that carries an enqueue, settlements and a claim', () => {
  it.each(['dropReply', 'dropRequest', 'repeatRequest'] as const)(
    'applies each once after %s',
    async (fault) => {
      await using world = await World.open();
      const client = await world.client({ sessionTtlMs: 60_000 });
      // As in real time, transactions wait for the others of the same turn.
      const { runtime } = client.store.context;
      Object.assign(runtime, { afterThisTurn: (callback: () => void) => runtime.setTimer(0, callback) });
      const queue = client.queue('q');
      await world.run(queue.enqueueAll(ids(60).map((value) => ({ value }))));
      const where = (request: RequestTo<'txn'>): boolean =>
        isEnqueue(request) && isSettlement(request) && isClaim(request);
      const filter = { method: 'txn', where, ms: 10_000 } as const;
      const armed =
        fault === 'repeatRequest' ? world.repeatRequest(client, filter) : world[fault](client, filter);
      const seen: unknown[] = [];
      const stop = new AbortController();
      const handler = async ({ value }: Delivery): Promise<void> => {
        seen.push(value);
        if (value === 'job-25') await queue.enqueue('late');
      };
      const working = queue.work(handler, { concurrency: 10, signal: stop.signal });

      await world.advance(30_000);
      stop.abort();
      await world.run(working);

      expect(armed.hasFired).toBe(true);
      expect(seen.sort()).toEqual([...ids(60), 'late'].sort());
      expect(await keysOf(world, 'job')).toBe(0);
    },
  );
});
