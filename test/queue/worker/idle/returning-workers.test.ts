import { describe, expect, it, vi } from 'vitest';
import { type Conclave, ConflictError, prefix, type Queue, toText } from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../../support/queue-format.js';
import { isSettlement, isWorkerTicketCreation } from '../../requests.js';
import { runningIds } from '../../stored.js';

interface Fleet {
  /** In the order of the wait queue. */
  readonly workers: readonly Conclave[];
  /** The worker of each job that has started since the setup. */
  readonly started: number[];
  readonly errors: unknown[];
  /** The value of a job is its duration in milliseconds. */
  readonly queue: Queue<number>;
}

/** Starts workers that have each returned to the wait queue from a job. */
async function startFleet(world: World, count: number): Promise<Fleet> {
  const workers: Conclave[] = [];
  const started: number[] = [];
  const errors: unknown[] = [];
  const onError = (error: unknown): void => void errors.push(error);
  for (let i = 0; i < count; i++) {
    const client = await world.client({ sessionTtlMs: 600_000 });
    workers.push(client);
    const handler = ({ value }: { value: number }): Promise<void> => {
      started.push(i);
      return world.sleep(client, value);
    };
    client.queue<number>('q').work(handler, { onError }).catch(onError);
    await world.advance(1);
  }
  const queue = (await world.client()).queue<number>('q');
  await world.advance(300);
  for (let i = 0; i < 2 * count; i++) await queue.enqueue(1).then(() => world.advance(300));
  started.length = 0;
  return { workers, started, errors, queue };
}

const idleWatchesOf = (world: World, client: Conclave): string[] =>
  world
    .watches(client)
    .flatMap(({ range }) => /\/q\/(ready|workers\/t)\//.exec(toText(range.key))?.[1] ?? []);

// In format 2, two mirrors see every change.
it.each([
  { count: 1, requests: 2, watches: 0, events: byFormat(8, 10) },
  { count: 11, requests: 3, watches: 1, events: byFormat(30, 34) },
  { count: 20, requests: 5, watches: 9, events: byFormat(22, 36) },
])('a job on a quiet queue costs $count workers $requests requests and $watches watches', async (most) => {
  await using world = await World.open({ trace: false });
  let events = 0;
  const watchStream = world.engine.watchStream.bind(world.engine);
  vi.spyOn(world.engine, 'watchStream').mockImplementation((listener) =>
    watchStream({
      ended: (error) => listener.ended(error),
      message(message) {
        events += message.events.length;
        listener.message(message);
      },
    }),
  );
  const { workers, started, queue } = await startFleet(world, most.count);
  const from = world.now();
  events = 0;

  for (let i = 0; i < 5; i++) await queue.enqueue(1).then(() => world.advance(300));

  const calls = workers.flatMap((each) => world.calls(each)).filter(({ at }) => at >= from);
  expect(started).toHaveLength(5);
  expect(calls.filter(({ method }) => method === 'txn').length / 5).toBeLessThanOrEqual(most.requests);
  expect(calls.filter(({ method }) => method === 'watch').length / 5).toBeLessThanOrEqual(most.watches);
  expect(events / 5).toBeLessThanOrEqual(most.events);
});

describe('a worker that returns to the wait queue', () => {
  const slowJoin = { method: 'txn', where: isWorkerTicketCreation, ms: 20 } as const;

  it('finds a job whose event overtakes the response', async () => {
    await using world = await World.open();
    const { workers, started, queue } = await startFleet(world, 1);
    world.delayReply(workers[0]!, slowJoin);
    await queue.enqueue(1).then(() => world.advance(10));

    await queue.enqueue(1).then(() => world.advance(20));

    expect(started).toEqual([0, 0]);
  });

  it('notices that its predecessor left before the response arrived', async () => {
    await using world = await World.open();
    const { workers, started, queue } = await startFleet(world, 2);
    world.delayReply(workers[0]!, slowJoin);
    await queue.enqueue(1).then(() => world.advance(10));
    await workers[1]!.close();
    await world.advance(20);

    await queue.enqueue(1).then(() => world.advance(2));

    expect(started).toEqual([0, 0]);
  });

  it('notices that its ticket was removed before the response arrived', async () => {
    assertsFormat1('the wait queue of idle workers');
    await using world = await World.open();
    const { workers, errors, queue } = await startFleet(world, 1);
    world.delayReply(workers[0]!, slowJoin);
    await queue.enqueue(1).then(() => world.advance(10));

    await world.store.remove(prefix('conclave/queue/q/workers/t/'));
    await world.advance(20);

    expect(errors).toEqual([expect.any(ConflictError)]);
  });

  it('finds a waiting job if the response is lost', async () => {
    await using world = await World.open();
    const { workers, started, queue } = await startFleet(world, 1);
    world.dropReply(workers[0]!, { method: 'txn', where: isWorkerTicketCreation });
    await queue.enqueue(10).then(() => world.advance(5));

    await queue.enqueue(1).then(() => world.advance(500));

    expect(started).toEqual([0, 0]);
  });

  it.each(['is over quota', 'loses the request', 'loses the response'])(
    'completes its job although etcd %s',
    async (fault) => {
      await using world = await World.open();
      const { workers, started, errors, queue } = await startFleet(world, 1);
      await queue.enqueue(10).then(() => world.advance(5));
      const shared = { method: 'txn', where: isSettlement } as const;
      if (fault === 'is over quota') world.engine.noSpace = true;
      else if (fault === 'loses the request') world.dropRequest(workers[0]!, shared);
      else world.dropReply(workers[0]!, shared);

      await world.advance(100);

      expect((await world.store.get(prefix('conclave/queue/q/job/'))).kvs).toEqual([]);
      if (!isFormat2()) expect(await runningIds(world)).toEqual([]);
      expect(errors.filter((error) => !String(error).includes('no job can be claimed'))).toEqual([]);
      world.engine.noSpace = false;
      await queue.enqueue(1).then(() => world.advance(1_000));
      expect(started).toEqual([0, 0]);
    },
  );

  it.each(['work', 'workBatches'] as const)(
    'reports the latest failure of %s in its ticket',
    async (method) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q', { attempts: 1 });
      for (const client of [await world.client(), await world.client()]) {
        const fail = (): Promise<void> => world.sleep(client, 10).then(() => Promise.reject(new Error('no')));
        const own = client.queue('q', { attempts: 1 });
        const options = { onError: () => {} };
        (method === 'work'
          ? own.work(fail, options)
          : own.workBatches(fail, { ...options, maxBatchSize: 1 })
        ).catch(() => {});
      }
      await world.advance(300);

      for (let i = 0; i < 4; i++) await queue.enqueue(i).then(() => world.advance(300));

      const { kvs } = await world.store.get(
        prefix(`conclave/queue/q/${byFormat('workers/t', 'live/worker')}/`),
      );
      expect(kvs.map(({ value }) => /"failures":(\d+)/.exec(toText(value))?.[1])).toEqual(
        byFormat(['2', '2'], ['4', undefined]),
      );
    },
  );

  it('finds a job that its process enqueues at the same time', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.latency(client, { requestMs: 1, replyMs: 1 });
    const queue = client.queue<number>('q');
    let done = 0;
    const handler = ({ value }: { value: number }): void => {
      // A request in flight makes the join and the enqueue wait for the same batch.
      void client.counter('busy').add(1);
      const enqueue = (): Promise<unknown> => queue.enqueue(done, { priority: Number(done === 10) });
      if (++done < 20) void world.sleep(client, value % 3).then(enqueue);
    };
    queue.work(handler).catch(() => {});

    await world.run(queue.enqueue(0));
    await world.advance(500);

    expect(done).toBe(20);
  });

  it('waits for the end of a pause that started during its job', async () => {
    await using world = await World.open();
    const { started, queue } = await startFleet(world, 1);
    await queue.enqueue(10).then(() => world.advance(5));
    await queue.pause();
    await queue.enqueue(1).then(() => world.advance(1_000));
    expect(started).toEqual([0]);

    await queue.resume().then(() => world.advance(2));

    expect(started).toEqual([0, 0]);
  });

  it('gets the next job immediately if the workers ahead shut down', async () => {
    await using world = await World.open({ trace: false });
    const { workers, started, queue } = await startFleet(world, 6);
    await Promise.all(workers.slice(0, 4).map((each) => each.close()));

    await queue.enqueue(1).then(() => world.advance(2));

    expect(started).toEqual([4]);
  });

  it.each([1, 5, 10])('detects a stall of ten other workers from position %i', async (position) => {
    await using world = await World.open({ trace: false });
    const { workers, started, queue } = await startFleet(world, 11);
    for (const worker of workers) if (worker !== workers[position]) world.crash(worker);

    // In format 2, a worker that is not among the eight watchers finds the job at its resync.
    await queue.enqueue(1).then(() => world.advance(byFormat(260, 17_000)));

    expect(started).toEqual([position]);
  });
});

it('a busy worker stops watching the jobs when a backlog forms, and its ticket after 10 s', async () => {
  assertsFormat1('the wait queue of idle workers');
  await using world = await World.open({ trace: false });
  const { workers, queue } = await startFleet(world, 1);
  await queue.enqueue(11_000).then(() => world.advance(1));

  for (let i = 0; i < 5; i++) await queue.enqueue(1).then(() => world.advance(1));
  expect(idleWatchesOf(world, workers[0]!)).toEqual(['workers/t']);
  await world.advance(10_000);

  expect(idleWatchesOf(world, workers[0]!)).toEqual([]);
  await world.advance(2_000);
});

it('receive keeps no watches for a next call', async () => {
  assertsFormat1('the wait queue of idle workers');
  await using world = await World.open();
  const client = await world.client();
  const receiving = client.queue('q').receive();
  await world.advance(1);

  await client.queue('q').enqueue(1);
  await (await receiving).ack();

  expect(idleWatchesOf(world, client)).toEqual([]);
});

it.each(['its signal aborts', 'its session closes'])(
  'a busy worker keeps no watches after %s',
  async (how) => {
    assertsFormat1('the wait queue of idle workers');
    await using world = await World.open();
    const client = await world.client();
    const session = await client.withSession();
    const stop = new AbortController();
    const working = session.queue('q').work(() => world.sleep(client, 10), { signal: stop.signal });
    await world.advance(1);
    await client.queue('q').enqueue(1);
    await world.advance(1);

    if (how === 'its signal aborts') stop.abort();
    else void session.close();
    await world.run(working.catch(() => {}));

    expect(idleWatchesOf(world, client)).toEqual([]);
  },
);
