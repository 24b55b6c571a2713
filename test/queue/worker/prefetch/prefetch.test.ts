import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  type Delivery,
  prefix,
  type Queue,
  type QueueOptions,
  type WorkOptions,
} from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { isClaim, isSettlement } from '../../requests.js';
import { byFormat, isFormat2 } from '../../../support/queue-format.js';

const range = (from: number, end: number): number[] => Array.from({ length: end - from }, (_, i) => from + i);

interface Worker {
  readonly client: Conclave;
  /** The values of the jobs in the order in which they started. */
  readonly started: unknown[];
  readonly attempts: Set<number>;
  readonly errors: unknown[];
  readonly stop: () => Promise<void>;
}

interface Setup extends WorkOptions {
  readonly queue?: Omit<QueueOptions, 'schema'>;
  /** How long the handler takes. */
  readonly ms?: (value: unknown) => number;
  readonly onStart?: (delivery: Delivery) => void;
}

/** Starts a worker with a round trip of 2 ms. */
async function startWorker(world: World, { queue, ms, onStart, ...options }: Setup = {}): Promise<Worker> {
  const client = await world.client();
  world.latency(client, { requestMs: 1, replyMs: 1 });
  const stopping = new AbortController();
  const seen = { started: [] as unknown[], attempts: new Set<number>(), errors: [] as unknown[] };
  const handler = async (delivery: Delivery): Promise<void> => {
    seen.started.push(delivery.value);
    seen.attempts.add(delivery.attempt);
    onStart?.(delivery);
    const delayMs = ms?.(delivery.value) ?? 0;
    if (delayMs > 0) await world.sleep(client, delayMs, { signal: delivery.signal });
  };
  const working = client.queue('q', queue).work(handler, {
    prefetch: 8,
    signal: stopping.signal,
    onError: (error) => seen.errors.push(error),
    ...options,
  });
  const stop = (): Promise<void> => {
    stopping.abort();
    return world.run(working);
  };
  return { client, ...seen, stop };
}

/** Enqueues the values from 0 to `count`, each with its value as its id. */
async function fill(
  world: World,
  count: number,
  options: (value: number) => object = () => ({}),
): Promise<Queue> {
  const queue = (await world.client()).queue('q');
  for (const value of range(0, count)) await queue.enqueue(value, { id: String(value), ...options(value) });
  return queue;
}

async function advanceUntil(world: World, isDone: () => boolean): Promise<void> {
  for (let ms = 0; ms < 60_000 && !isDone(); ms++) await world.advance(1);
  expect(isDone()).toBe(true);
}

/** The job during which a test interferes. The worker has a full buffer by then. */
const slowJob = 20;

/** Starts a worker, and resolves when it has spent 20 of `ms` in `slowJob`, with prefetched jobs behind it. */
async function busyWorker(world: World, queue: Queue, ms: number, setup: Setup = {}): Promise<Worker> {
  const worker = await startWorker(world, { ms: (value) => (value === slowJob ? ms : 0), ...setup });
  await advanceUntil(world, () => worker.started.includes(slowJob));
  await world.advance(20);
  expect((await queue.inspect()).running.length).toBeGreaterThan(4);
  return worker;
}

async function readyValues(queue: Queue): Promise<unknown[]> {
  return (await queue.jobs({ limit: 100 })).jobs.map(({ value }) => value);
}

function count(world: World, { client }: Worker, matches: typeof isClaim): number {
  const calls = world.calls(client);
  return calls.filter((call) => call.method === 'txn' && matches(call.request)).length;
}

describe('the cost of prefetching', () => {
  async function measure(prefetch: number): Promise<{ roundTrips: number; claims: number }> {
    await using world = await World.open({ trace: false });
    await fill(world, 200);
    const worker = await startWorker(world, { prefetch });
    await advanceUntil(world, () => worker.started.length === 200);
    const cost = { roundTrips: world.now() / 2, claims: count(world, worker, isClaim) };
    await worker.stop();
    expect(worker.started).toEqual(range(0, 200));
    return cost;
  }

  it('short jobs share round trips, and start in order', async () => {
    const [plain, prefetching] = [await measure(0), await measure(16)];

    expect(plain.claims).toBe(200);
    expect(prefetching.claims).toBeLessThan(200 / 5);
    expect(prefetching.roundTrips).toBeLessThan(plain.roundTrips / 3);
  });

  it.each([
    ['all', () => 300],
    ['every other', (value: unknown) => (Number(value) % 2 === 0 ? 300 : 0)],
  ])('nothing is prefetched if %s jobs are slow', async (_, ms) => {
    await using world = await World.open({ trace: false });
    await fill(world, 20);
    const worker = await startWorker(world, { ms });

    await advanceUntil(world, () => worker.started.length === 20);

    expect(count(world, worker, isClaim)).toBe(20);
    await worker.stop();
  });

  it('only higher priorities are watched, and only while jobs are prefetched', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40, () => ({ priority: 5 }));
    const worker = await busyWorker(world, queue, 100);
    const watched = (): string[] =>
      world.watches(worker.client).map(({ range }) => Buffer.from(range.key).toString());

    const lanes = `conclave/queue/q/${byFormat('ready/6/', 'live/ready/0/')}`;
    expect(watched().filter((key) => key.includes('/ready/'))).toEqual([lanes]);

    await world.advance(1_000);
    expect(watched()).not.toContain(lanes);
    await worker.stop();
  });
});

describe('prefetched jobs return to the queue', () => {
  it('after 250 ms, so that an idle worker runs them', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 28);
    const busy = await busyWorker(world, queue, 60_000);
    const idle = await startWorker(world, { prefetch: 0 });

    await world.advance(300);

    expect([...busy.started, ...idle.started.toSorted()]).toEqual(range(0, 28));
    expect(idle.attempts).toEqual(new Set([1]));
    await Promise.all([busy.stop(), idle.stop()]);
  });

  it('and a worker that is busy with a slow job claims no more', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, slowJob + 1);
    const worker = await startWorker(world, { ms: (value) => (value === slowJob ? 60_000 : 0) });
    await world.advance(500);
    const claims = count(world, worker, isClaim);

    await queue.enqueue('late');
    await world.advance(10_000);

    expect(count(world, worker, isClaim)).toBe(claims);
    await worker.stop();
  });

  it('in order, even if the floor has passed them', async () => {
    await using world = await World.open({ trace: false });
    // The ids sort in the opposite order.
    const queue = await fill(world, 40, (value) => ({ id: String(99 - value) }));
    const worker = await busyWorker(world, queue, 60_000);
    const [head] = (await world.store.get(prefix('conclave/queue/q/ready/0/'), { limit: 1 })).kvs;
    if (!isFormat2()) {
      const revision = BigInt(`0x${Buffer.from(head!.key).toString().split('/')[5]!.slice(0, 16)}`);
      await world.store.put('conclave/queue/q/floor/ready/0', (revision - 1n).toString(16).padStart(16, '0'));
    }

    await world.advance(300);

    expect(await readyValues(queue)).toEqual(range(slowJob + 1, 40));
    await worker.stop();
  });

  it.each(['stop', 'close'])('on %s, without using up an attempt', async (mode) => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 60_000);

    await (mode === 'stop' ? worker.stop() : world.run(worker.client.close()));

    expect((await queue.inspect()).running).toEqual([]);
    expect(await readyValues(queue)).toEqual(range(slowJob, 40));
    const next = await startWorker(world);
    await world.advance(100);
    expect(next.attempts).toEqual(new Set([1]));
    await next.stop();
  });

  it('when the queue is paused', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 50);

    await queue.pause();
    await world.advance(100);

    expect(worker.started.at(-1)).toBe(slowJob);
    expect(await readyValues(queue)).toEqual(range(slowJob + 1, 40));
    await queue.resume();
    await world.advance(200);
    expect(worker.started).toEqual(range(0, 40));
    await worker.stop();
  });

  it('when a job of higher priority arrives', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 50);

    await queue.enqueue('urgent', { priority: 1 });
    await world.advance(200);

    expect(worker.started).toEqual([...range(0, slowJob + 1), 'urgent', ...range(slowJob + 1, 40)]);
    await worker.stop();
  });

  it('when the priority that they follow gets another job', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40, (value) => ({ priority: value <= slowJob ? 5 : 0 }));
    const worker = await busyWorker(world, queue, 50);
    expect(await queue.get('21')).toMatchObject({ state: 'running' });

    await queue.enqueue('urgent', { priority: 5 });
    await world.advance(200);

    expect(worker.started[slowJob + 1]).toBe('urgent');
    await worker.stop();
  });

  it('if the process was blocked for 250 ms, and could not notice a pause', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 50);
    world.pause(worker.client);
    await queue.pause();
    await world.advance(300);

    world.resume(worker.client);
    await world.advance(100);

    expect(worker.started.at(-1)).toBe(slowJob);
    await worker.stop();
  });

  it('within 250 ms of a pause that no watch reports', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 260);
    world.lagWatches(worker.client, 5_000);

    await queue.pause();
    await world.advance(1_000);

    expect(worker.started.at(-1)).toBe(slowJob);
    await worker.stop();
  });
});

describe('a prefetched job has not started', () => {
  it('so it does not start once it is canceled', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 50);

    expect(await queue.cancel('22')).toBe('running');
    await world.advance(200);

    expect(worker.started).toEqual(range(0, 40).filter((value) => value !== 22));
    expect(await queue.get('22')).toMatchObject({ state: 'cancelled' });
    await worker.stop();
  });

  it('so it does not start once it has expired', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40, (value) => (value === 22 ? { expiresAt: 1_700_000_000_150 } : {}));
    const worker = await busyWorker(world, queue, 200);

    await world.advance(500);

    expect(worker.started).toEqual(range(0, 40).filter((value) => value !== 22));
    expect(await queue.get('22')).toMatchObject({ state: 'dead', reason: 'expired' });
    await worker.stop();
  });

  it('so its timeout is not running', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40, (value) => (value > slowJob ? { timeoutMs: 10 } : {}));
    const worker = await busyWorker(world, queue, 100);

    await world.advance(500);

    expect(worker).toMatchObject({ started: range(0, 40), errors: [] });
    await worker.stop();
  });

  it('so it does not start while the session is in doubt', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 100);
    world.staleTerms(worker.client);
    world.leaderChange();
    await world.run(worker.client.store.get('any'));

    await world.advance(200);

    expect(worker.started.at(-1)).toBe(slowJob);
    world.heal(worker.client);
    await advanceUntil(world, () => worker.started.length === 40);
    await worker.stop();
  });

  it('so it does not start under a lost claim', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    const worker = await busyWorker(world, queue, 100);

    await world.expireSession(worker.client);
    await world.advance(5_000);

    expect(new Set(worker.started).size).toBe(40);
    // Only the running job is reported.
    expect(worker.errors).toMatchObject([{ code: 'HOLD_LOST' }]);
    await worker.stop();
  });
});

describe('settling in the background', () => {
  it('is limited to `prefetch` jobs', async () => {
    await using world = await World.open({ trace: false });
    await fill(world, 100);
    const unsettled = new Set<Delivery>();
    let peak = 0;
    const onStart = (delivery: Delivery): void => {
      peak = Math.max(peak, unsettled.size);
      unsettled.add(delivery);
      const forget = (): boolean => unsettled.delete(delivery);
      delivery.retry({ delayMs: 0 }).then(forget, forget);
    };
    const worker = await startWorker(world, { onStart, queue: { attempts: 100 } });
    // A settlement that shares a request with the next claim would end before the next job starts.
    const { store } = worker.client;
    const commit = store.commit.bind(store);
    store.commit = async (request, options) => {
      if (isSettlement(request)) await world.sleep(worker.client, 20);
      return commit(request, options);
    };

    await advanceUntil(world, () => worker.started.length >= 100);

    expect(peak).toBe(byFormat(8, 7)); // a claim waits for the settlements in flight
    await worker.stop();
  });

  it('ends before `work` returns', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 1);
    const onStart = (): void =>
      void world.delayRequest(worker.client, { method: 'txn', where: isSettlement, ms: 500 });
    const worker: Worker = await startWorker(world, { onStart });
    await advanceUntil(world, () => worker.started.length === 1);

    await worker.stop();

    expect(await queue.get('0')).toMatchObject({ state: 'completed' });
  });

  it('reports failed handlers and failed settlements', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40, () => ({ attempts: 1 }));
    const onStart = ({ value, id, attempt }: Delivery): void => {
      if (value === 10) throw new Error('no');
      if (value === slowJob && attempt === 1) void queue.forceRelease(id);
    };
    const worker = await startWorker(world, { onStart, ms: (value) => (value === slowJob ? 50 : 0) });

    await world.advance(1_000);

    expect(worker.errors).toMatchObject([{ message: 'no' }, { code: 'HOLD_LOST' }]);
    expect(new Set(worker.started).size).toBe(40);
    await worker.stop();
  });
});

describe('prefetching with other features', () => {
  it('a worker that stops while its claim is in flight leaves no job running', async () => {
    for (let ms = 0; ms < 6; ms++) {
      await using world = await World.open({ trace: false });
      const queue = await fill(world, 60);
      const worker = await startWorker(world, { concurrency: 2 });
      await advanceUntil(world, () => worker.started.length >= 20);
      await world.advance(ms);

      await worker.stop();
      await world.advance(20);

      expect((await queue.inspect()).running).toEqual([]);
      expect([...worker.started, ...(await readyValues(queue))]).toEqual(range(0, 60));
    }
  });

  it('the jobs of a group run in order', async () => {
    await using world = await World.open({ trace: false });
    await fill(world, 60, (value) => ({ group: `g${value % 6}` }));
    const worker = await startWorker(world, { concurrency: 2, ms: (value) => Number(value) % 3 });

    await world.advance(2_000);

    const byGroup = (a: unknown, b: unknown): number => (Number(a) % 6) - (Number(b) % 6);
    expect(worker.started.toSorted(byGroup)).toEqual(range(0, 60).toSorted(byGroup));
    await worker.stop();
  });

  it('only the poison job is dead-lettered', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);

    for (let crashes = 0; crashes < 3; crashes++) {
      const worker = await startWorker(world, { ms: (value) => (value === slowJob ? 1_000 : 0) });
      await advanceUntil(world, () => worker.started.includes(slowJob));
      world.crash(worker.client);
      await world.advance(60_000);
    }
    const last = await startWorker(world);
    await world.advance(31_000); // the delay after a second crash

    const states = await Promise.all(range(0, 40).map(async (id) => (await queue.get(String(id)))?.state));
    expect(states).toEqual(range(0, 40).map((id) => (id === slowJob ? 'dead' : 'completed')));
    await last.stop();
  });

  it('a job in a newer format is reported, and the other jobs run', async () => {
    await using world = await World.open({ trace: false });
    const queue = await fill(world, 40);
    await world.store.put('conclave/queue/q/job/20', JSON.stringify({ v: 2 }));
    const worker = await startWorker(world);

    await world.advance(2_000);

    expect(worker.started).toEqual(range(0, 40).filter((value) => value !== 20));
    expect(worker.errors[0]).toMatchObject({ code: 'CONFLICT' });
    await worker.stop();
    await world.advance(100);
    expect((await queue.inspect()).running).toEqual([]);
  });

  it.each([
    [{}, { prefetch: -1 }, RangeError, 'prefetch'],
    [{}, { prefetch: 1.5 }, RangeError, 'prefetch'],
    [{}, { prefetch: 1_001 }, RangeError, 'prefetch'],
    [{}, { prefetch: 1, rate: { max: 1, perMs: 1_000 } }, TypeError, 'rate'],
    [{ maxRunning: 2 }, { prefetch: 1 }, TypeError, 'maxRunning'],
  ])('a queue with %j rejects %j before any I/O', async (queueOptions, options, type, name) => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const calls = world.calls(client).length;

    for (const working of [
      () => client.queue('q', queueOptions).work(() => {}, options),
      () => client.queue('q', queueOptions).work(new URL('file:///handler.js'), options),
    ]) {
      await expect(working()).rejects.toThrow(type);
      await expect(working()).rejects.toThrow(name);
    }

    expect(world.calls(client)).toHaveLength(calls);
  });
});
