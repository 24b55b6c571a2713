import { describe, expect, it, vi } from 'vitest';
import { FailJob, toText, UnavailableError } from '../../../../src/index.js';
import { maxScannedKeys } from '../../../../src/queue/read/job-keys.js';
import type { ViewRequest } from '../../../../src/dashboard/overview/views.js';
import type { Op, TxnOp } from '../../../../src/store/model/operations.js';
import type { GetResult } from '../../../../src/store/model/results.js';
import { hang, mails, fixtureForEach, times } from '../fixture.js';

const fixture = fixtureForEach();
const queuePage = { view: 'queue', thing: mails } as const;

async function jobAfter(seconds: number, id: string) {
  await fixture.world.advance(seconds * 1_000);
  return (await fixture.read({ view: 'job', thing: mails, id })).job;
}

/** Counts the values containing `marker` that etcd has sent to the overview since this call. */
function countTransfers(marker: string): () => number {
  const spies = [vi.spyOn(fixture.viewer.store, 'get'), vi.spyOn(fixture.viewer.store, 'txn')];
  return () =>
    spies
      .flatMap(({ mock }) =>
        mock.settledResults.map(({ value }) => value as GetResult & { responses?: GetResult[] }),
      )
      .flatMap((response) => response.responses ?? [response])
      .flatMap(({ kvs }) => kvs)
      .filter(({ value }) => Buffer.from(value).includes(marker)).length;
}

describe('the page of a job', () => {
  it('marks the results that could not be stored whole, as does its recent record', async () => {
    using _ = vi.spyOn(process, 'emitWarning').mockReturnValue();
    const queue = fixture.worker.queue('mails', { keepRecent: 10 });
    await queue.enqueue(1, { id: 'a' });
    const job = await queue.receive();

    await job.step('load', () => new Set([1]));
    expect((await jobAfter(2, 'a'))?.steps[0]?.result).toMatch(/not stored.*Set/);
    await job.ack([NaN]);

    const outcome = { result: '[null]', isResultIncomplete: true };
    expect(await jobAfter(2, 'a')).toMatchObject(outcome);
    expect((await fixture.read({ ...queuePage, recent: 'all' })).recent?.rows).toMatchObject([outcome]);
  });

  it('follows the job through its steps, a failure and its completion', async () => {
    const queue = fixture.worker.queue('mails');
    await queue.enqueue({ to: 'ann' }, { id: 'a/1', priority: 3 });
    expect(await jobAfter(0, 'a/1')).toMatchObject({ state: 'ready', value: '{"to":"ann"}', priority: 3 });

    const first = await queue.receive();
    await first.step('render', () => ({ bytes: 7 }));
    await first.progress(0.5);
    expect(await jobAfter(2, 'a/1')).toMatchObject({
      ...{ state: 'running', worker: { name: 'worker' }, progress: '0.5' },
      steps: [{ name: 'render', result: '{"bytes":7}' }],
    });

    await first.fail(new TypeError('no address'));
    expect(await jobAfter(2, 'a/1')).toMatchObject({
      ...{ state: 'dead', reason: 'failed', priority: 3, stepCount: 1 },
      errors: [
        {
          attempt: 1,
          error: 'TypeError: no address',
          details: expect.stringContaining('pages.test') as string,
        },
      ],
    });

    await queue.deadLetters.retry('a/1');
    await (await queue.receive()).ack('sent');
    expect(await jobAfter(2, 'a/1')).toMatchObject({
      state: 'completed',
      result: '"sent"',
      finishedAt: expect.any(String) as string,
    });
    expect(await jobAfter(0, 'other')).toBeUndefined();
  });

  it('links dependencies and dependents', async () => {
    const queue = fixture.worker.queue('mails');
    await queue.enqueueFlow([
      ...['charge', 'pack', 'label'].map((id) => ({ id, value: 1 })),
      { id: 'ship', value: 1, after: ['charge', 'pack', 'label'] },
    ]);
    await (await queue.receive()).fail('declined');
    await (await queue.receive()).ack();
    expect((await jobAfter(1, 'ship'))?.dependencies.map(({ id, state }) => `${id} ${state}`)).toEqual([
      'charge dead',
      'pack ended',
      'label waiting',
    ]);
    expect(await jobAfter(0, 'charge')).toMatchObject({
      dependents: [{ id: 'ship', queue: mails }],
      dependentCount: 1,
    });
  });

  it('counts the dependents that it does not list', async () => {
    const dependents = times(105, (value) => ({ id: `d${value}`, value, after: ['0'] }));
    await fixture.api.queue('mails').enqueueFlow([{ id: '0', value: 0 }, ...dependents]);
    expect(await jobAfter(1, '0')).toMatchObject({ dependents: { length: 100 }, dependentCount: 105 });
  });

  it('distinguishes a job that cannot be read from one that does not exist', async () => {
    await fixture.enqueue('mails', 2);
    await fixture.putKeys(['conclave/queue/mails/job/0'], '{"v":99}');
    const read = (id: string) => fixture.read({ view: 'job', thing: mails, id });
    expect(await read('none')).not.toHaveProperty('isUnread');
    expect(await read('0')).toMatchObject({ isUnread: true, queue: { problem: { cause: 'unreadable' } } });
    expect(await fixture.read(queuePage)).toMatchObject({ isUnread: true });

    vi.spyOn(fixture.viewer.store, 'txn').mockRejectedValue(new UnavailableError('too slow'));
    expect(await read('1')).toMatchObject({ isUnread: true });
  });

  it('is unread, not missing, if the queues of its namespace could not be listed', async () => {
    await fixture.enqueue('mails', 1);
    const job = { view: 'job', thing: mails, id: '0' } as const;
    const failing = vi.spyOn(fixture.viewer.store, 'txn').mockRejectedValue(new UnavailableError('too slow'));
    expect(await fixture.read(job)).toMatchObject({
      isUnread: true,
      summary: { store: { isAnswering: true } },
    });
    expect(await fixture.read(queuePage)).toMatchObject({ isUnread: true });

    failing.mockRestore();
    await fixture.world.advance(10_000);
    expect(await fixture.read(job)).toMatchObject({ job: { id: '0' } });
    expect(await fixture.read({ ...job, thing: { ...mails, name: 'none' } })).not.toHaveProperty('isUnread');
  });

  it('is found by a search for the exact id, in every queue and state', async () => {
    for (const name of ['mails', 'pdf', 'other'])
      await fixture.api.queue(name).enqueue(1, { id: name === 'other' ? 'a/10' : 'a/1' });
    await (await fixture.api.queue('pdf').receive()).ack();
    expect((await fixture.read({ view: 'home', search: ' a/1 ' })).jobs).toMatchObject([
      { queue: { name: 'mails' }, state: 'waiting' },
      { queue: { name: 'pdf' }, state: 'ended' },
    ]);
    for (const search of ['', 'x'.repeat(600)])
      expect((await fixture.read({ view: 'home', search })).jobs).toEqual([]);
    expect((await fixture.read({ view: 'home', search: 'a/1', namespace: 'shop' })).jobs).toEqual([]);
  });
});

describe('the page of a queue', () => {
  /** Dead-letters the jobs in an order that differs from the order of their ids. */
  async function deadLetter(count: number, errorOf: (value: number) => string): Promise<void> {
    await fixture.enqueue('mails', count);
    await fixture.work(fixture.worker.queue('mails'), ({ value }) => {
      throw new FailJob(errorOf(value));
    });
    await fixture.world.advance(100);
  }

  async function allIds(request: ViewRequest & { view: 'queue' }): Promise<number[]> {
    const { rows, next } = (await fixture.read(request)).jobs;
    return [
      ...rows.map(({ id }) => Number(id)),
      ...(next === undefined ? [] : await allIds({ ...request, after: next })),
    ];
  }

  it('lists dead letters newest first, and groups them by error', async () => {
    await deadLetter(45, (value) => (value % 3 === 0 ? 'HTTP 503' : `user ${value} not found`));
    const dead = { ...queuePage, state: 'dead', order: 'newest' } as const;
    expect(await allIds(dead)).toEqual(times(45, (i) => 44 - i));

    const { errorGroups, groupedCount } = await fixture.read(dead);
    expect(groupedCount).toBe(45);
    expect(errorGroups).toMatchObject([
      { count: 30, error: expect.stringContaining('user … not found') as string },
      { count: 15, error: expect.stringContaining('HTTP 503') as string },
    ]);
    const filtered = { ...dead, errorGroup: errorGroups[1]!.id };
    expect(await allIds(filtered)).toEqual(times(15, (i) => 42 - 3 * i));
    expect((await fixture.read(filtered)).jobs.count).toBe(15);
    const byId = (await fixture.read({ ...queuePage, state: 'dead' })).jobs.next!;
    expect(await allIds({ ...dead, after: byId })).toHaveLength(25);
    await expect(fixture.read({ ...dead, after: 'x' })).rejects.toThrow(RangeError);

    await fixture.api.queue('mails').deadLetters.dropAll();
    await fixture.world.advance(4_000);
    expect(await fixture.read(dead)).toMatchObject({ errorGroups: [], jobs: { rows: [], count: 0 } });
  });

  it('lists dead letters by id until they have been ordered by time', async () => {
    await deadLetter(3, () => 'declined');
    // Ordering them takes a scan of all keys, whose pages are larger than those of a list.
    const isScan = (op: Op) =>
      op.kind === 'get' && toText(op.range.key).endsWith('/mails/dead/') && op.limit >= 100;
    for (let i = 0; i < 100; i++)
      fixture.world.dropRequest(fixture.viewer, {
        method: 'txn',
        where: (txn: TxnOp) => txn.then.some(isScan),
      });
    const dead = { ...queuePage, state: 'dead', order: 'newest' } as const;
    expect(await allIds(dead)).toEqual([0, 1, 2]);
    expect(await fixture.read(dead)).not.toHaveProperty('order');

    fixture.world.mend();
    await fixture.world.advance(4_000);
    expect(await allIds(dead)).toEqual([2, 1, 0]);
  });

  it('lists dead letters by id if there are too many to order by time', async () => {
    const dead = { ...queuePage, state: 'dead', order: 'newest' } as const;
    await fixture.putKeys(times(maxScannedKeys, (i) => `conclave/queue/mails/dead/${100_000 + i}`));
    expect(await fixture.read(dead)).toMatchObject({ order: 'newest' });

    await fixture.putKeys(['conclave/queue/mails/dead/999999']);
    await fixture.world.advance(4_000);
    const { order, jobs } = await fixture.read(dead);
    expect([order, jobs.rows[0]?.id]).toEqual([undefined, '100000']);
  });

  it('lists completed jobs newest first, with their results', async () => {
    await fixture.enqueue('mails', 25);
    await fixture.work(fixture.worker.queue('mails'), ({ value }) => value * 2);
    await fixture.world.advance(100);
    const completed = { ...queuePage, state: 'completed' } as const;
    expect(await allIds(completed)).toEqual(times(25, (i) => 24 - i));
    expect((await fixture.read(completed)).jobs).toMatchObject({ count: 25, rows: { 0: { result: '48' } } });
  });

  it('opens on the state that has content, or that shows the problem', async () => {
    const queue = fixture.worker.queue('mails');
    const stateAfter = async (seconds: number): Promise<string> => {
      await fixture.world.advance(seconds * 1_000);
      const { state, jobs } = await fixture.read({ ...queuePage, state: 'auto' });
      return `${state} ${jobs.rows.length}`;
    };
    await queue.enqueue(1, { id: 'a', delayMs: 5_000 });
    expect(await stateAfter(0)).toBe('delayed 1');
    await (await fixture.world.run(queue.receive())).ack();
    expect(await stateAfter(2)).toBe('completed 1');
    await fixture.enqueue('mails', 3);
    expect(await stateAfter(2)).toBe('ready 3');
    await fixture.work(fixture.worker.queue('mails'), hang);
    expect(await stateAfter(70)).toBe('running 1');
  });

  it('lists busy and idle workers with their limits', async () => {
    await fixture.enqueue('mails', 2);
    await fixture.work(fixture.worker.queue('mails'), hang, { concurrency: 2 });
    const limits = { rate: { max: 9, perMs: 1_000 } };
    await fixture.work(fixture.api.queue('mails'), hang, { concurrency: 5, ...limits });
    expect((await fixture.read(queuePage)).workers).toMatchObject([
      { holder: { name: 'api' }, running: 0, concurrency: 5, ...limits },
      { holder: { name: 'worker' }, running: 2, concurrency: 2, runningSince: expect.any(String) as string },
    ]);
  });
});

describe('the history', () => {
  it('has the throughput, failed attempts and backlog of each queue, and their sum', async () => {
    await fixture.enqueue('idle', 7);
    await fixture.work(fixture.worker.queue('mails'), ({ value, attempt }) => {
      if (value === 1 && attempt === 1) throw new Error('try again');
    });
    await fixture.read({ view: 'home' });
    for (let second = 0; second < 30; second++) {
      await fixture.api.queue('mails', { backoff: { minMs: 10 } }).enqueueAll([{ value: 0 }, { value: 1 }]);
      await fixture.world.advance(1_000);
    }
    const { history } = await fixture.read({ ...queuePage, history: true });
    expect([history?.completed.at(-1), history?.failed.at(-1), history?.backlog.at(-1)]).toEqual([
      120, 60, 0,
    ]);
    expect((await fixture.read({ view: 'home', history: true })).history?.backlog.at(-1)).toBe(7);
    expect((await fixture.read({ view: 'home', history: true, namespace: 'shop' })).history?.backlog).toEqual(
      [],
    );
    expect(await fixture.read({ view: 'home' })).not.toHaveProperty('history');
  });

  it('does not end with an old value while the queue cannot be read', async () => {
    await fixture.enqueue('mails', 1);
    fixture.watch({ view: 'home' }).ended.catch(() => {});
    await fixture.world.advance(20_000);
    vi.spyOn(fixture.viewer.store, 'txn').mockRejectedValue(new UnavailableError('too slow'));
    await fixture.world.advance(120_000);
    const { history } = await fixture.read({ ...queuePage, history: true });
    expect(history?.backlog.at(0)).toBe(1);
    expect(history?.backlog.at(-1)).toBeNull();
  });

  it('does not end with a gap that the next count can still fill', async () => {
    await fixture.enqueue('mails', 1);
    fixture.watch({ view: 'home' }).ended.catch(() => {});
    await fixture.world.advance(20_000);
    const failing = vi.spyOn(fixture.viewer.store, 'txn').mockRejectedValue(new UnavailableError('too slow'));
    const backlog = async () => (await fixture.read({ ...queuePage, history: true })).history!.backlog;
    await fixture.world.advance(50_000);
    expect(new Set(await backlog())).toEqual(new Set([1]));

    failing.mockRestore();
    await fixture.world.advance(10_000);
    expect(await backlog()).toEqual(times(16, () => 1));
  });

  it('has a gap for the time without viewers, and covers 30 minutes', async () => {
    await fixture.enqueue('mails', 1);
    const backlogAfter = async (seconds: number) => {
      await fixture.world.advance(seconds * 1_000);
      await fixture.read({ view: 'home' });
      await fixture.world.advance(10_000);
      return (await fixture.read({ ...queuePage, history: true })).history!.backlog;
    };
    await backlogAfter(0);
    expect((await backlogAfter(600)).join('|')).toMatch(/^(1\|)+\|{90,}(1\|)*1$/);
    expect((await backlogAfter(2_000)).length).toBeLessThanOrEqual(3);
  });
});

it('the page of a process has what it holds, waits for and runs in all namespaces', async () => {
  const { api, worker } = fixture;
  await Promise.all([
    api.mutex('theirs').acquire(),
    api.election('e').campaign('v'),
    worker.mutex('a').acquire(),
  ]);
  await worker.inNamespace('shop').mutex('wanted').acquire();
  await fixture.wait(Promise.all([worker.mutex('theirs').acquire(), worker.election('e').campaign('v')]));
  await fixture.wait(api.inNamespace('shop').mutex('wanted').acquire());
  await fixture.enqueue('mails', 1);
  await fixture.work(worker.queue('mails'), hang);
  await fixture.world.advance(61_000);

  const { rows } = (await fixture.read({ view: 'processes', search: 'work' })).page;
  expect(rows).toMatchObject([{ namespaces: ['conclave', 'shop'], holdCount: 2, waitCount: 1, jobCount: 1 }]);
  const { process } = await fixture.read({ view: 'process', process: rows[0]! });
  expect(process).toMatchObject({
    holds: [{ resource: { name: 'wanted' }, waiterCount: 1 }, { resource: { name: 'a' } }],
    waits: [{ resource: { name: 'theirs' }, holders: [{ name: 'api' }] }],
    jobs: [{ queue: mails, id: '0' }],
    roles: [mails, { kind: 'election' }],
    problems: [{ cause: 'deadlock' }],
  });
  const gone = { name: 'gone', host: 'h', pid: 1 };
  expect((await fixture.read({ view: 'process', process: gone })).process).toMatchObject({
    namespaces: [],
    holds: [],
  });
});

it('barriers, latches and rate limiters have rows and pages', async () => {
  const { api, worker } = fixture;
  await fixture.wait(api.doubleBarrier('b', { parties: 2 }).enter());
  await api.latch('l', { count: 1 }).arrive('shard/1');
  const rate = { max: 1, perMs: 60_000 };
  await api.rateLimiter('r', rate).take();
  await fixture.wait(worker.rateLimiter('r', rate).take());

  expect((await fixture.read({ view: 'barriers' })).page.rows).toMatchObject([
    {
      kind: 'doubleBarrier',
      phase: 'arriving',
      arrived: 1,
      required: 2,
      parties: [{ holder: { name: 'api' } }],
    },
    { kind: 'latch', phase: 'open', arrived: 1, required: 1, parties: [{ id: 'shard/1' }] },
  ]);
  const { rateLimiter } = await fixture.read({
    view: 'rateLimiter',
    thing: { ...mails, kind: 'rateLimiter', name: 'r' },
  });
  expect(rateLimiter).toMatchObject({ rate, used: 1, waiters: [{ holder: { name: 'worker' } }] });

  await worker.doubleBarrier('b', { parties: 2 }).enter();
  await fixture.world.advance(500);
  const { barrier } = await fixture.read({
    view: 'barrier',
    thing: { ...mails, kind: 'doubleBarrier', name: 'b' },
  });
  expect(barrier).toMatchObject({ phase: 'inside', arrived: 2 });
});

describe('job values', () => {
  it('are not read again while pages stay open, although a job reports progress', async () => {
    const queue = fixture.worker.queue('mails');
    await queue.enqueueAll(
      times(9, (i) => ({ value: 'marker', id: `${i}`, delayMs: i === 8 ? 3_600_000 : 0 })),
    );
    for (let i = 0; i < 3; i++) await (await queue.receive()).fail('no');
    await (await queue.receive()).ack('marker');
    await using job = await queue.receive();
    const transfers = countTransfers('marker');
    const requests: ViewRequest[] = [
      { view: 'home', search: '0' },
      ...times(12, String).map((id) => ({ view: 'job', thing: mails, id }) as const),
      ...(['ready', 'delayed', 'running', 'dead', 'completed'] as const).map(
        (state) => ({ ...queuePage, state, order: 'newest' }) as const,
      ),
    ];
    for (const request of requests) fixture.watch(request).ended.catch(() => {});
    await fixture.world.advance(3_000);
    const initial = transfers();
    expect(initial).toBeGreaterThan(10);

    for (let i = 0; i < 7; i++) {
      await job.progress(i);
      await fixture.world.advance(10_000);
    }
    expect(transfers()).toBe(initial);
    expect(await jobAfter(0, '4')).toMatchObject({ progress: '6' });
  });

  it('of dead letters are read once each, for the newest 1,000', async () => {
    await fixture.putKeys(
      times(1_050, (i) => `conclave/queue/mails/dead/${i}`),
      'marker',
    );
    const transfers = countTransfers('marker');
    fixture.watch({ view: 'home' }).ended.catch(() => {});
    await fixture.world.advance(40_000);
    expect(transfers()).toBe(1_000);
    expect((await fixture.problems()).join()).toContain('1,000 in a sample of 1,000');
    await fixture.putKeys(['conclave/queue/mails/dead/new'], 'marker');
    await fixture.world.advance(5_000);
    expect(transfers()).toBe(1_001);
    expect(await fixture.read(queuePage)).toMatchObject({
      groupedCount: 1_000,
      queue: { jobs: { dead: 1_051 } },
    });
  });
});
