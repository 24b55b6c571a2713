import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import {
  type BatchHandler,
  type BatchWorkOptions,
  type Conclave,
  FailJob,
  type JobInfo,
  prefix,
  type Queue,
  type QueueOptions,
} from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { outcome } from '../../../lock/observe.js';
import { assertsFormat1, isFormat2 } from '../../../support/queue-format.js';

const hang = (): Promise<never> => new Promise(() => {});

/** A producer and a batch worker in separate processes, with a record of what the worker did. */
class Rig implements AsyncDisposable {
  readonly world: World;
  readonly client: Conclave;
  readonly queue: Queue;
  /** The ids of each batch, joined. */
  readonly batches: string[] = [];
  readonly errors: { readonly error: unknown; readonly id: string | undefined }[] = [];
  readonly stop = new AbortController();
  readonly #options: QueueOptions;
  working: Promise<unknown> = Promise.resolve();

  static async open(options: QueueOptions = {}): Promise<Rig> {
    const world = await World.open({ trace: false });
    return new Rig(world, await world.client(), await world.client(), options);
  }

  private constructor(world: World, producer: Conclave, client: Conclave, options: QueueOptions) {
    this.world = world;
    this.client = client;
    this.queue = producer.queue('q', { backoff: { minMs: 600_000, maxMs: 600_000 } });
    this.#options = options;
  }

  /** Enqueues one job for each letter. */
  async enqueue(ids: string): Promise<void> {
    await this.queue.enqueueAll(ids.split('').map((id) => ({ id, value: id })));
  }

  work(options: BatchWorkOptions, handler: BatchHandler<unknown> = () => {}): void {
    const record: BatchHandler<unknown> = (jobs, batch) => {
      this.batches.push(jobs.map(({ id }) => id).join(''));
      return handler(jobs, batch);
    };
    this.working = outcome(
      this.client.queue('q', this.#options).workBatches(record, {
        signal: this.stop.signal,
        onError: (error, job) => this.errors.push({ error, id: job?.id }),
        ...options,
      }),
    );
  }

  sleep(ms: number): Promise<void> {
    return this.world.sleep(this.client, ms);
  }

  async states(ids: string): Promise<string> {
    const jobs = await Promise.all(ids.split('').map((id) => this.queue.get(id)));
    return jobs.map((job) => job?.state).join(' ');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop.abort();
    await this.world.run(this.working);
    await this.world[Symbol.asyncDispose]();
  }
}

describe('a batch', () => {
  it('starts when it is full, or maxWaitMs after its first job', async () => {
    await using rig = await Rig.open();
    rig.work({ maxBatchSize: 3, maxWaitMs: 1_000 });
    await rig.world.advance(5_000);
    await rig.enqueue('abcd');
    await rig.world.advance(600);
    await rig.enqueue('e');
    await rig.world.advance(300);
    expect(rig.batches).toEqual(['abc']);
    await rig.world.advance(200);
    expect(rig.batches).toEqual(['abc', 'de']);
    expect(await rig.states('ae')).toBe('completed completed');
  });

  it('has the waiting jobs by default', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('abcdefgh');
    rig.work({});
    await rig.world.advance(10);
    expect(rig.batches).toEqual(['abcdefgh']);
  });

  it('can be larger than a claim, and costs a fraction of a request per job', async () => {
    await using rig = await Rig.open();
    await rig.queue.enqueueAll(Array.from({ length: 240 }, (_, value) => ({ value })));
    const values: unknown[][] = [];
    rig.work({ maxBatchSize: 120, maxWaitMs: 1_000 }, (jobs) => values.push(jobs.map(({ value }) => value)));
    await rig.world.advance(100);
    expect(values.map(({ length }) => length)).toEqual([120, 120]);
    expect(values.flat()).toEqual(Array.from({ length: 240 }, (_, value) => value));
    expect(await rig.queue.inspect()).toMatchObject({ ready: 0, running: [] });
    expect(rig.world.calls(rig.client).length).toBeLessThan(80);
  });

  it('is in queue order, even if validation finishes in another', async () => {
    const delays: Record<string, number> = { u: 30, a: 20, b: 10 };
    const schema = z.string().refine((id) => rig.sleep(delays[id]!).then(() => true));
    await using rig: Rig = await Rig.open({ schema });
    await rig.enqueue('ab');
    await rig.queue.enqueue('u', { id: 'u', priority: 5 });
    rig.work({ maxBatchSize: 3, maxWaitMs: 1_000 });
    await rig.world.advance(100);
    expect(rig.batches).toEqual(['uab']);
  });

  it('omits a job that the schema rejects', async () => {
    await using rig = await Rig.open({ schema: z.enum(['a', 'c']) });
    await rig.enqueue('abc');
    rig.work({ maxWaitMs: 100 });
    await rig.world.advance(200);
    expect(rig.batches).toEqual(['ac']);
    expect(rig.errors).toMatchObject([{ error: { code: 'INVALID_VALUE' } }]);
  });

  it('has one job for each slot of a group, in order', async () => {
    await using rig = await Rig.open();
    const groups = { a: 'ann', b: 'ann', c: 'ann', x: 'bob', y: 'bob' };
    await rig.queue.enqueueAll(Object.entries(groups).map(([id, group]) => ({ id, group, value: id })));
    rig.work({ maxWaitMs: 100, concurrency: 2 });
    await rig.world.advance(1_000);
    expect(rig.batches.map((ids) => ids.split('').sort().join(''))).toEqual(['ax', 'by', 'c']);
  });

  it('has at most maxRunning jobs', async () => {
    await using rig = await Rig.open({ maxRunning: 2 });
    await rig.enqueue('abcde');
    rig.work({ maxBatchSize: 10, maxWaitMs: 100 });
    await rig.world.advance(1_000);
    expect(rig.batches).toEqual(['ab', 'cd', 'e']);
  });

  it('has a suspect alone, so only the poison job is dead-lettered', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('abpc');
    for (let starts = 0; starts < 4; starts++) {
      const client = await rig.world.client({ sessionTtlMs: 3_000 });
      const handler: BatchHandler<unknown> = (jobs) => {
        rig.batches.push(jobs.map(({ id }) => id).join(''));
        if (jobs.some(({ id }) => id === 'p')) rig.world.crash(client);
      };
      client
        .queue('q')
        .workBatches(handler, { maxWaitMs: 1_000, concurrency: 2 })
        .catch(() => {});
      await rig.world.advance(30_000);
    }
    expect(rig.batches.map(({ length }) => length)).toEqual([4, 4, 1, 1, 1, 1]);
    expect(await rig.states('abpc')).toBe('completed completed dead completed');
  });
});

describe('a batch without maxWaitMs', () => {
  /** Starts a worker at a round trip of 10 ms, and returns the sizes of its batches. */
  function sizesOf(rig: Rig, options: BatchWorkOptions, handlerMs = 500): readonly number[] {
    const sizes: number[] = [];
    rig.world.latency(rig.client, { requestMs: 5, replyMs: 5 });
    rig.work(options, (jobs) => {
      sizes.push(jobs.length);
      return rig.sleep(handlerMs);
    });
    return sizes;
  }

  it.each([
    { limit: 'maxBatchSize', work: { maxBatchSize: 70 }, sizes: [70, 70] },
    { limit: 'rate', work: { maxBatchSize: 30, rate: { max: 100, perMs: 1_000 } }, sizes: [30, 30] },
    { limit: 'maxRunning', queue: { maxRunning: 20 }, sizes: [20, 20] },
    {
      limit: 'two handlers',
      queue: { maxRunning: 12 },
      work: { maxBatchSize: 8, concurrency: 2 },
      sizes: [8, 4, 8, 4],
    },
    { limit: 'groups', groups: 6, sizes: [6, 6] },
  ])('holds as much of a backlog as is possible with $limit', async (shape) => {
    const { queue, work = {}, groups, sizes } = shape;
    await using rig = await Rig.open(queue);
    const length = sizes.reduce((sum, size) => sum + size, 10);
    await rig.queue.enqueueAll(
      Array.from({ length }, (_, value) => ({ value, ...(groups && { group: `g${value % groups}` }) })),
    );
    const seen = sizesOf(rig, work);
    await rig.world.advance(1_050);
    expect(seen).toEqual(sizes);
  });

  it('waits for validations, but only once for one that is slow', async () => {
    const delays: Record<string, number> = { b: 200, x: 300, s: 5_000 };
    const schema = z.string().refine((id) => rig.sleep(delays[id] ?? 0).then(() => id !== 'x'));
    await using rig: Rig = await Rig.open({ schema });
    rig.work({});
    for (const [ids, ms] of [
      ['abx', 350],
      ['cs', 1_050],
      ['d', 50],
    ] as const) {
      await rig.enqueue(ids);
      await rig.world.advance(ms);
      expect(rig.batches.at(-1)).toBe(ids.replace(/[xs]/, ''));
    }
    await rig.world.advance(5_000);
  });

  it('starts a single job after one claim, and then claims no other', async () => {
    await using rig = await Rig.open();
    const sizes = sizesOf(rig, {});
    await rig.world.advance(1_000);
    await rig.enqueue('a');
    await rig.world.advance(16);
    expect(sizes).toEqual([1]);
    await rig.enqueue('b');
    await rig.world.advance(80);
    expect(await rig.states('b')).toBe('ready');
  });

  it('waits longer for a validation that has missed a batch', async () => {
    const schema = z.string().refine((id) => rig.sleep(id === 's' ? 1_200 : 0).then(() => true));
    await using rig: Rig = await Rig.open({ schema });
    await rig.enqueue('sabcdef');
    rig.work({ maxBatchSize: 3 }, () => rig.sleep(500));
    await rig.world.advance(3_000);
    expect(rig.batches).toEqual(['ab', 'scd']);
  });

  it('takes a backlog that follows a rejected job', async () => {
    await using rig = await Rig.open({ schema: z.number() });
    const sizes = sizesOf(rig, { maxBatchSize: 70 });
    await rig.enqueue('x');
    await rig.world.advance(500);
    await rig.queue.pause();
    await rig.queue.enqueueAll(Array.from({ length: 70 }, (_, value) => ({ value })));
    await rig.queue.resume();
    await rig.world.advance(400);
    expect(sizes).toEqual([70]);
  });

  it.each([
    { limit: 'tokens', work: { rate: { max: 5, perMs: 50 } }, handlerMs: 5, atLeast: 75 },
    { limit: 'permits', queue: { maxRunning: 10 }, handlerMs: 80, atLeast: 108 },
  ])('does not keep shared $limit idle for long', async (shape) => {
    const { queue, work, handlerMs, atLeast } = shape;
    await using rig = await Rig.open();
    await rig.queue.enqueueAll(Array.from({ length: 150 }, (_, value) => ({ value })));
    let handled = 0;
    for (let i = 0; i < 3; i++) {
      const client = await rig.world.client();
      rig.world.latency(client, { requestMs: 5, replyMs: 5 });
      const handler: BatchHandler<unknown> = (jobs) => {
        handled += jobs.length;
        return rig.sleep(handlerMs);
      };
      void client.queue('q', queue).workBatches(handler, { ...work, signal: rig.stop.signal });
    }
    await rig.world.advance(2_000);
    expect(handled).toBeGreaterThanOrEqual(atLeast);
  });

  it('does not wait for a stream of new jobs, or for their validations', async () => {
    const schema = z.number().refine(() => rig.sleep(40).then(() => true));
    await using rig: Rig = await Rig.open({ schema });
    const sizes = sizesOf(rig, {}, 0);
    await rig.world.advance(100);
    for (let value = 0; value < 40; value++) {
      await rig.queue.enqueue(value);
      await rig.world.advance(5);
    }
    expect(sizes.length).toBeGreaterThan(2);
  });
});

describe('a batch that is filling', () => {
  it('drops the jobs that are canceled, lost or expired', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('acl');
    const { enqueuedAt } = (await rig.queue.get('a')) as JobInfo;
    await rig.queue.enqueue('e', { id: 'e', expiresAt: enqueuedAt.getTime() + 500 });
    const attempts: number[] = [];
    rig.work({ maxWaitMs: 1_000 }, (jobs) => attempts.push(...jobs.map(({ attempt }) => attempt)));
    await rig.world.advance(100);
    expect(await rig.states('acle')).toBe('running running running running');
    await rig.queue.cancel('c');
    await rig.queue.forceRelease('l');
    await rig.world.advance(4_000);
    expect(rig.batches).toEqual(['al']);
    expect(attempts).toEqual([1, 2]);
    expect(await rig.states('acl')).toBe('completed cancelled completed');
    expect(await rig.queue.get('e')).toMatchObject({ state: 'dead', reason: 'expired' });
    expect(rig.errors).toEqual([]);
  });

  it('returns to the queue without using attempts whenever the queue is paused', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('ab');
    const attempts: number[] = [];
    rig.work({ maxWaitMs: 1_000 }, (jobs) => attempts.push(...jobs.map(({ attempt }) => attempt)));
    for (let pauses = 0; pauses < 2; pauses++) {
      await rig.world.advance(100);
      expect(await rig.states('ab')).toBe('running running');
      await rig.queue.pause();
      await rig.world.advance(100);
      expect(await rig.states('ab')).toBe('ready ready');
      await rig.world.advance(2_000);
      await rig.queue.resume();
    }
    await rig.world.advance(2_000);
    expect(rig.batches).toEqual(['ab']);
    expect(attempts).toEqual([1, 1]);
  });

  it('does not take a job that was being validated during a pause', async () => {
    const schema = z.string().refine((id) => rig.sleep(id === 'b' ? 500 : 0).then(() => true));
    await using rig: Rig = await Rig.open({ schema });
    await rig.enqueue('ab');
    rig.work({ maxWaitMs: 1_000 });
    await rig.world.advance(100);
    await rig.queue.pause();
    await rig.world.advance(5_000);
    expect(rig.batches).toEqual([]);
    expect(await rig.states('ab')).toBe('ready ready');
  });

  it('never starts if its session is lost', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('ab');
    const attempts: number[] = [];
    rig.work({ maxWaitMs: 1_000 }, (jobs) => attempts.push(...jobs.map(({ attempt }) => attempt)));
    await rig.world.advance(100);
    await rig.world.expireSession(rig.client);
    await rig.world.advance(20_000);
    expect(attempts).toEqual([2, 2]);
  });

  it.each([
    ['stops', (rig: Rig) => rig.stop.abort(), undefined],
    ['is closed', (rig: Rig) => rig.world.run(rig.client.close()), 'CLOSED'],
  ])('returns to the queue without using attempts when its worker %s', async (_, end, code) => {
    await using rig = await Rig.open();
    await rig.enqueue('ab');
    rig.work({ maxWaitMs: 1_000 });
    await rig.world.advance(100);
    await end(rig);
    expect(((await rig.world.run(rig.working)) as { code: string } | undefined)?.code).toBe(code);
    expect(rig.batches).toEqual([]);
    expect(await rig.states('ab')).toBe('ready ready');
    await using first = await rig.queue.receive();
    expect(first).toMatchObject({ id: 'a', attempt: 1 });
  });

  it('does not use up timeoutMs', async () => {
    await using rig = await Rig.open({ timeoutMs: 1_000 });
    await rig.enqueue('a');
    rig.work({ maxWaitMs: 5_000 }, () => rig.sleep(900));
    await rig.world.advance(6_000);
    expect(await rig.states('a')).toBe('completed');
  });
});

describe('a batch handler', () => {
  it.each([
    ['an error', new Error('no'), 'delayed'],
    ['undefined', undefined, 'delayed'],
    ['a FailJob', new FailJob('no'), 'dead'],
  ])('that throws %s fails its unsettled jobs, and onError is called once', async (_, error, state) => {
    await using rig = await Rig.open();
    await rig.enqueue('abc');
    rig.work({}, (jobs) => {
      void jobs[1]!.ack();
      throw error;
    });
    await rig.world.advance(100);
    expect(await rig.states('abc')).toBe(`${state} completed ${state}`);
    expect(rig.errors).toEqual([{ error, id: undefined }]);
  });

  it('continues if some of its jobs are canceled, lost or timed out', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('acl');
    await rig.queue.enqueue('t', { id: 't', timeoutMs: 500 });
    const aborted: boolean[] = [];
    rig.work({ maxBatchSize: 4, drainTimeoutMs: 1_000 }, async (jobs, { signal }) => {
      await rig.sleep(5_000);
      aborted.push(signal.aborted, ...jobs.map((job) => job.signal.aborted));
    });
    await rig.world.advance(100);
    await rig.queue.cancel('c');
    await rig.queue.forceRelease('l');
    await rig.world.advance(4_800);
    expect(rig.batches).toEqual(['aclt']);

    await rig.world.advance(200);
    expect(aborted).toEqual([false, false, true, true, true]);
    expect(await rig.states('act')).toBe('completed cancelled delayed');
    expect(rig.batches).toEqual(['aclt', 'l']);
    expect(rig.errors).toMatchObject([
      { id: 'l', error: { code: 'HOLD_LOST' } },
      { id: 't', error: { code: 'WAIT_TIMEOUT' } },
    ]);
  });

  it('is signaled and then abandoned once its unsettled jobs have timed out', async () => {
    await using rig = await Rig.open({ timeoutMs: 1_000 });
    await rig.enqueue('abc');
    const signals: AbortSignal[] = [];
    rig.work({ maxBatchSize: 2, drainTimeoutMs: 2_000 }, async ([first, second], { signal }) => {
      signals.push(signal);
      await first!.ack();
      if (second) await hang();
    });
    await rig.world.advance(2_900);
    expect(signals).toMatchObject([{ reason: { code: 'WAIT_TIMEOUT' } }]);
    await rig.world.advance(200);
    expect(await rig.states('abc')).toBe('completed delayed completed');
    expect(signals[1]?.aborted).toBe(false);
    expect(rig.errors).toMatchObject([{ id: 'b', error: { code: 'WAIT_TIMEOUT' } }]);
  });

  it('that throws because the worker stops returns its jobs without using attempts', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('ab');
    rig.work({}, (_, { signal }) => rig.world.sleep(rig.client, 60_000, { signal }));
    await rig.world.advance(100);
    rig.stop.abort();
    expect(await rig.world.run(rig.working)).toBeUndefined();
    expect(await rig.states('ab')).toBe('ready ready');
    expect(rig.errors).toEqual([]);
  });

  it('can await close, and its jobs still complete', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('abc');
    rig.work({}, () => rig.client.close());
    await rig.world.advance(100);
    expect(await rig.states('abc')).toBe('completed completed completed');
    expect(await rig.working).toMatchObject({ code: 'CLOSED' });
  });
});

describe('a batch worker', () => {
  it('runs `concurrency` batches, and leaves other jobs in the queue', async () => {
    await using rig = await Rig.open();
    rig.work({ maxBatchSize: 3, concurrency: 2 }, () => rig.sleep(10_000));
    for (const ids of ['a', 'b', 'cdef']) {
      await rig.enqueue(ids);
      await rig.world.advance(50);
    }
    await rig.world.advance(1_000);
    expect(rig.batches).toEqual(['a', 'b']);
    expect(await rig.states('cdef')).toBe('ready ready ready ready');
    await rig.world.advance(10_000);
    expect(rig.batches.slice(2).join('')).toBe('cdef');
  });

  it('claims nothing while the queue is paused', async () => {
    await using rig = await Rig.open();
    await rig.queue.pause();
    await rig.enqueue('ab');
    rig.work({ maxWaitMs: 100 });
    await rig.world.advance(1_000);
    expect(await rig.states('ab')).toBe('ready ready');
    await rig.queue.resume();
    await rig.world.advance(1_000);
    expect(rig.batches).toEqual(['ab']);
  });

  it.each([
    ['a long maxWaitMs', () => 0, 5_000],
    ['validation that outlasts its tokens', () => 5_000, 35_000],
    ['validations that all finish together', (elapsedMs: number) => Math.max(0, 10_000 - elapsedMs), 20_000],
  ])('starts jobs at its rate, despite %s', async (cause, validationMs, limitMs) => {
    if (cause.endsWith('together')) assertsFormat1('the rate counts the starts of handlers');
    const schema = z
      .string()
      .refine(() => rig.sleep(validationMs(rig.world.now() - startedAt)).then(() => true));
    await using rig: Rig = await Rig.open({ schema });
    const startedAt = rig.world.now();
    await rig.enqueue('abcdefghijklmnopqrst');
    const starts: number[] = [];
    rig.work({ maxWaitMs: 30_000, rate: { max: 5, perMs: 1_000 } }, (jobs) =>
      starts.push(...jobs.map(() => rig.world.now())),
    );
    await rig.world.advance(limitMs);
    expect(starts).toHaveLength(20);
    expect(starts.filter((at, i) => at - (starts[i - 5] ?? -Infinity) < 1_000)).toEqual([]);
  });

  it('reports an error once, although it rejects all pending receives', async () => {
    await using rig = await Rig.open();
    rig.work({ maxBatchSize: 30, maxWaitMs: 30_000 });
    await rig.world.advance(100);
    const { store } = rig.client;
    if (isFormat2())
      await store
        .put('conclave/queue/q/live/turn', '{"v":3}')
        .then(() => store.remove('conclave/queue/q/live/turn'));
    else await store.remove(prefix('conclave/queue/q/workers/t/'));
    await rig.world.advance(1_000);
    expect(rig.errors).toMatchObject([{ error: { code: 'CONFLICT' } }]);
    await rig.queue.enqueueAll(Array.from({ length: 30 }, (_, value) => ({ value })));
    await rig.world.advance(100);
    expect(rig.batches).toHaveLength(1);
  });

  it('stops if onError throws', async () => {
    await using rig = await Rig.open();
    await rig.enqueue('a');
    const fatal = new Error('fatal');
    const onError = (): never => {
      throw fatal;
    };
    rig.work({ onError }, () => Promise.reject(new Error('no')));
    expect(await rig.world.run(rig.working)).toBe(fatal);
    expect(await rig.states('a')).toBe('delayed');
  });

  it.each([
    { maxBatchSize: 0 },
    { maxBatchSize: '5' },
    { maxWaitMs: -1 },
    { maxWaitMs: Infinity },
    { concurrency: 1.5 },
    { rate: null },
    { onError: 1 },
    { prefetch: 1 },
  ])('rejects %o before any I/O', async (options) => {
    await using rig = await Rig.open();
    const { length } = rig.world.calls(rig.client);
    rig.work(options as BatchWorkOptions);
    expect(String(await rig.working)).toMatch(new RegExp(`^(Type|Range)Error: .*${Object.keys(options)[0]}`));
    expect(rig.world.calls(rig.client)).toHaveLength(length);
  });
});
