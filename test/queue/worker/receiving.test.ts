import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  ConflictError,
  type Delivery,
  prefix,
  put,
  SessionLostError,
  type StandardSchema,
  WaitTimeoutError,
  type QueueOptions,
} from '../../../src/index.js';
import { Random, World } from '../../../src/testing/index.js';
import { Frontend } from '../../evidence/simulation/frontend.js';
import { outcome } from '../../lock/observe.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { isClaim, isRead } from '../requests.js';

/** Creates clients that each simulate a separate process. */
async function clients(world: World, count: number): Promise<Conclave[]> {
  return Promise.all(Array.from({ length: count }, () => world.client()));
}

/** Returns a function after which a client's watches report no event. Format 2 cannot do without new watches. */
function withLossyWatches(world: World, client: Conclave): () => void {
  if (!isFormat2()) return () => world.lagWatches(client, 3_600_000);
  const listen = client.store.listen.bind(client.store);
  const open: { isLossy: boolean }[] = [];
  client.store.listen = (target, options, listener) => {
    const watch = { isLossy: false };
    open.push(watch);
    return listen(target, options, {
      ...listener,
      events: (...args) => watch.isLossy || listener.events(...args),
    });
  };
  return () => open.forEach((watch) => (watch.isLossy = true));
}

function valuesOf(deliveries: readonly Delivery[]): unknown[] {
  return deliveries.map(({ value }) => value);
}

describe('a receive', () => {
  it('gets no job while its session is in doubt', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client({ sessionTtlMs: 9_000 });
    const queue = client.queue('q');
    await queue.enqueue('warm-up');
    await (await world.run(queue.receive())).ack();
    await queue.enqueue('x');
    world.delayReply(client, { method: 'keepAlive', ms: 500 }); // the doubt outlasts the claim
    world.jumpWall(client, 60_000);

    const delivery = await world.run(queue.receive());

    expect(delivery.isHeld()).toBe(true);
    await delivery.ack();
  });

  it('gets no job that expires while its session is in doubt', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client({ sessionTtlMs: 9_000 });
    const queue = client.queue('q');
    await queue.enqueue('expires', { id: 'a', expiresAt: world.wallNow() + 60_100 });
    await queue.enqueue('next');
    world.delayReply(client, { method: 'keepAlive', ms: 500 });
    world.jumpWall(client, 60_000);

    expect((await world.run(queue.receive())).value).toBe('next');

    expect(await queue.deadLetters.get('a')).toMatchObject({ reason: 'expired', attempts: 0 });
  });

  it('with timeoutMs 0 does not wait, even while other calls in its process are waiting', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    const waiting = queue.receive();
    await world.settle();

    const shortWait = world.run(queue.receive({ timeoutMs: 0 }), { limitMs: 1_000 });

    await expect(shortWait).rejects.toThrow(WaitTimeoutError);
    await queue.enqueue('x');
    const delivery = await world.run(waiting);
    expect(delivery.value).toBe('x');
    await delivery.ack();
  });

  // guarantees.md: no-false-empty
  it('with timeoutMs 0 reads again even if its process has just read', async () => {
    await using world = await World.open({ trace: false });
    const [one, other] = await clients(world, 2);
    const queue = one!.queue('q');
    await one!.mutex('warm-up').run(() => {});
    world.delayReply(one!, { method: 'txn', where: isRead, ms: 200 });
    const controller = new AbortController();
    const waiting = outcome(queue.receive({ signal: controller.signal }));
    await world.advance(100); // the read has been executed, but its response has not arrived
    await other!.queue('q').enqueue('x');
    await other!.queue('q').enqueue('y');

    const shortWait = queue.receive({ timeoutMs: 0 });
    controller.abort();
    const delivery = await world.run(shortWait, { limitMs: 1_000 });

    expect(delivery.value).toBe('x');
    await delivery.ack();
    expect(await waiting).toBeInstanceOf(DOMException);
  });

  it('that starts as the previous call aborts keeps waiting, even if the watch of that call was still opening', async () => {
    await using world = await World.open({ trace: false });
    const [one, other] = await clients(world, 2);
    await one!.mutex('warm-up').run(() => {});
    world.lagWatches(one!, 300);
    const queue = one!.queue('q');
    const controller = new AbortController();
    const last = outcome(queue.receive({ signal: controller.signal }));
    await world.advance(100);

    controller.abort();
    const next = outcome(queue.receive());
    await world.advance(1_000);
    await other!.queue('q').enqueue('x');
    await world.advance(1_000);

    expect(await last).toBeInstanceOf(DOMException);
    expect(await next).toMatchObject({ value: 'x' });
    await ((await next) as Delivery).ack();
  });

  it('in each of many processes gets a job when a queue resumes with more jobs than one search returns', async () => {
    await using world = await World.open({ trace: false });
    const [producer, ...workers] = await clients(world, 25);
    const queue = producer!.queue('q');
    await queue.pause();
    await queue.enqueueAll(Array.from({ length: 40 }, (_, value) => ({ value })));
    const receiving = workers.map((worker) => worker.queue('q').receive());
    await world.advance(1_000);

    await queue.resume();
    const deliveries = await world.run(Promise.all(receiving), { limitMs: 5_000 });

    expect(new Set(valuesOf(deliveries)).size).toBe(workers.length);
    expect(Math.max(...valuesOf(deliveries).map(Number))).toBe(workers.length - 1);
    for (const delivery of deliveries) await delivery.ack();
  });

  it('in a dedicated session rejects when that session is lost, even while etcd is unavailable', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const session = await client.withSession({ ttlMs: 5_000 });
    const receiving = outcome(session.queue('q').receive());
    await world.settle();

    world.partition(client);
    await world.advance(6_000);

    expect(await world.run(receiving, { limitMs: 1 })).toBeInstanceOf(SessionLostError);
  });

  it('still gets a job if it was about to inherit the job of an aborted call when the session was lost', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const { promise: gate, resolve: open }: PromiseWithResolvers<void> = Promise.withResolvers();
    const schema: StandardSchema = {
      '~standard': {
        version: 1,
        vendor: 'test',
        validate: async (value) => {
          await gate;
          return { value };
        },
      },
    };
    await (await world.client()).queue('q').enqueue('x');
    const queue = client.queue('q', { schema });
    const controller = new AbortController();
    const one = outcome(queue.receive({ signal: controller.signal }));
    await world.settle(); // the job is claimed and being validated
    const other = queue.receive();
    await world.settle();
    controller.abort(new Error('enough'));
    await world.expireSession(client);

    open();
    const delivery = await world.run(other);

    expect(await one).toMatchObject({ message: 'enough' });
    expect(delivery.value).toBe('x');
    await delivery.ack();
  });

  it('rejects for a job from a newer version and leaves the job to other workers', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue('x', { id: 'new' });
    await world.store.put('conclave/queue/q/job/new', JSON.stringify({ v: 2, value: 'x' }));

    const received = await world.run(outcome(queue.receive()));

    expect(received).toBeInstanceOf(ConflictError);
    await world.advance(1_000);
    expect(await queue.inspect()).toMatchObject({ ready: 1, running: [] });
  });

  it('that is waiting rejects when a newer version writes a record', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await (await world.client()).queue('q').enqueue('x', { id: 'old' });
    await (await queue.receive()).ack();
    const received = outcome(queue.receive());
    await world.advance(100);

    const key = `conclave/queue/q/${byFormat('ready/0/00000000000fffff-0000/new', 'live/ready/9/0')}`;
    await world.store.put(key, JSON.stringify({ v: byFormat(2, 3) }));

    expect(await world.run(received)).toBeInstanceOf(ConflictError);
    await world.store.remove(key);
  });

  it('that is in flight when the client closes returns the job without counting the attempt', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = await clients(world, 2);
    await other!.queue('q').enqueue('x');
    await client!.mutex('warm-up').run(() => {});
    world.delayReply(client!, { method: 'txn', where: isClaim, ms: 300 });
    const received = outcome(client!.queue('q').receive());
    await world.settle();

    await world.run(Promise.all([client!.close(), received]));

    expect(await received).toMatchObject({ code: 'CLOSED' });
    expect(await other!.queue('q').inspect()).toMatchObject({ ready: 1, running: [] });
    const delivery = await other!.queue('q').receive();
    expect(delivery.attempt).toBe(1);
    await delivery.ack();
  });

  // guarantees.md: worker-outage
  it('on a paused queue gets the remaining jobs that were enqueued while it was partitioned, even across a compaction', async () => {
    await using world = await World.open({ trace: false });
    const [waiting, other] = (await clients(world, 2)) as [Conclave, Conclave];
    const queue = other.queue('q');
    await queue.pause();
    const receiving = waiting.queue('q').receive();
    await world.advance(1_000);
    world.partition(waiting, { refuses: true });
    await queue.resume();
    await queue.enqueueAll(['a', 'b', 'c'].map((value) => ({ value })));
    await (await world.run(queue.receive())).ack();
    world.compactUnderWatches(waiting);
    world.heal(waiting);
    const delivery = await world.run(receiving);
    expect(delivery).toMatchObject({ value: 'b', attempt: 1 });
    await delivery.ack();
  });

  it('claims a job that the first waiting worker is too stalled to claim, even while other workers leave', async () => {
    await using world = await World.open({ trace: false });
    const [stuck, worker, producer, ...leaving] = await clients(world, 10);
    const stuckReceive = outcome(stuck!.queue('q').receive());
    await world.advance(100);
    const receiving = [...leaving, worker!].map((client, i) =>
      client.queue('q').receive({ timeoutMs: 200 + i * 150 }),
    );
    const first = Promise.any(receiving);
    await world.advance(100);
    world.pause(stuck!);
    await producer!.queue('q').enqueue('x');

    const delivery = await world.run(first, { limitMs: 500 });

    expect(delivery.value).toBe('x');
    await delivery.ack();
    await world.run(Promise.allSettled(receiving));
    world.resume(stuck!);
    await producer!.queue('q').enqueue('y');
    await world.run(stuckReceive.then((got) => (got as Delivery).ack()));
  });

  it('finds a job that its watch never reported', async () => {
    await using world = await World.open({ trace: false });
    const [worker, producer] = await clients(world, 2);
    const dropEvents = withLossyWatches(world, worker!);
    const receiving = worker!.queue('q').receive();
    await world.advance(100);
    dropEvents();

    await put0(producer!);
    const delivery = await world.run(receiving, { limitMs: 40_000 });

    expect(delivery.value).toBe('x');
    await delivery.ack();
  });

  it.each([
    [1, 1],
    [1, 3],
    [3, 3],
    [3, 5],
  ])('of %i out of %i jobs claims exactly those jobs if its request is duplicated', async (wanted, count) => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    for (let i = 0; i < count; i++) await queue.enqueue(i);
    let isDoubled = false;
    world.dropRequest(client, {
      method: 'txn',
      where: (request) => {
        if (!isDoubled && isClaim(request)) {
          isDoubled = true;
          world.engine.execute('txn', request); // a duplicate request whose response is discarded
        }
        return false;
      },
    });

    const receive = (): Promise<Delivery> => queue.receive({ timeoutMs: 10_000 });
    const received = await world.run(Promise.all(Array.from({ length: wanted }, receive)));

    expect(isDoubled).toBe(true);
    expect(received.map(({ value }) => value)).toEqual(Array.from({ length: wanted }, (_, i) => i));
    expect(await queue.inspect()).toMatchObject({ ready: count - wanted });
    for (const delivery of received) await delivery.ack();
    for (let i = wanted; i < count; i++) await (await receive()).ack();
  });

  it('with timeoutMs 0 does not wait while etcd is over quota, and the job is not lost', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const queue = client.queue('q');
    await queue.enqueue('x');
    await (await queue.receive()).release();
    world.engine.noSpace = true;

    const received = world.run(outcome(queue.receive({ timeoutMs: 0 })));

    expect(await received).toMatchObject({ code: 'WAIT_TIMEOUT' });
    world.engine.noSpace = false;
    await (await world.run(queue.receive({ timeoutMs: 10_000 }))).ack();
  });

  it('that starts while etcd is over quota keeps waiting', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const other = (await world.client()).queue('q');
    await (await client.mutex('m').acquire()).release();
    world.engine.noSpace = true;
    const received = client.queue('q').receive({ timeoutMs: 60_000 });
    await world.advance(10_000);
    world.engine.noSpace = false;
    await other.enqueue('x');

    await (await world.run(received)).ack();
  });
});

async function put0(client: Conclave): Promise<void> {
  await client.queue('q').enqueue('x');
  await client.store.txn({ then: [put('elsewhere', '')] });
}

it('a process leaves the wait queue once its last call has inherited the job of an aborted call', async () => {
  assertsFormat1('the wait queue of idle workers');
  await using world = await World.open({ trace: false });
  let finish = (): void => {};
  const schema: StandardSchema = {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value) => new Promise((resolve) => (finish = () => resolve({ value }))),
    },
  };
  const client = await world.client();
  const queue = client.queue('q', { schema });
  const stop = new AbortController();
  const first = outcome(queue.receive({ signal: stop.signal }));
  const second = queue.receive();
  await world.settle();
  await world.run(client.queue('q').enqueue('x'));
  await world.advance(1_000);
  stop.abort('enough');
  finish();

  expect(await first).toBe('enough');
  await world.run((await world.run(second)).ack());
  await world.advance(1_000);
  expect((await world.store.get(prefix('conclave/queue/q/workers/'))).kvs).toHaveLength(0);
});

describe('jobs that are enqueued in a burst', () => {
  /** Starts `count` worker processes with a concurrency of 20 and counts the jobs that each one gets. */
  async function startWorkers(
    world: World,
    count: number,
    options: QueueOptions = {},
  ): Promise<{ readonly clients: readonly Conclave[]; readonly got: number[] }> {
    const workers = await clients(world, count);
    const got = workers.map(() => 0);
    for (const [i, worker] of workers.entries()) {
      const handler = async (): Promise<void> => {
        got[i]!++;
        await world.sleep(worker, 60_000);
      };
      void worker
        .queue('q', options)
        .work(handler, { concurrency: 20 })
        .catch(() => {});
      await world.advance(100);
    }
    return { clients: workers, got };
  }

  it.each([
    ['', {}],
    [', even with maxRunning', { maxRunning: 20 }],
  ])('are spread across idle processes%s', async (_, options) => {
    await using world = await World.open({ trace: false });
    const { got } = await startWorkers(world, 5, options);
    const producer = await world.client();

    await producer.queue('q').enqueueAll(Array.from({ length: 20 }, (_, value) => ({ value })));
    await world.advance(1_000);

    expect(got.reduce((sum, each) => sum + each)).toBe(20);
    // An even spread would be four each.
    expect(Math.min(...got)).toBeGreaterThanOrEqual(2);
    expect(Math.max(...got)).toBeLessThanOrEqual(8);
    await world.advance(60_000);
  });

  it.each([0, 1, 2, 5])(
    'leave permits for other processes, because an idle worker keeps only one (%i ms latency)',
    async (replyMs) => {
      assertsFormat1('permits');
      await using world = await World.open({ trace: false });
      const client = await world.client();
      const queue = client.queue('q', { maxRunning: 20 });
      await queue.enqueueAll(Array.from({ length: 200 }, (_, value) => ({ value })));
      world.latency(client, { replyMs });
      const stop = new AbortController();
      const working = queue.work(() => {}, { concurrency: 20, signal: stop.signal });

      await world.advance(5_000);

      expect(await world.run(queue.inspect())).toMatchObject({ ready: 0, running: [] });
      expect((await world.store.get(prefix('conclave/queue/q/permits/'))).kvs).toHaveLength(1);
      stop.abort();
      await world.run(working);
    },
  );

  // versions.md: versions
  it('are found within 15 s if etcd drops the event for the first job', async () => {
    await using world = await World.open({ trace: false });
    const [producer, worker] = [await world.client(), await world.client()];
    const dropEvents = withLossyWatches(world, worker);
    const waiting = worker.queue('q').receive();
    await world.advance(30_000);
    dropEvents();
    await producer.queue('q').enqueue('x');

    // Format 2 gives the event another second before it reloads the mirror.
    const delivery = await world.run(waiting, { limitMs: byFormat(16_000, 17_000) });

    await delivery.ack();
  });

  it('keep their order if etcd drops the event for the first job', async () => {
    const frontend = new Frontend({}, new Random(1), () => 0);
    await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
    const producer = (await world.client()).queue('q');
    const waiting = (await world.client()).queue('q').receive();
    await world.advance(1_000);
    frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
    await producer.enqueue('first');
    await world.settle();
    frontend.eventLosses.clear();
    await producer.enqueue('second');

    await using delivery = await world.run(waiting, { limitMs: 100 });

    expect(delivery.value).toBe('first');
  });

  it('are not shared with a worker that has already left a job unclaimed', async () => {
    await using world = await World.open({ trace: false });
    const [stuck] = (await startWorkers(world, 1)).clients;
    world.pause(stuck!);
    const worker = await world.client();
    let done = 0;
    void worker
      .queue('q')
      .work(() => ++done)
      .catch(() => {});
    await world.advance(100);
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll([{ value: 'lies' }, { value: 'lies' }]);
    await world.advance(1_000);

    await queue.enqueueAll(Array.from({ length: 50 }, (_, value) => ({ value })));
    await world.advance(100); // shorter than the time for which a job is left to another worker

    expect(done).toBe(52);
    world.resume(stuck!);
  });

  it('wait for a stalled worker only once', async () => {
    await using world = await World.open({ trace: false });
    const {
      clients: [stuck],
      got,
    } = await startWorkers(world, 2);
    const producer = await world.client();
    world.pause(stuck!);

    for (let i = 0; i < 10; i++) {
      await producer.queue('q').enqueueAll([{ value: 1 }, { value: 2 }]);
      await world.advance(30);
    }
    await world.advance(250);

    expect(got).toEqual([0, 20]);
    world.resume(stuck!);
    await world.advance(60_000);
  });
});

it('a worker starts no job that expires while the previous job is being settled', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue<string>('q', { attempts: 1, keepDeadMs: 60_000 });
  await queue.enqueue('fails');
  await queue.enqueue('expires', { id: 'b', expiresAt: world.wallNow() + 200 });
  const started: string[] = [];
  const handler = ({ value }: { readonly value: string }): void => {
    started.push(value);
    world.delayReply(client, { method: 'leaseGrant', ms: 500 }); // the lease of the dead letter
    throw new Error('failed');
  };

  await world.run(queue.work(handler, { untilEmpty: true, onError: () => {} }));

  expect(started).toEqual(['fails']);
  expect(await queue.deadLetters.get('b')).toMatchObject({ reason: 'expired', attempts: 0 });
});
