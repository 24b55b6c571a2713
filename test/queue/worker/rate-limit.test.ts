import { describe, expect, it, vi } from 'vitest';
import { prefix, type Queue, type StandardSchema } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';
import { isClaim, isSettlement } from '../requests.js';

it('workers across processes start no more jobs than the rate allows, and leave rate-limited jobs in the queue', async () => {
  await using world = await World.open();
  const clients = await Promise.all(Array.from({ length: 3 }, () => world.client()));
  const stop = new AbortController();
  const started: number[] = [];
  await clients[0]!.queue('q').enqueueAll(Array.from({ length: 40 }, (_, value) => ({ value })));

  const rate = { max: 5, perMs: 1_000 };
  const working = clients.map((client) =>
    client
      .queue('q')
      .work(() => void started.push(world.now()), { rate, concurrency: 4, signal: stop.signal }),
  );
  await world.advance(4_500);
  stop.abort();
  await world.run(Promise.all(working));

  expect(started.length).toBeGreaterThanOrEqual(20);
  const gapsMs = started.slice(5).map((at, i) => at - started[i]!);
  expect(Math.min(...gapsMs)).toBeGreaterThanOrEqual(1_000);
  const { ready, running, dead } = await clients[0]!.queue('q').inspect();
  expect([ready, running, dead]).toEqual([40 - started.length, [], 0]);
});

it('a rate-limited job can be canceled, and its timeout has not started yet', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { timeoutMs: 1_000, attempts: 1 });
  const stop = new AbortController();
  const done: unknown[] = [];
  await queue.enqueueAll(['first', 'cancelled', 'last'].map((id) => ({ id, value: id })));

  const rate = { max: 1, perMs: 10_000 };
  const working = queue.work(({ value }) => void done.push(value), { rate, signal: stop.signal });
  await world.advance(2_000);
  await queue.cancel('cancelled');
  await world.advance(10_000);

  expect(done).toEqual(['first', 'last']);
  expect(await queue.get('cancelled')).toEqual({ state: 'cancelled' });
  stop.abort();
  await world.run(working);
});

it('an invalid rate is rejected before any job is claimed', async () => {
  await using world = await World.open();
  const client = await world.client();
  const working = client.queue('q').work(() => {}, { rate: { max: 0, perMs: 1_000 } });
  await expect(working).rejects.toThrow(errorMatching(RangeError, /rate.*\bmax\b/));
  expect(world.calls(client)).toEqual([]);
});

describe.each([
  { processes: 1, concurrency: 1, latencyMs: 0 },
  { processes: 1, concurrency: 5, latencyMs: 0 },
  { processes: 3, concurrency: 1, latencyMs: 0 },
  { processes: 3, concurrency: 5, latencyMs: 1 },
])('a daily rate with %j', ({ processes, concurrency, latencyMs }) => {
  it.each(['work', 'workBatches', 'groups', 'a stored rate'])('starts exactly max jobs: %s', async (mode) => {
    for (const max of [10, 100]) {
      await using world = await World.open({ trace: false });
      const rate = { max, perMs: 86_400_000 };
      const producer = (await world.client()).queue('q');
      const jobs = Array.from({ length: max + 30 }, (_, value) => ({
        value,
        group: mode === 'groups' ? `${value % 3}` : undefined,
      }));
      await world.run(producer.enqueueAll(jobs));
      if (mode === 'a stored rate') await producer.setLimits({ rate });
      let started = 0;
      for (const client of await Promise.all(Array.from({ length: processes }, () => world.client()))) {
        world.latency(client, { requestMs: latencyMs, replyMs: latencyMs });
        const queue = client.queue('q');
        const options = mode === 'a stored rate' ? { concurrency, prefetch: 4 } : { concurrency, rate };
        if (mode === 'workBatches') void queue.workBatches(({ length }) => void (started += length), options);
        else void queue.work(() => void (started += 1), options);
      }

      await world.advance(5_000);

      expect(started).toBe(max);
    }
  });
});

it('a worker that replaces another starts max jobs in the next window', async () => {
  await using world = await World.open({ trace: false });
  const rate = { max: 100, perMs: 60_000 };
  const jobs = Array.from({ length: 250 }, (_, value) => ({ value }));
  await world.run((await world.client()).queue('q').enqueueAll(jobs));
  let started = 0;
  const startWorker = async () => {
    const client = await world.client();
    world.latency(client, { requestMs: 1, replyMs: 1 });
    void client.queue('q').work(() => void (started += 1), { concurrency: 100, rate });
    return client;
  };
  const older = await startWorker();
  await world.advance(30_000);
  await world.run(older.shutdown());
  await startWorker();

  await world.advance(29_000);
  expect(started).toBe(100);
  await world.advance(6_000);
  expect(started).toBe(200);
});

it('a receive that rejects after its claim returns its token', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.setLimits({ rate: { max: 1, perMs: 86_400_000 } });
  await queue.enqueue(0, { id: 'new' });
  await world.store.put('conclave/queue/q/job/new', JSON.stringify({ v: 2 }));

  await expect(world.run(queue.receive())).rejects.toMatchObject({ code: 'CONFLICT' });
  await world.advance(1_000);

  await queue.cancel('new').catch(() => world.store.remove('conclave/queue/q/job/new'));
  await queue.enqueue(1);
  await using next = await world.run(queue.receive({ timeoutMs: 1_000 }));
  expect(next.value).toBe(1);
});

const perMinute = { max: 1, perMs: 60_000 };

it.each<[string, (queue: Queue) => Promise<unknown>, readonly string[]]>([
  ['pause', (queue) => queue.pause(), ['a']],
  ['clear', (queue) => queue.clear(), ['a']],
  ['priority', (queue) => queue.enqueue(0, { id: 'urgent', priority: 9 }), ['a', 'urgent', 'b']],
])('%s applies to jobs that are waiting for the rate limit', async (_, act, expected) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(['a', 'b', 'c', 'd'].map((id) => ({ id, value: 0 })));
  const started: string[] = [];
  void queue.work(({ id }) => void started.push(id), { rate: perMinute, concurrency: 4 });
  await world.advance(1_000);
  expect(await queue.inspect()).toMatchObject({ ready: 3, running: [] });

  await act(queue);
  await world.advance(150_000);

  expect(started).toEqual(expected);
});

it('a rate-limited worker stops requesting tokens while the queue is paused', async () => {
  await using world = await World.open();
  const worker = await world.client();
  const queue = (await world.client()).queue('q');
  world.latency(worker, { replyMs: 1 }); // without latency, a busy loop would never end
  await queue.enqueue(1);
  void worker.queue('q').work(() => {}, { rate: { max: 1, perMs: 1_000 } });
  await world.advance(100);
  await queue.enqueue(2);
  await world.advance(100);
  await queue.pause();
  const before = world.revision;

  await world.advance(5_000);

  expect(world.revision - before).toBeLessThan(10);
});

it('a worker whose watch lags requests only one token for a job that is gone', async () => {
  await using world = await World.open();
  const worker = await world.client();
  const queue = (await world.client()).queue('q');
  world.latency(worker, { replyMs: 1 });
  void worker.queue('q').work(() => {}, { rate: { max: 5, perMs: 1_000 } });
  await world.advance(100);
  world.lagWatches(worker, 500);
  await queue.enqueue(0);
  await world.advance(200);
  await queue.clear();
  const before = world.revision;

  await world.advance(5_000);

  expect(world.revision - before).toBeLessThan(10);
});

it('a job that expires while it is rate-limited never starts, and uses no token', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue(0, { id: 'a' });
  const expiresAt = new Date(+(await queue.jobs()).jobs[0]!.enqueuedAt + 30_000);
  await queue.enqueue(0, { id: 'expires', expiresAt });
  await queue.enqueue(0, { id: 'b' });
  const started: string[] = [];
  void queue.work(({ id }) => void started.push(id), { rate: perMinute, concurrency: 3 });

  await world.advance(61_000);

  expect(started).toEqual(['a', 'b']);
  expect(await queue.get('expires')).toMatchObject({ state: 'dead', reason: 'expired' });
});

it('idle workers request no tokens, and cannot save them up for a burst', async () => {
  await using world = await World.open();
  const clients = [await world.client(), await world.client()];
  const started: number[] = [];
  const options = { rate: { max: 3, perMs: 1_000 }, concurrency: 20 };
  for (const client of clients) void client.queue('q').work(() => void started.push(world.now()), options);
  await world.advance(1_000);
  const { revision } = world;
  await world.advance(4_000);
  expect(world.revision).toBe(revision);

  await clients[0]!.queue('q').enqueueAll(Array.from({ length: 12 }, (_, value) => ({ value })));
  await world.advance(3_500);

  expect(started).toHaveLength(12);
  expect(Math.min(...started.slice(3).map((at, i) => at - started[i]!))).toBeGreaterThanOrEqual(1_000);
});

it('a single job uses a single token, however many runners and processes are idle', async () => {
  await using world = await World.open();
  const clients = [await world.client(), await world.client(), await world.client()];
  const options = { rate: { max: 100, perMs: 60_000 }, concurrency: 50 };
  for (const client of clients) void client.queue('q').work(() => {}, options);
  await world.advance(1_000);

  await clients[0]!.queue('q').enqueue(0);
  await world.advance(1_000);

  const { kvs } = await world.store.get(prefix(`conclave/queue/q/${byFormat('rate', 'live/starts')}/`));
  expect(kvs.map(({ value }) => JSON.parse(Buffer.from(value).toString()) as unknown)).toMatchObject([
    byFormat<object>({ weight: 1 }, { starts: [['', 1, 60_000]] }),
  ]);
});

it('a worker returns its token if the job is gone when the token arrives', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(['a', 'b'].map((id) => ({ id, value: 0 })));
  void queue.work(() => {}, { rate: perMinute });
  await world.advance(1_000);
  await queue.cancel('b');

  await world.advance(byFormat(60_000, 70_000)); // expired logs are deleted every 10 s
  expect((await world.store.get(prefix(`conclave/queue/q/${byFormat('rate', 'live/starts')}/`))).kvs).toEqual(
    [],
  );
});

it('the window of a token starts with the handler, even if the claim is slow', async () => {
  assertsFormat1('the rate counts the starts of handlers');
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
  world.delayReply(client, { method: 'txn', where: isClaim, ms: 800 });
  const started: number[] = [];
  void queue.work(() => void started.push(world.now()), { rate: { max: 1, perMs: 1_000 } });

  await world.advance(3_000);

  expect(started[1]! - started[0]!).toBeGreaterThanOrEqual(1_000);
});

it('jobs start, and at the rate, even if validation outlasts every token', async () => {
  assertsFormat1('the rate counts the starts of handlers');
  await using world = await World.open();
  const client = await world.client();
  await client.queue('q').enqueueAll([{ value: 1 }, { value: 2 }, { value: 3 }]);
  let open = (): void => {};
  let gate = Promise.resolve();
  const validate = (value: unknown): Promise<{ value: unknown }> => gate.then(() => ({ value }));
  const schema: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate } };
  const started: number[] = [];
  const options = { rate: { max: 1, perMs: 1_000 }, concurrency: 3 };
  for (let round = 0; round < 3; round++) {
    gate = new Promise((resolve) => (open = resolve));
    if (round === 0) void client.queue('q', { schema }).work(() => void started.push(world.now()), options);
    await world.advance(20_000);
    open();
  }
  await world.advance(5_000);

  expect(started).toHaveLength(3);
  expect(started[2]! - started[1]!).toBeGreaterThanOrEqual(1_000);
  expect(started[1]! - started[0]!).toBeGreaterThanOrEqual(1_000);
});

it.each(['receive', 'work'])(
  '%s starts no job that expires while its token is being replaced',
  async (method) => {
    assertsFormat1('the rate counts the starts of handlers');
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const expiresAt = world.wallNow() + 50_000;
    let validations = 0;
    const validate = async (value: unknown) => {
      // Both validations outlast their tokens, so the call then waits for a token with the job claimed.
      await world.sleep(client, ++validations === 1 ? 20_000 : expiresAt - world.wallNow() - 5);
      return { value };
    };
    const queue = client.queue('q', { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
    await queue.setLimits({ rate: { max: 1, perMs: 1_000 } });
    await client.queue('q').enqueue(1, { id: 'a', expiresAt });
    world.latency(client, { requestMs: 10, replyMs: 10 });
    const start = vi.fn();

    if (method === 'work') void queue.work(start, { onError: () => {} });
    else queue.receive().then(start, () => {});
    await world.advance(55_000);

    expect(start).not.toHaveBeenCalled();
    expect(await world.run(queue.deadLetters.get('a'))).toMatchObject({ reason: 'expired', attempts: 0 });
  },
);

describe('if the session comes into doubt while a receive replaces its token', () => {
  assertsFormat1('tokens');
  async function setUp(world: World) {
    const client = await world.client();
    const validatedAt: number[] = [];
    const doubt = () => {
      world.delayReply(client, { method: 'keepAlive', ms: 500 });
      world.jumpWall(client, 60_000);
    };
    const validate = async (value: unknown) => {
      await world.sleep(client, 20_000); // outlasts the token
      validatedAt.push(world.now());
      // Only the second expiry in a row makes the call wait for a token with the job claimed.
      if (validatedAt.length === 2) void world.sleep(client, 5).then(doubt);
      return { value };
    };
    await client.queue('q').setLimits({ rate: { max: 1, perMs: 1_000 } });
    await client.queue('q').enqueue(1);
    world.latency(client, { requestMs: 10, replyMs: 10 });
    const queue = client.queue('q', { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
    return { client, queue, validatedAt };
  }

  // guarantees.md: callback-starts-valid
  it('the job returns to the queue without using an attempt', async () => {
    await using world = await World.open({ trace: false });
    const { queue, validatedAt } = await setUp(world);

    const delivery = await world.run(queue.receive(), { limitMs: 100_000 });

    expect([delivery.isHeld(), delivery.attempt, validatedAt.length]).toEqual([true, 1, 3]);
    await world.run(delivery.ack());
  });

  it('an abort does not wait for that, but close does', async () => {
    await using world = await World.open({ trace: false });
    const { client, queue, validatedAt } = await setUp(world);
    const stop = new AbortController();
    const receiving = queue.receive({ signal: stop.signal });
    while (validatedAt.length < 2) await world.advance(10);
    world.delayRequest(client, { method: 'txn', where: isSettlement, ms: 1_000, isSilent: true });
    await world.advance(200);
    const other = (await world.client()).queue('q');
    expect((await other.inspect()).running).toHaveLength(1);

    stop.abort('enough');

    await expect(world.run(receiving, { limitMs: 1 })).rejects.toBe('enough');
    await world.run(client.close());
    expect(await other.inspect()).toMatchObject({ ready: 1, running: [] });
  });
});
