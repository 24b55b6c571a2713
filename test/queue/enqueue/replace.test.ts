import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Conclave, prefix, type Queue, UnavailableError } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { isClaim, isRelease } from '../requests.js';

const id = 'doc';
const latest = { id, replace: true };

/** Starts a worker whose handler takes `ms`, and returns the values that it has started. */
function recordRuns(world: World, worker: Conclave, ms = 0): unknown[] {
  const started: unknown[] = [];
  void worker.queue('q').work(async ({ value }) => {
    started.push(value);
    await world.sleep(worker, ms);
  });
  return started;
}

/** Leaves `doc` finished, with `v2` as a pending next run that maintenance does not get to start for 3 s. */
async function leaveNextRunPending(world: World, queue: Queue): Promise<void> {
  const worker = await world.client();
  await queue.enqueue('v1', latest);
  const delivery = await worker.queue('q').receive();
  await world.settle();
  await queue.enqueue('v2', latest);
  world.dropRequest(worker, { method: 'txn', where: isRelease, isSilent: true });
  await delivery.ack();
  await world.advance(100);
  expect(await queue.inspect()).toMatchObject({ held: 1, ready: 0, running: [] });
}

// guarantees.md: latest-replace-wins
describe('the latest replace wins', () => {
  it('over a next run that has not been started yet', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await leaveNextRunPending(world, queue);

    expect(await queue.enqueue('v3', latest)).toEqual({ id, created: false, reason: 'waiting' });

    const started = recordRuns(world, await world.client());
    await world.advance(120_000);
    expect(started).toEqual(['v3']);
  });

  it('among 200 concurrent calls, which are coalesced', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue(-1, latest);
    world.latency(client, { requestMs: 5, replyMs: 5 });
    const before = world.calls(client).length;

    const calls = [];
    for (let value = 0; value < 200; value++) {
      calls.push(client.queue('q').enqueue(value, latest));
      if (value % 20 === 0) await world.advance(3);
    }
    const results = await world.run(Promise.all(calls));

    expect(world.calls(client).length - before).toBeLessThan(15);
    expect(new Set(results.map(({ reason }) => reason))).toEqual(new Set(['waiting']));
    expect(await world.run(queue.get(id))).toMatchObject({ value: 199 });
  });

  it('and only the first of the coalesced calls reports that it created the job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    const results = await Promise.all([
      queue.enqueue(1, { ...latest, delayMs: 5_000 }),
      queue.enqueue(2, latest),
    ]);

    expect(results.map(({ created }) => created)).toEqual([true, false]);
    expect(await queue.get(id)).toMatchObject({ value: 2, state: 'delayed' });
  });

  it('even if the schema validates an earlier call more slowly', async () => {
    await using world = await World.open();
    const client = await world.client();
    const schema = z.number().refine((ms) => world.sleep(client, ms).then(() => true));
    const queue = client.queue('q', { schema });

    await world.run(Promise.all([queue.enqueueAll([{ ...latest, value: 8_000 }]), queue.enqueue(1, latest)]));

    expect(await queue.get(id)).toMatchObject({ value: 1 });
  });

  it('among Queue objects with different size limits', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [limited, unlimited] = [client.queue('q', { maxSize: 10 }), client.queue('q')];
    await unlimited.enqueue(0, latest);
    world.latency(client, { requestMs: 5, replyMs: 5 });

    await world.run(Promise.all([limited.enqueue(1, latest), unlimited.enqueue(2, latest)]));

    expect(await world.run(unlimited.get(id))).toMatchObject({ value: 2 });
  });

  it('without letting a later enqueue overtake a new job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    await Promise.all([queue.enqueue('first', latest), queue.enqueue('second')]);

    expect((await queue.receive()).value).toBe('first');
  });

  it('without delaying the enqueues of other jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id });
    await world.store.put(`conclave/queue/q/job/${id}`, 'not a job');
    const stuck = queue.enqueue('y', latest).catch((error: unknown) => error);
    await world.settle();
    const startedAt = world.now();

    await world.run(queue.enqueue('other'));

    expect(world.now()).toBe(startedAt);
    expect(await world.run(stuck)).toMatchObject({ code: 'UNAVAILABLE' });
  });
});

describe('a pending next run', () => {
  it('takes its id, so that an older value cannot run after a newer one', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await leaveNextRunPending(world, queue);

    expect(await queue.enqueue('v3', { id, reuseId: true })).toEqual({
      id,
      created: false,
      reason: 'waiting',
    });
  });

  it.each([
    ['cancel', (queue: Queue) => queue.cancel(id), 'waiting'],
    ['clear', (queue: Queue) => queue.clear(), 1],
  ])('is removed by %s', async (_name, remove, result) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await leaveNextRunPending(world, queue);

    expect(await remove(queue)).toBe(result);

    const started = recordRuns(world, await world.client());
    await world.advance(120_000);
    expect(started).toEqual([]);
  });
});

describe('a replaced job', () => {
  async function failAfterStep(queue: Queue): Promise<void> {
    await queue.enqueue('v1', { id, backoff: { minMs: 60_000 } });
    const delivery = await queue.receive();
    await delivery.step('render', () => 'pdf of v1');
    await delivery.retry({ error: 'the upload failed' });
  }

  it('starts without steps, failures or backoff', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await failAfterStep(queue);

    await queue.enqueue('v2', latest);

    expect(await queue.get(id)).toMatchObject({ state: 'ready', failures: 0, error: undefined, errors: [] });
    expect(await (await queue.receive()).step('render', () => 'pdf of v2')).toBe('pdf of v2');
  });

  it.each([
    [{ value: 'v2' }, 'new pdf'],
    [{ priority: 3 }, 'pdf of v1'],
  ])(
    'differs from change(%j), which keeps failures and drops steps only with the value',
    async (change, pdf) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q');
      await failAfterStep(queue);

      await queue.change(id, change);

      expect(await queue.get(id)).toMatchObject({ state: 'delayed', failures: 1 });
      expect(await (await world.run(queue.receive())).step('render', () => 'new pdf')).toBe(pdf);
    },
  );

  it('has every option of the latest call', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('other');
    await queue.enqueue('old', { id, expiresAt: 0, attempts: 1 });
    const old = await queue.get(id);
    await world.advance(1_000);

    await queue.enqueue('new', { ...latest, priority: 9, attempts: 5, timeoutMs: 50 });

    const job = await queue.get(id);
    expect(job).toMatchObject({ priority: 9, attempts: 5 });
    expect(job).not.toMatchObject({ enqueuedAt: old && 'enqueuedAt' in old && old.enqueuedAt });
    const delivery = await queue.receive();
    expect(delivery.value).toBe('new');
    await world.advance(50);
    expect(delivery.signal.reason).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });

  it('frees the slot of its old group, and waits for a slot of its new one', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll([
      { id, value: 0, group: 'old' },
      { id: 'behind', value: 0, group: 'old' },
      { id: 'ahead', value: 0, group: 'new' },
    ]);

    await queue.enqueue(1, { ...latest, group: 'new' });
    await world.settle();

    expect(await queue.get(id)).toMatchObject({ state: 'grouped', group: 'new' });
    const started = await world.run(Promise.all([queue.receive(), queue.receive()]));
    expect(started.map((job) => job.id).sort()).toEqual(['ahead', 'behind']);
    await expect(world.run(queue.receive({ timeoutMs: 1_000 }))).rejects.toMatchObject({
      code: 'WAIT_TIMEOUT',
    });
  });

  it('keeps its dependencies, including the record of those that have finished', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepMs: 1_000 });
    await queue.enqueueFlow([
      { id: 'a', value: 0 },
      { id: 'b', value: 0 },
      { id, value: 0, after: ['a', 'b'] },
    ]);
    await (await queue.receive()).ack();
    await world.advance(5_000);

    await queue.enqueue(1, { ...latest, priority: 4, group: 'g' });

    expect(await queue.get(id)).toMatchObject({ state: 'held', after: ['a', 'b'], value: 1 });
    await (await queue.receive()).ack();
    expect(await world.run(queue.receive())).toMatchObject({ id, value: 1 });
  });

  it('keeps its position, and does not fail a claim that is in flight', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    const queue = producer.queue('q');
    await queue.enqueueAll([{ id, value: 0 }, { value: 'behind' }]);
    world.latency(worker, { requestMs: 50 });
    const received = worker.queue('q').receive();

    for (let value = 1; value <= 100; value++) {
      await queue.enqueue(value, latest);
      await world.advance(10);
    }

    expect((await world.run(received)).id).toBe(id);
    const claims = world.calls(worker).filter((call) => call.method === 'txn' && isClaim(call.request));
    expect(claims).toHaveLength(1);
  });

  it('gets its whole delay after the call has lost to another', async () => {
    await using world = await World.open();
    const [slow, fast] = [await world.client(), await world.client()];
    const options = { ...latest, delayMs: 500 };
    await slow.queue('q').enqueue(0, options);
    world.latency(slow, { requestMs: 100 });
    const replacing = slow.queue('q').enqueue('slow', options);
    await world.advance(350);
    await fast.queue('q').change(id, { value: 'fast' });

    await world.run(replacing);

    expect(await fast.queue('q').get(id)).toMatchObject({ value: 'slow', state: 'delayed' });
  });

  it('starts once it is due, even if maintenance is slower than the replacements', async () => {
    await using world = await World.open({ trace: false });
    const [producer, worker] = [await world.client(), await world.client()];
    const queue = producer.queue('q');
    await queue.enqueue(0, { id, delayMs: 1_000 });
    world.latency(worker, { requestMs: 50 });
    const started = recordRuns(world, worker);

    for (let value = 1; value <= 150; value++) {
      await queue.enqueue(value, latest);
      await world.advance(20);
    }

    expect(started).not.toEqual([]);
  });
});

describe('maxWaitMs', () => {
  it.each([
    [undefined, 0, 0],
    [5_000, 0, 5],
    [5_000, 3_000, 5],
  ])(
    'of %s, with a handler of %i ms, runs a constantly replaced job %i times in 28 s',
    async (maxWaitMs, ms, runs) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q');
      const started = recordRuns(world, await world.client(), ms);

      for (let value = 0; value < 70; value++) {
        await queue.enqueue(value, { ...latest, delayMs: 1_000, ...(maxWaitMs && { maxWaitMs }) });
        await world.advance(400);
      }

      expect(started).toHaveLength(runs);
      await world.advance(10_000);
      expect(started.at(-1)).toBe(69);
    },
  );

  it('holds even if the job is replaced faster than maintenance can start its next run', async () => {
    await using world = await World.open({ trace: false });
    const [producer, worker] = [await world.client(), await world.client()];
    const started = recordRuns(world, worker, 100);
    world.latency(worker, { requestMs: 30 });

    for (let value = 0; value < 125; value++) {
      await producer.queue('q').enqueue(value, { ...latest, delayMs: 500, maxWaitMs: 1_000 });
      await world.advance(40);
    }

    expect(started).toHaveLength(4);
  });

  it.each([
    [{ id, maxWaitMs: 5, delayMs: 1 }, TypeError],
    [{ ...latest, maxWaitMs: 5 }, TypeError],
    [{ ...latest, maxWaitMs: 5, delayMs: 6 }, RangeError],
    [{ ...latest, maxWaitMs: NaN, delayMs: 6 }, RangeError],
  ])('rejects %j before any I/O', async (options, kind) => {
    await using world = await World.open();
    const client = await world.client();
    const before = world.calls(client).length;

    const enqueueing = client.queue('q').enqueue(1, options);

    await expect(enqueueing).rejects.toThrow(kind);
    await expect(enqueueing).rejects.toThrow(/maxWaitMs/);
    expect(world.calls(client)).toHaveLength(before);
  });
});

it('replacing a job whose body another application overwrote fails after a bounded number of requests', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('x', { id: 'a' });
  await world.store.put('conclave/queue/q/job/a', 'not a job');
  const before = world.calls(client).length;

  await expect(world.run(queue.enqueue('y', { id: 'a', replace: true }))).rejects.toThrow(
    errorMatching(UnavailableError, /overwrote/),
  );
  expect(world.calls(client).length - before).toBeLessThan(200);
});

it('replacing a job whose ready key was deleted puts it back in the queue', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('x', { id: 'a' });
  await world.store.remove(prefix('conclave/queue/q/ready/'));

  await queue.enqueue('y', { id: 'a', replace: true });

  expect(await queue.receive()).toMatchObject({ id: 'a', value: 'y' });
});
