import { expect, it } from 'vitest';
import { FailJob } from '../../../src/index.js';
import { outcome } from '../../lock/observe.js';
import type { Harness } from '../../lock/harness.js';
import { expectNothing, mark, pairOn, untilAborted, untilState } from '../pair.js';

/** Tests the guarantees of `work`. */
export function workContract(harness: Harness): void {
  it('runs jobs sequentially and stores the result of the handler', async () => {
    const { one, other } = pairOn(harness);
    const jobs = await one.enqueueAll([1, 2, 3].map((value) => ({ value })));
    const stop = new AbortController();
    const done: unknown[] = [];
    let running = 0;
    let peak = 0;
    const working = other.work(
      async ({ value }) => {
        peak = Math.max(peak, ++running);
        await harness.other.store.get('any');
        running--;
        done.push(value);
        return Number(value) * 10;
      },
      { signal: stop.signal },
    );
    const outcomes = await Promise.all(jobs.map(({ id }) => one.waitFor(id)));
    stop.abort();
    await working;
    expect(outcomes).toEqual([10, 20, 30].map((result) => ({ state: 'completed', result })));
    expect(done).toEqual([1, 2, 3]);
    expect(peak).toBe(1);
  });

  it('prefetches jobs, and returns them in order when the queue is paused', async () => {
    const { one, other } = pairOn(harness);
    const values = Array.from({ length: 40 }, (_, value) => value);
    const jobs = await one.enqueueAll(values.map((value) => ({ value, id: String(99 - value) })));
    const stop = new AbortController();
    const [blocked, unblocked] = [mark(), mark()];
    const started: unknown[] = [];
    const working = other.work(
      async ({ value, attempt }) => {
        started.push([value, attempt]);
        if (value !== 20) return;
        blocked.reach();
        await unblocked.reached;
      },
      { prefetch: 8, signal: stop.signal },
    );
    await blocked.reached;
    await one.pause();
    await untilState(one, { ready: 19, running: [{ id: '79' }] });
    unblocked.reach();
    await untilState(one, { ready: 19, running: [] });
    await one.resume();
    await Promise.all(jobs.map(({ id }) => one.waitFor(id)));
    stop.abort();
    await working;
    expect(started).toEqual(values.map((value) => [value, 1]));
  });

  it('passes a batch in queue order, and acknowledges the jobs that its handler did not settle', async () => {
    const { one, other } = pairOn(harness);
    const ids = [
      'ack',
      'retry',
      'fail',
      'postpone',
      'release',
      ...Array.from({ length: 65 }, (_, i) => `${i}`),
    ];
    await one.enqueueAll(ids.map((id) => ({ id, value: null })));
    const stop = new AbortController();
    const batches: string[][] = [];
    await other.workBatches(
      async (jobs) => {
        batches.push(jobs.map(({ id }) => id));
        stop.abort();
        await Promise.all([
          jobs[0]!.ack('result'),
          jobs[1]!.retry({ delayMs: 600_000 }),
          jobs[2]!.fail('invalid'),
          jobs[3]!.postpone({ delayMs: 600_000 }),
          jobs[4]!.release(),
        ]);
      },
      { maxBatchSize: ids.length, maxWaitMs: 30_000, signal: stop.signal, drainTimeoutMs: 60_000 },
    );
    expect(batches).toEqual([ids]);
    expect(await one.inspect()).toMatchObject({ ready: 1, delayed: 2, dead: 1, running: [] });
    expect(await one.waitFor('ack')).toEqual({ state: 'completed', result: 'result' });
    expect(await one.waitFor('64')).toMatchObject({ state: 'completed' });
  });

  it('runs up to `concurrency` jobs concurrently', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueueAll([1, 2, 3, 4].map((value) => ({ value })));
    const stop = new AbortController();
    const threeRunning = mark();
    let running = 0;
    let peak = 0;
    const working = other.work(
      async () => {
        peak = Math.max(peak, ++running);
        if (running === 3) threeRunning.reach();
        await threeRunning.reached;
        await harness.other.store.get('any');
        running--;
      },
      { concurrency: 3, signal: stop.signal },
    );
    await threeRunning.reached;
    await untilState(one, { ready: 0, running: [] });
    stop.abort();
    await working;
    expect(peak).toBe(3);
  });

  it('retries a job whose handler throws, reports each error and eventually dead-letters the job', async () => {
    const { one, other } = pairOn(harness, { attempts: 3, backoff: { minMs: 5, maxMs: 10 } });
    await one.enqueue('x', { id: 'job' });
    const stop = new AbortController();
    const errors: unknown[] = [];
    const working = other.work(
      ({ attempt }) => {
        throw new Error(`no ${attempt}`);
      },
      {
        signal: stop.signal,
        onError: (error, delivery) => errors.push([(error as Error).message, delivery?.id]),
      },
    );
    const end = await one.waitFor('job');
    await untilState(one, { workers: 1 });
    stop.abort();
    await working;
    expect(end).toEqual({ state: 'dead', reason: 'failed', error: 'Error: no 3' });
    expect(errors).toEqual([
      ['no 1', 'job'],
      ['no 2', 'job'],
      ['no 3', 'job'],
    ]);
    expect(await one.deadLetters.get('job')).toMatchObject({ attempts: 3 });
  });

  it('does not retry a job whose handler throws FailJob', async () => {
    const { one, other } = pairOn(harness, { attempts: 3, backoff: { minMs: 0 } });
    await one.enqueue('x', { id: 'job' });
    const stop = new AbortController();
    const attempts: number[] = [];
    const working = other.work(
      ({ attempt }) => {
        attempts.push(attempt);
        throw new FailJob(new Error('no such user'));
      },
      { signal: stop.signal },
    );
    expect(await one.waitFor('job')).toMatchObject({ state: 'dead', error: 'FailJob: Error: no such user' });
    stop.abort();
    await working;
    expect(attempts).toEqual([1]);
    await expectNothing(one);
  });

  it('waits for running jobs and claims no more after its signal aborts', async () => {
    const { one, other } = pairOn(harness);
    const [first] = await one.enqueueAll([{ value: 'a' }, { value: 'b' }]);
    const stop = new AbortController();
    let isHeld: boolean | undefined;
    const working = other.work(
      async (delivery) => {
        stop.abort();
        await untilAborted(delivery.signal);
        isHeld = (await harness.one.store.txn({ if: delivery.guard() })).succeeded;
        return 'done all the same';
      },
      { signal: stop.signal },
    );
    await working;
    expect(isHeld).toBe(true);
    expect(await one.waitFor(first!.id, { timeoutMs: 0 })).toMatchObject({ result: 'done all the same' });
    const next = await one.receive({ timeoutMs: 0 });
    expect(next).toMatchObject({ value: 'b', attempt: 1 });
    await next.ack();
    await other.work(() => {}, { signal: stop.signal });
  });

  it('returns a job whose handler throws during the stop, without counting the attempt or calling onError', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x');
    const stop = new AbortController();
    const errors: unknown[] = [];
    const working = other.work(
      async ({ signal }) => {
        stop.abort('deploy');
        await untilAborted(signal);
        throw signal.reason;
      },
      { signal: stop.signal, onError: (error) => errors.push(error) },
    );
    await working;
    const again = await one.receive({ timeoutMs: 0 });
    expect(again.attempt).toBe(1);
    expect(errors).toEqual([]);
    await again.ack();
  });

  it('waits at most drainTimeoutMs for a handler, which still settles its job when it returns', async () => {
    const { one, other } = pairOn(harness);
    const { id } = await one.enqueue('x');
    const stop = new AbortController();
    const mayFinish = mark();
    await other.work(
      async () => {
        stop.abort();
        await mayFinish.reached;
        return 'late';
      },
      { signal: stop.signal, drainTimeoutMs: 10 },
    );
    expect(await one.inspect()).toMatchObject({ running: [{ id, isOrphan: false }] });
    mayFinish.reach();
    expect(await one.waitFor(id)).toEqual({ state: 'completed', result: 'late' });
  });

  it('stops when the client closes, aborts running handlers and returns their jobs without counting the attempt', async () => {
    const { name, one } = pairOn(harness);
    const closing = harness.another();
    await one.enqueue('x');
    const started = mark<AbortSignal>();
    const working = outcome(
      closing.queue(name).work(async ({ signal }) => {
        started.reach(signal);
        await untilAborted(signal);
        throw signal.reason;
      }),
    );
    const signal = await started.reached;

    await closing.close();

    expect(signal.reason).toMatchObject({ code: 'CLOSED' });
    expect(await working).toMatchObject({ code: 'CLOSED' });
    const again = await one.receive({ timeoutMs: 0 });
    expect(again.attempt).toBe(1);
    await again.ack();
  });

  it('runs every job once across two processes', async () => {
    const { one, other } = pairOn(harness);
    const stop = new AbortController();
    const done: unknown[] = [];
    const working = [one, other].map((queue) =>
      queue.work(({ value }) => void done.push(value), { concurrency: 4, signal: stop.signal }),
    );
    const values = Array.from({ length: 60 }, (_, i) => i);
    await Promise.all(values.map((value) => (value % 2 ? one : other).enqueue(value)));
    await untilState(one, { ready: 0, running: [] });
    stop.abort();
    await Promise.all(working);
    expect(done.sort((a, b) => Number(a) - Number(b))).toEqual(values);
  });
}
