import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { inspect } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Delivery, FailJob, isConclaveError, WaitTimeoutError } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { deleteClaim } from '../stored.js';

/** Records the events of both channels, as in `a failed 1` and `a dead crashed`. */
function recordEvents(): string[] {
  const events: string[] = [];
  for (const kind of ['failed', 'dead']) {
    const record = (event: unknown): void => {
      const { id, attempt, reason } = event as { id: string; attempt?: number; reason?: string };
      events.push(`${id} ${kind} ${attempt ?? reason}`);
    };
    subscribe(`conclave:job-${kind}`, record);
    onTestFinished(() => void unsubscribe(`conclave:job-${kind}`, record));
  }
  return events;
}

async function openQueue(world: World, options: { maxCrashes?: number; timeoutMs?: number } = {}) {
  const client = await world.client({ sessionTtlMs: 3_000 });
  return { client, queue: client.queue('q', { attempts: 2, ...options }) };
}

const error = new Error('no');
const retried = ['a failed 1', 'a failed 2', 'a dead failed'];
const failed = ['a failed 1', 'a dead failed'];
const handlers: [string, (job: Delivery) => unknown, readonly string[]][] = [
  ['throws', () => Promise.reject(error), retried],
  ['throws FailJob', () => Promise.reject(new FailJob(error)), failed],
  ['calls retry', (job) => job.retry({ error }), retried],
  ['calls retry without an error or a delay', (job) => job.retry({ delayMs: 0 }), retried],
  ['calls retry and throws', (job) => job.retry().then(() => Promise.reject(error)), retried],
  ['calls fail', (job) => job.fail(error), failed],
  ['times out', ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)), retried],
  ['acknowledges and throws', (job) => job.ack().then(() => Promise.reject(error)), []],
  ['postpones', (job) => job.postpone({ delayMs: 60_000 }), []],
];

describe('each failed attempt and dead letter is published once', () => {
  it.each(handlers)('if the handler %s', async (_, handler, expected) => {
    for (const method of ['work', 'workBatches']) {
      const events = recordEvents();
      await using world = await World.open();
      const { queue } = await openQueue(world, { timeoutMs: 500 });
      await queue.enqueue(1, { id: 'a' });
      if (method === 'work') void queue.work(handler);
      else void queue.workBatches((jobs) => Promise.all(jobs.map(handler)), { maxBatchSize: 1 });
      await world.advance(5_000);

      expect(events, method).toEqual(expected);
    }
  });

  it('without calling onError for an explicit retry', async () => {
    await using world = await World.open();
    const { queue } = await openQueue(world);
    const onError = vi.fn();
    await queue.enqueue(1);
    void queue.work((job) => job.retry({ error }), { onError });
    await world.advance(5_000);

    expect(onError).not.toHaveBeenCalled();
  });

  it('for receive, even if the response to the settlement is lost', async () => {
    const events = recordEvents();
    await using world = await World.open();
    const { client, queue } = await openQueue(world);
    await queue.enqueue(1, { id: 'a' });
    const job = await queue.receive();
    await world.advance(100);
    world.dropReply(client, { method: 'txn' });
    await world.run(Promise.all([job.fail(error), job.fail(error)]));

    expect(events).toEqual(failed);
  });

  it('for a lost worker, which fails to store its own failure', async () => {
    const events = recordEvents();
    await using world = await World.open();
    const { queue } = await openQueue(world, { maxCrashes: 2 });
    await queue.enqueue(1, { id: 'a' });
    for (const attempt of [1, 2]) {
      const job = await world.run(queue.receive());
      await deleteClaim(world, job);
      await job.retry({ error }).catch(String);
      await world.advance(1_000);
      expect(events.slice(0, attempt).at(-1)).toBe(`a failed ${attempt}`);
    }

    expect(events).toEqual(['a failed 1', 'a failed 2', 'a dead crashed']);
  });

  it('for an expired job and its dependent, which had no attempt', async () => {
    const events = recordEvents();
    await using world = await World.open();
    const { queue } = await openQueue(world);
    await queue.enqueueFlow([
      { id: 'a', value: 1, expiresAt: 0, dependentsIfFailed: 'fail' },
      { id: 'b', value: 1, after: ['a'] },
    ]);
    void queue.work(() => {});
    await world.advance(5_000);

    expect(events).toEqual(['a dead expired', 'b dead failed']);
  });
});

it('a retry without an error is published with one, because subscribers read its message', async () => {
  const record = vi.fn();
  subscribe('conclave:job-failed', record);
  onTestFinished(() => void unsubscribe('conclave:job-failed', record));
  await using world = await World.open();
  const { queue } = await openQueue(world);
  await queue.enqueue(1);
  await (await queue.receive()).retry();

  expect(record.mock.calls[0]?.[0]).toHaveProperty('error.message', 'no reason was given');
});

it.each([
  ['rejects a value', () => ({ issues: [{ message: 'no' }] })],
  ['times out', () => new Promise<never>(() => {})],
])('a worker whose schema %s calls onError, but is not listed as retrying', async (_, validate) => {
  await using world = await World.open();
  const { client, queue } = await openQueue(world);
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const onError = vi.fn();
  await queue.enqueue(1, { attempts: 1 });
  void client.queue('q', { schema, timeoutMs: 500 }).work(() => {}, { onError });
  await world.advance(1_000);

  expect(onError).toHaveBeenCalledOnce();
  expect(await world.run(client.health())).not.toHaveProperty('failures');
});

it('only the timeout of an attempt has a jobId', async () => {
  await using world = await World.open();
  const { queue } = await openQueue(world, { timeoutMs: 500 });
  await queue.enqueue(1, { id: 'a' });
  const { signal } = await queue.receive();
  const waitError = await world.run(queue.waitFor('a', { timeoutMs: 600 }).catch((each: unknown) => each));

  expect(signal.reason).toBeInstanceOf(WaitTimeoutError);
  expect(signal.reason).toMatchObject({ name: 'WaitTimeoutError', code: 'WAIT_TIMEOUT', jobId: 'a' });
  expect(waitError).toBeInstanceOf(WaitTimeoutError);
  expect(waitError).not.toHaveProperty('jobId');
});

it('a logged delivery has its id and attempt, but not its value', async () => {
  await using world = await World.open();
  const { queue } = await openQueue(world);
  await queue.enqueue('hunter2', { id: 'a' });
  const job = await queue.receive();

  const summary = { id: 'a', attempt: 1, key: job.key, fencingToken: String(job.fencingToken) };
  expect(JSON.parse(JSON.stringify(job))).toEqual(summary);
  expect(inspect(job, { depth: null })).toBe(inspect(summary));
});

it('a logged error has its message, and a replacer still recognizes it', () => {
  const timeout = new WaitTimeoutError('too late', 5, { cause: { password: 'hunter2' } });

  expect(JSON.parse(JSON.stringify([timeout, new FailJob('no')]))).toEqual([
    { name: 'WaitTimeoutError', code: 'WAIT_TIMEOUT', waitedMs: 5, message: 'too late' },
    { name: 'FailJob', message: 'no' },
  ]);
  expect(JSON.stringify(timeout, (_, part) => isConclaveError(part, 'WAIT_TIMEOUT'))).toBe('true');
});
