import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { type Delivery, prefix, type Queue, type RecentJob, type RecentOptions } from '../../../src/index.js';
import { positionOf } from '../../../src/queue/model/recent-list.js';
import { TransportError } from '../../../src/store/transport.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { fullAfter } from '../../lock/wait-queues.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';
import { completeNext, mark } from '../pair.js';
import { isSettlement } from '../requests.js';

const recentPrefix = 'conclave/queue/q/recent/';
const numbers = (count: number, first = 0) => Array.from({ length: count }, (_, i) => first + i);
const valuesOf = async (queue: Queue, options?: RecentOptions) =>
  (await queue.recent({ limit: 100, ...options })).jobs.map(({ value }) => value);
const isTrim = ({ then }: RequestTo<'txn'>) =>
  then.some((op) => op.kind === 'put' && toText(op.key).startsWith(`${recentPrefix}floor/`));

function namesRecent(request: unknown): boolean {
  if (request instanceof Uint8Array) return toText(request).startsWith(recentPrefix);
  return typeof request === 'object' && request !== null && Object.values(request).some(namesRecent);
}

async function storedRecords(world: World): Promise<number> {
  const { kvs } = await world.store.get(prefix(recentPrefix), { keysOnly: true });
  return kvs.filter(({ key }) => !toText(key).includes('/floor/')).length;
}

/** Enqueues these values and completes their jobs. */
async function complete(world: World, queue: Queue, values: readonly unknown[], concurrency = 1) {
  await world.run(queue.enqueueAll(values.map((value) => ({ value }))));
  await world.run(queue.work(() => {}, { untilEmpty: true, concurrency }));
}

describe('a record', () => {
  // guarantees.md: recent-records
  it('describes each way in which a worker or a caller finishes a job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10, keepMs: 0, backoff: { minMs: 0 } });
    const start = world.wallNow();
    const at = (seconds: number) => new Date(start + 1_000 * seconds);
    const afterSecond = <T>(step: () => Promise<T>) => world.advance(1_000).then(step);
    await queue.enqueue({ n: 1 }, { id: 'a/b', group: 'g' });
    await queue.enqueue(2, { id: 'dead' });
    await queue.enqueue(3, { id: 'stopped' });
    await queue.enqueue(4, { id: 'waiting', delayMs: 60_000 });
    await queue.enqueue(5, { id: 'expired', expiresAt: start + 1, priority: 9 });
    const [first, dead, stopped] = [
      await afterSecond(() => queue.receive()),
      await queue.receive(),
      await queue.receive(),
    ];
    await first.retry({ error: new Error('once') });
    const second = await afterSecond(() => world.run(queue.receive()));
    (second.value as { n: number }).n = 0;
    await afterSecond(() => second.ack('done'));
    await afterSecond(() => dead.fail(new Error('broken')));
    await queue.cancel('stopped');
    await afterSecond(() => queue.cancel('waiting'));
    await world.run(stopped.release());
    const end = new Date(world.wallNow());

    const enqueuedAt = at(0);
    const once = { attempts: 1, enqueuedAt, startedAt: at(1) };
    expect(await queue.recent()).toStrictEqual({
      total: 5,
      next: undefined,
      jobs: [
        { id: 'stopped', state: 'cancelled', value: 3, ...once, finishedAt: end },
        { id: 'waiting', state: 'cancelled', value: 4, attempts: 0, enqueuedAt, finishedAt: at(5) },
        {
          id: 'dead',
          state: 'dead',
          value: 2,
          reason: 'failed',
          error: 'Error: broken',
          ...once,
          finishedAt: at(4),
        },
        {
          id: 'a/b',
          state: 'completed',
          value: { n: 1 },
          result: 'done',
          group: 'g',
          attempts: 2,
          enqueuedAt,
          startedAt: at(2),
          finishedAt: at(3),
        },
        {
          id: 'expired',
          state: 'dead',
          value: 5,
          reason: 'expired',
          attempts: 0,
          enqueuedAt,
          finishedAt: at(1),
        },
      ],
    });
  });

  it('is written by maintenance, for a crashed job, its dependent and a canceled orphan', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q').schedule('starts maintenance without the option', { everyMs: 86_400_000 }, 0);
    const queue = client.queue('q', { keepRecent: 10 });
    await queue.enqueueFlow([
      { id: 'crashes', value: 1, dependentsIfFailed: 'fail' },
      { id: 'canceled', value: 2 },
      { id: 'dependent', value: 3, after: ['crashes'] },
    ]);
    await world.advance(10_000);
    const startedAt = new Date(world.wallNow());
    const lost = await world.client();
    await Promise.all([1, 2].map(() => lost.queue('q', { maxCrashes: 1 }).receive()));
    world.crash(lost);
    await queue.cancel('canceled');
    queue.receive().catch(() => {});
    await world.advance(60_000);

    const { jobs } = await queue.recent();

    expect(jobs.toSorted((a, b) => Number(a.value) - Number(b.value))).toMatchObject([
      { id: 'crashes', state: 'dead', reason: 'crashed', attempts: 1, startedAt },
      { id: 'canceled', state: 'cancelled', attempts: 1, startedAt },
      { id: 'dependent', state: 'dead', attempts: 0 },
    ]);
    expect(jobs[0]?.error).toContain('"crashes"');
    expect(jobs[0]).not.toHaveProperty('startedAt');
  });

  it('is not written for a retry, by clear, or by a process without the option', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10 });
    const plain = await world.client();
    await queue.enqueueAll(numbers(3).map((value) => ({ value, id: value })));
    await (await queue.receive()).retry();
    await completeNext(plain.queue('q'));
    await plain.queue('q').cancel(2);
    expect(await queue.clear()).toBe(1);
    await world.advance(660_000);

    expect(world.calls(plain).filter(({ request }) => namesRecent(request))).toEqual([]);
    expect(await plain.queue('q').recent()).toEqual({ jobs: [], total: 0, next: undefined });
    expect((await world.store.get(prefix(recentPrefix))).count).toBe(0);
  });

  it('omits a value or result of more than 32,768 bytes', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10 });
    const [fits, tooLarge] = ['é'.repeat(16_383), `${'é'.repeat(16_383)}x`];
    for (const [value, result] of [
      [fits, tooLarge],
      [tooLarge, fits],
    ]) {
      await queue.enqueue(value);
      await (await queue.receive()).ack(result);
    }

    const contents = (await queue.recent()).jobs.map((job) => [
      job.value,
      job.isValueOmitted,
      job.result,
      job.isResultOmitted,
    ]);

    expect(contents).toEqual([
      [undefined, true, fits, undefined],
      [fits, undefined, undefined, true],
    ]);
  });

  it('exists once for each finish of an id, even if responses are lost and requests repeated', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { keepRecent: 10, reuseId: true });
    const filter = { method: 'txn', where: isSettlement } as const;
    const faults = [
      () => world.dropReply(client, filter),
      () => world.repeatRequest(client, { ...filter, ms: 500 }),
    ];
    for (const [value, inject] of faults.entries()) {
      await queue.enqueue(value, { id: 'same' });
      const fault = inject();
      await world.run(completeNext(queue));
      expect(fault.hasFired).toBe(true);
    }
    await world.advance(1_000);

    expect(await valuesOf(queue)).toEqual([1, 0]);
  });

  it.each([
    ['a shared transaction', { concurrency: 120 }, 128],
    ['a low --max-txn-ops', { concurrency: 120 }, 16],
    ['prefetching', { prefetch: 20 }, 128],
  ])('is written for every job with %s', async (_, options, maxTxnOps) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q', { keepRecent: 1_000 });
    await world.run(queue.enqueueAll(numbers(240).map((value) => ({ value, id: value }))));
    world.engine.maxTxnOps = maxTxnOps;

    await world.run(queue.work(() => 'result', { ...options, untilEmpty: true }));

    expect((await queue.recent()).total).toBe(240);
  });

  it('is written for the jobs of a batch, and beside follow-up jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 100 });
    await queue.enqueue('first');
    await (
      await queue.receive()
    ).ack(undefined, { next: numbers(40).map((n) => queue.nextJob(n, { group: `${n}` })) });

    await world.run(queue.workBatches(() => {}, { untilEmpty: true }));

    const { jobs } = await queue.recent({ limit: 100 });
    expect(jobs.filter(({ startedAt }) => startedAt)).toHaveLength(41);
    expect(jobs.at(-1)?.value).toBe('first');
  });
});

// guarantees.md: recent-records
describe('a record never fails a settlement', () => {
  it.each([
    ['an ack', 'completed', undefined],
    ['the end of a canceled handler', 'cancelled', 0],
  ])('%s over quota drops it', async (_, state, keepMs) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10, keepMs });
    const { id } = await queue.enqueue('x');
    const ending = mark();
    const handler = ({ signal }: Delivery) => ending.reached.then(() => signal.throwIfAborted());
    const working = queue.work(handler, { untilEmpty: true });
    await world.settle();
    if (state === 'cancelled') await queue.cancel(id);
    const end = queue.waitFor(id);
    await world.settle();
    world.engine.noSpace = true;

    ending.reach();
    await world.run(working);

    expect(await end).toMatchObject({ state });
    expect((await queue.recent()).total).toBe(0);
  });

  it('a cancel over quota drops it', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10, keepMs: 0 });
    const { id } = await queue.enqueue('x');
    world.engine.noSpace = true;

    expect(await world.run(queue.cancel(id))).toBe('waiting');
    expect((await queue.recent()).total).toBe(0);
  });

  it('the end of a canceled orphan over quota drops it', async () => {
    assertsFormat1('recovery that only deletes');
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10, keepMs: 0 });
    await queue.schedule('runs maintenance', { everyMs: 86_400_000 }, 0);
    await queue.enqueue('x', { id: 'a' });
    await world.advance(100);
    const lost = await world.client();
    await lost.queue('q').receive();
    await queue.cancel('a');
    world.crash(lost);
    world.engine.noSpace = true;

    await world.advance(60_000);

    expect(await queue.get('a')).toBeUndefined();
  });

  it('a dead letter that waits for space has one afterward', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10 });
    await queue.enqueue('x');
    const job = await queue.receive();
    world.engine.noSpace = true;
    await expect(world.run(job.fail('failed'))).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });

    world.engine.noSpace = false;
    await world.advance(5_000);

    expect((await queue.recent()).jobs).toMatchObject([{ state: 'dead' }]);
  });

  it('the ack whose record takes etcd over quota succeeds', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10 });
    await queue.enqueue('x');
    fullAfter(world, isSettlement);

    await world.run(completeNext(queue));

    expect(await valuesOf(queue)).toEqual(['x']);
  });

  it('an ack that it would make too large drops it', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10 });
    await queue.enqueue('x', { id: 'a' });
    const job = await queue.receive();
    const execute = world.engine.execute.bind(world.engine);
    world.engine.execute = (method, request) => {
      if (namesRecent(request))
        throw new TransportError('invalid-argument', 'etcdserver: request is too large');
      return execute(method, request);
    };

    await world.run(job.ack('result'));

    world.engine.execute = execute;
    expect(await queue.get('a')).toEqual({ state: 'completed', result: 'result' });
    expect((await queue.recent()).total).toBe(0);
  });
});

describe('recent', () => {
  it('pages through one outcome or all, in two requests per page', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 100 });
    for (const value of numbers(12)) {
      const { id } = await queue.enqueue(value);
      if (value % 3 === 0) await completeNext(queue);
      else if (value % 3 === 1) await (await queue.receive()).fail('failed');
      else await queue.cancel(id);
    }
    const reader = await world.client();
    const pages = async (options: RecentOptions) => {
      const all: [number, unknown[]][] = [];
      let after: string | undefined;
      do {
        const before = world.calls(reader).length;
        const page = await reader.queue('q').recent({ ...options, after });
        if (after) expect(world.calls(reader).length - before).toBe(2);
        all.push([page.total, page.jobs.map(({ value }: RecentJob) => value)]);
        after = page.next;
      } while (after);
      return all;
    };

    expect(await pages({ limit: 5 })).toEqual([
      [12, [11, 10, 9, 8, 7]],
      [12, [6, 5, 4, 3, 2]],
      [12, [1, 0]],
    ]);
    expect(await pages({ state: 'dead', limit: 2 })).toEqual([
      [4, [10, 7]],
      [4, [4, 1]],
    ]);
  });

  it('ends at a cursor that has been trimmed since', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 2 });
    await complete(world, queue, [0, 1]);
    const { next } = await queue.recent({ limit: 1 });
    await complete(world, queue, [2, 3, 4, 5]);
    await world.advance(2_000);

    expect(await queue.recent({ after: next })).toEqual({ jobs: [], total: 2, next: undefined });
  });

  // guarantees.md: recent-order
  it('orders finishes that are a session TTL apart, whatever the wall clocks', async () => {
    await using world = await World.open();
    const clients = [await world.client(), await world.client(), await world.client()];
    const jobs = [];
    for (const [value, client] of clients.entries()) {
      world.jumpWall(client, value * 3_600_000);
      await client.queue('q').enqueue(value);
      jobs.push(await client.queue('q', { keepRecent: 10 }).receive());
    }

    for (const job of jobs.toReversed()) {
      await job.ack();
      await world.advance(10_000);
    }

    expect(await valuesOf(clients[0]!.queue('q'))).toEqual([0, 1, 2]);
  });

  // guarantees.md: recent-order
  it('orders the finishes of one client that share a request, even from different objects', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q').enqueueAll(numbers(30).map((value) => ({ value })));
    const jobs = [];
    for (const n of numbers(30)) jobs.push(await client.queue('q', { keepRecent: 100 + n }).receive());

    await Promise.all(jobs.toReversed().map((job) => job.ack()));

    expect(await valuesOf(client.queue('q'))).toEqual(numbers(30));
  });

  it('omits a key that another application wrote', async () => {
    await using world = await World.open();
    await world.store.put(`${recentPrefix}completed/${positionOf(1n, 0)}/x`, 'not JSON');

    expect((await (await world.client()).queue('q').recent()).jobs).toEqual([]);
  });

  it('rejects bad options before any I/O', async () => {
    await using world = await World.open();
    const client = await world.client();
    const before = world.calls(client).length;

    for (const keepRecent of [-1, 10_001, 1.5, Infinity, NaN, '5', true])
      expect(() => client.queue('q', { keepRecent } as never)).toThrow(/keepRecent/);
    const bad = [
      { state: 'ready' },
      { limit: 0 },
      { limit: 101 },
      { after: '' },
      { after: 'conclave/queue/q/ready/0' },
      { after: 5 },
      { signal: 1 },
      { group: 'g' },
    ];
    for (const options of bad)
      await expect(client.queue('q').recent(options as never)).rejects.toThrow(Object.keys(options)[0]);

    expect(world.calls(client)).toHaveLength(before);
  });
});

// guarantees.md: recent-bounds
describe('trimming', () => {
  it.each([1, 7, 100])(
    'keeps the newest %i of each outcome, and at most twice as many',
    async (keepRecent) => {
      await using world = await World.open({ trace: false });
      // The process that runs maintenance does not have the option.
      await (await world.client()).queue('q').schedule('s', { everyMs: 86_400_000 }, 0);
      await world.advance(100);
      const queue = (await world.client()).queue('q', { keepRecent });
      await queue.enqueue('failure');
      await (await queue.receive()).fail('failed');

      await complete(world, queue, numbers(450), 20);
      await world.advance(1_000);

      expect(await valuesOf(queue, { state: 'completed', limit: keepRecent })).toEqual(
        numbers(keepRecent, 450 - keepRecent).toReversed(),
      );
      expect(await valuesOf(queue, { state: 'dead' })).toEqual(['failure']);
      expect(await storedRecords(world)).toBeLessThanOrEqual(2 * keepRecent + 1);
      expect(await storedRecords(world)).toBe((await queue.recent()).total);
    },
  );

  it('is done by clients that each finish a few jobs and close', async () => {
    await using world = await World.open({ trace: false });
    for (const n of numbers(15)) {
      const client = await world.client();
      const queue = client.queue('q', { keepRecent: 10 });
      for (const value of numbers(4, 4 * n)) await queue.cancel((await queue.enqueue(value)).id);
      await client.close();
      expect(await storedRecords(world)).toBeLessThanOrEqual(15);
    }
  });

  it('is finished by a distant client that closes, although that takes seconds', async () => {
    await using world = await World.open({ trace: false });
    for (const n of numbers(3_000))
      await world.store.put(`${recentPrefix}cancelled/${positionOf(1n, n)}/x`, '');
    const client = await world.client();
    const queue = client.queue('q', { keepRecent: 10 });
    const { id } = await queue.enqueue(0);
    world.latency(client, { requestMs: 150, replyMs: 150 });
    await world.run(queue.cancel(id));

    await world.run(client.close());

    expect(await storedRecords(world)).toBe(10);
  });

  it('is not repeated by a closing client that has lost to another writer', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { keepRecent: 1 });
    for (const value of numbers(3)) await queue.cancel((await queue.enqueue(value)).id);
    const before = world.calls(client).length;
    world.delayRequest(client, { method: 'txn', where: isTrim, ms: 100, isSilent: true });
    const closing = client.close();
    await world.advance(50);

    await world.store.put(`${recentPrefix}floor/cancelled`, `${positionOf(1n, 0)}/x`);
    await world.run(closing);

    const calls = world.calls(client).slice(before);
    expect(calls.filter((call) => call.method === 'txn' && isTrim(call.request))).toHaveLength(1);
  });

  it('is done by running maintenance within ten minutes, without a further job', async () => {
    await using world = await World.open({ trace: false });
    await (await world.client()).queue('q', { keepRecent: 2 }).schedule('s', { everyMs: 86_400_000 }, 0);
    await world.advance(5_000);
    for (const n of numbers(10)) await world.store.put(`${recentPrefix}dead/${positionOf(1n, n)}/x`, '');

    await world.advance(600_000);

    expect(await storedRecords(world)).toBe(2);
  });

  it('is completed by maintenance after a writer crashed, and deletes at most 1,000 keys at once', async () => {
    await using world = await World.open({ trace: false });
    const writer = await world.client();
    await complete(world, writer.queue('q', { keepRecent: 10_000 }), numbers(2_300), 100);
    world.crash(writer);
    const queue = (await world.client()).queue('q', { keepRecent: 10 });

    const requests = await visitsDuring(world, async () => {
      await queue.schedule('s', { everyMs: 86_400_000 }, 0);
      await world.advance(20_000);
    });

    const trims = requests.filter(({ request }) => request.kind === 'txn' && isTrim(request));
    expect(trims.map((trim) => largestVisit([trim]).keys)).toEqual([290, 1_000, 1_000]);
    expect(await valuesOf(queue)).toEqual(numbers(10, 2_290).toReversed());
  });

  it.each(['an outage', 'etcd was over quota'])(
    'is retried after %s, without a further job',
    async (fault) => {
      await using world = await World.open();
      const client = await world.client({ sessionTtlMs: 60_000 });
      const queue = client.queue('q', { keepRecent: 1 });
      await queue.cancel((await queue.enqueue(0)).id);
      await queue.cancel((await queue.enqueue(1)).id);
      if (fault === 'an outage') world.partition(client);
      else world.engine.noSpace = true;
      await world.advance(30_000);
      expect(await storedRecords(world)).toBe(2);

      world.heal(client);
      world.engine.noSpace = false;
      await world.advance(30_000);

      expect(await storedRecords(world)).toBe(1);
    },
  );

  it('leaves no record beyond the floor, where a worker with an old revision would write it', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 2 });
    await queue.enqueue('slow');
    const client = await world.client({ sessionTtlMs: 60_000 });
    const job = await client.queue('q', { keepRecent: 2 }).receive();
    await world.settle();
    world.lagWatches(client, 2_000);
    for (const value of numbers(6)) {
      await queue.enqueue(value);
      await world.run(completeNext(queue));
    }
    await world.advance(1_000);

    await job.ack();

    expect(await valuesOf(queue)).not.toContain('slow');
    expect(await storedRecords(world)).toBe((await queue.recent()).total);
  });

  it('never moves the floor back when a late trim arrives', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { keepRecent: 2 });
    await complete(world, queue, numbers(20));
    await world.advance(120_000);
    await world.run(queue.clearFinished());
    await complete(world, queue, numbers(20));
    await world.advance(2_000);
    const moves = world
      .calls(client)
      .flatMap((call) => (call.method === 'txn' && isTrim(call.request) ? [call.request] : []));
    const { revision } = world;

    for (const late of moves) world.engine.execute('txn', late);

    expect(world.revision).toBe(revision);
  });

  it.each([
    ['record', `completed/${positionOf(1_000_000n, 0)}/x`, '{"v":1}'],
    ['floor', 'floor/completed', `${positionOf(1_000_000n, 0)}/x`],
  ])('deletes only a %s that comes from a cluster with higher revisions', async (_, key, value) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 10 });
    await complete(world, queue, ['before']);
    await world.store.put(recentPrefix + key, value);
    await queue.cancel((await queue.enqueue('starts a trim')).id);
    await world.advance(2_000);

    await complete(world, queue, ['after']);

    expect(await queue.recent({ state: 'completed' })).toMatchObject({
      total: 2,
      jobs: [{ value: 'after' }, { value: 'before' }],
    });
  });

  it('keeps reads and writes away from the records that it has deleted', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q', { keepRecent: 20 });
    await complete(world, queue, numbers(1_000), 20);
    await world.advance(2_000);

    const requests = await visitsDuring(world, async () => {
      await complete(world, queue, numbers(40));
      await queue.recent({ after: (await queue.recent({ limit: 1 })).next });
      await queue.clearFinished();
    });

    const visits = requests
      .flatMap((each) => each.visits)
      .filter(({ from }) => from.startsWith(recentPrefix));
    expect(Math.max(...visits.map(({ keys }) => keys))).toBeLessThanOrEqual(20 + 50);
  });
});
