import { describe, expect, it, vi } from 'vitest';
import { ClosedError } from '../../../src/index.js';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import type { View, ViewRequest } from '../../../src/dashboard/overview/views.js';
import { prefix } from '../../../src/store/model/operations.js';
import type { GetResult } from '../../../src/store/model/results.js';
import { mentioning } from '../../support/mentioning.js';
import { mails, problem, fixtureForEach, times } from './fixture.js';
import { byFormat, isFormat2 } from '../../support/queue-format.js';

const fixture = fixtureForEach();

function everyView(namespace: string): readonly ViewRequest[] {
  return [
    ...(['home', 'locks', 'elections', 'queues', 'groups', 'gates'] as const).map((view) => ({
      view,
      namespace,
    })),
    { view: 'line', thing: { namespace, kind: 'mutex', name: 'orders' } },
    { view: 'group', thing: { namespace, kind: 'group', name: 'indexers' } },
    { view: 'queue', thing: { ...mails, namespace } },
  ];
}

/** Creates data for every view, so that `holder` appears in each of them. */
async function fill(namespace: string, holder: string): Promise<void> {
  const client = await fixture.world.client({ namespace, holder });
  await fixture.wait(client.mutex('orders').acquire());
  await fixture.wait(client.election('cron').campaign('v'));
  await client.group('indexers').join('v');
  await client.gate(holder).close();
  await client.queue('mails').enqueue(holder);
  await client.queue(holder).enqueue(1);
}

function readAll(namespace = 'conclave'): Promise<View[]> {
  return fixture.world.run(
    Promise.all(everyView(namespace).map((request) => fixture.overview.read(request))),
  );
}

function showing(views: readonly (View | undefined)[], text: string): number {
  return views.filter((view) => JSON.stringify({ ...view, summary: undefined }).includes(text)).length;
}

describe('an overview', () => {
  it('returns every view of an empty etcd and reports no problems', async () => {
    const { summary, circles, first } = await fixture.read({ view: 'home' });

    expect(summary).toMatchObject({ problems: [], problemCount: 0, allowsChanges: false });
    expect(summary.store).toMatchObject({ isAnswering: true, members: [], alarms: [] });
    expect(summary.namespaces).toMatchObject([{ name: 'conclave', locks: 0, queues: 0 }]);
    expect(circles).toEqual([]);
    expect(first.locks).toEqual({ rows: [], count: 0 });
    for (const view of ['locks', 'elections', 'queues', 'groups', 'gates'] as const)
      expect(await fixture.read({ view })).toMatchObject({ page: { rows: [], count: 0 } });
  });

  it('shows holders and waiters in all namespaces', async () => {
    const ann = await fixture.world.client({ holder: 'ann' });
    const ben = await fixture.world.client({ holder: 'ben', namespace: 'billing/eu' });
    await using hold = await ann.mutex('orders/42').acquire();
    await using theirs = await ben.rwLock('😀').read.acquire();
    const waiting = fixture.viewer.mutex('orders/42').acquire();
    await fixture.world.settle();

    const { summary, page } = await fixture.read({ view: 'locks' });

    expect(page.rows).toMatchObject([
      {
        namespace: 'billing/eu',
        kind: 'rwLock',
        name: '😀',
        holders: [{ holder: { name: 'ben' }, mode: 'read' }],
      },
      {
        ...{ namespace: 'conclave', kind: 'mutex', name: 'orders/42', waiterCount: 1 },
        ...{ holders: [{ holder: { name: 'ann' } }], waiters: [{ holder: { name: 'viewer' } }] },
      },
    ]);
    expect(summary.problems).toEqual([]);
    expect(theirs.isHeld()).toBe(true);
    await hold.release();
    await (await waiting).release();
  });

  it('shows the job counts of queues and the jobs of one queue', async () => {
    const queue = fixture.viewer.queue('mails');
    await queue.enqueue({ to: 'ann' });
    await queue.enqueue({ to: 'ben' }, { delayMs: 60_000 });
    await queue.schedule('nightly', { cron: '0 3 * * *', timeZone: 'Europe/Berlin' }, { to: 'all' });

    const { page } = await fixture.read({ view: 'queues' });
    expect(page.rows).toMatchObject([{ name: 'mails', jobs: { ready: 1, delayed: 1 }, workers: 0 }]);

    const thing = { namespace: 'conclave', kind: 'queue', name: 'mails' } as const;
    const { jobs, schedules, queue: shown } = await fixture.read({ view: 'queue', thing });
    expect(shown.jobs.ready).toBe(1);
    expect(jobs).toMatchObject({ count: 1, rows: [{ state: 'ready', value: '{"to":"ann"}' }] });
    expect(schedules).toMatchObject([{ name: 'nightly', timing: '0 3 * * *, Europe/Berlin' }]);
  });
});

describe('lists', () => {
  it('are paginated and searchable by resource name and holder name', async () => {
    await fixture.putKeys(times(150, (i) => `conclave/lock/l${i}/1`));
    await fixture.api.mutex('z').acquire();
    const { page: first } = await fixture.read({ view: 'locks' });
    const { page: second } = await fixture.read({ view: 'locks', after: first.next! });

    expect([first.rows.length, second.rows.length, second.next]).toEqual([100, 51, undefined]);
    expect(new Set([...first.rows, ...second.rows].map(({ name }) => name)).size).toBe(151);
    expect((await fixture.read({ view: 'locks', search: 'L14' })).page.count).toBe(11);
    expect((await fixture.read({ view: 'locks', search: 'api' })).page.rows).toMatchObject([{ name: 'z' }]);
    await expect(fixture.read({ view: 'locks', after: 'x' })).rejects.toThrow(RangeError);
  });

  it('show the lock that a holder waits for, however many locks its waiters hold', async () => {
    const third = await fixture.world.client();
    await Promise.all(times(30, (i) => fixture.worker.mutex(`a${i}`).acquire()));
    await Promise.all([fixture.api.mutex('m').acquire(), third.mutex('z').acquire()]);
    await fixture.wait(Promise.all([fixture.worker.mutex('m').acquire(), fixture.api.mutex('z').acquire()]));

    const { blockedBy } = await fixture.read({ view: 'line', thing: { ...mails, kind: 'mutex', name: 'm' } });
    expect(blockedBy[0]?.name).toBe('z');
  });

  it.each(['', 'null', '{"v":99}', '{"v":1,"enqueuedAt":1e99,"since":1e99,"holder":7}'])(
    'tolerate the value %j at any key',
    async (value) => {
      const queueReads = [
        'job/j',
        'ready/0/0-0/j',
        'delayed/x/j',
        'dead/j',
        'held/j',
        'active/j',
        'active/j/1',
        'schedule/s',
        ...byFormat(['workers/paused', 'workers/t/1'], ['live/controls/paused']),
        'permits/t/1',
        'rate/1',
        'result/j',
        ...byFormat(
          [],
          ['ready/9/j', 'delayed/x/j', 'group/g/9/j', 'assigned/w/run/0', 'worker/w', 'turn', 'moves'],
        ).map((key) => `live/${key}`),
      ];
      const keys = [
        'lock/%/1',
        'lock/x',
        'rw/r/1',
        'rw/r/2',
        'semaphore/s/limit',
        'semaphore/s/t/1',
        'election/e/1',
        'gate/g',
        'group/g/m/1',
        'shards/g',
        'session/1',
        'rate/r/1',
        'rate/%/1',
        'latch/l/count',
        'latch/l/arrived/1',
        'cyclic-barrier/c/in/1',
        'cyclic-barrier//in/1',
        'double-barrier/d/in/1',
        'double-barrier/d/out/0000000000ffffff',
        'double-barrier/d/leave/0000000000ffffff/in/1',
      ];
      await fixture.putKeys(
        [...keys, ...queueReads.map((key) => `queue/mails/${key}`)].map((key) => `conclave/${key}`),
        value,
      );

      expect(await readAll()).toHaveLength(9);
      for (const state of ['ready', 'delayed', 'held', 'running', 'dead', 'completed'] as const)
        for (const order of [{}, { order: 'newest' } as const])
          expect((await fixture.read({ view: 'queue', thing: mails, state, ...order })).jobs.count).toBe(
            // A list is not a job.
            state === 'ready' || state === 'running' ? byFormat(1, 0) : 1,
          );
      const { queue } = await fixture.read({ view: 'job', thing: mails, id: 'j' });
      expect(queue.problem?.cause === 'unreadable').toBe(value.includes('"v":99'));
    },
  );

  it('count the other queues if the first ready key of a queue has no valid id', async () => {
    await fixture.putKeys([`conclave/queue/mails/${byFormat('ready/0/', 'job/')}`]);
    await fixture.api.queue('other').enqueue('x');

    expect((await fixture.queues()).map(({ jobs }) => jobs.ready)).toEqual([1, 1]);
  });

  it('reject an invalid request before any I/O', async () => {
    const bad: readonly (readonly [unknown, string])[] = [
      [null, 'view'],
      [{ view: 'x' }, 'view'],
      [{ view: 'home', after: '' }, 'after'],
      [{ view: 'locks', search: 1 }, 'search'],
      [{ view: 'line', thing: mails }, 'kind'],
      [{ view: 'queue', thing: mails, state: 'x' }, 'state'],
      [{ view: 'queue', thing: mails, order: 'oldest' }, 'order'],
      [{ view: 'job', thing: mails }, 'id'],
      [{ view: 'barrier', thing: mails }, 'kind'],
      [{ view: 'process', process: { name: 'api', host: 'h', pid: '1' } }, 'pid'],
    ];
    for (const [request, field] of bad)
      await expect(fixture.overview.read(request as ViewRequest)).rejects.toThrow(mentioning(field));
    expect(() => openOverview(fixture.viewer, { namespaces: [] })).toThrow(/namespaces/);
    expect(fixture.world.calls(fixture.viewer)).toEqual([]);
  });
});

describe('namespaces', () => {
  it('appear and disappear together with their watches', async () => {
    expect(await fixture.namespaces()).toEqual(['conclave']);
    const watches = fixture.world.watches(fixture.viewer).length;
    await fixture.putKeys(['billing/gate/g', 'billing/queue/q/puts', 'other/config/x']);
    await fixture.world.advance(6_000);
    expect(await fixture.namespaces()).toEqual(['billing', 'conclave']);

    await fixture.world.store.remove(prefix('billing/'));
    await fixture.world.advance(11_000);
    expect(await fixture.namespaces()).toEqual(['conclave']);
    expect(fixture.world.watches(fixture.viewer)).toHaveLength(watches);
  });

  it('are found for the first view even after thousands of keys that are not UTF-8', async () => {
    await fixture.putKeys([
      ...times(3_500, (i) => Uint8Array.of(97, 255, 128 + (i >> 7), 128 + (i % 128))),
      'z/gate/g',
    ]);
    expect(await fixture.namespaces()).toEqual(['conclave', 'z']);
  });

  it('that are not selected appear in no view, and none of their keys are requested', async () => {
    await fill('conclave', 'secret');
    await fill('shop', 'public');
    fixture.overview = openOverview(fixture.viewer, { namespaces: ['shop'] });

    expect(showing(await readAll('shop'), 'public')).toBe(9);
    expect(JSON.stringify(await readAll('conclave'))).not.toContain('secret');
    const starts = new Set<string>();
    JSON.stringify(
      fixture.world.calls(fixture.viewer),
      function (this: { key?: Uint8Array }, name, value: unknown) {
        if (name === 'key') starts.add(Buffer.from(this.key!).toString().slice(0, 5));
        return typeof value === 'bigint' ? 0 : value;
      },
    );
    expect([...starts]).toEqual(['shop/']);
  });

  it('that do not exist cause no requests', async () => {
    await readAll();
    const { length } = fixture.world.calls(fixture.viewer);
    for (let i = 0; i < 20; i++) await readAll(`unknown-${i}`);
    expect(fixture.world.calls(fixture.viewer)).toHaveLength(length);
  });
});

describe('queues', () => {
  it('are found next to a queue whose name is a prefix of theirs, and after many keys of other queues', async () => {
    await fixture.putKeys(
      ['%', 'mails', 'mails-eu'].flatMap((name) => times(250, (i) => `conclave/queue/${name}/result/${i}`)),
    );
    await fixture.queues();
    await fixture.api.queue('mails-us').enqueue(1);
    await fixture.api.queue('z').enqueue(1);
    await fixture.world.advance(7_000);
    expect((await fixture.queues()).map(({ name }) => name)).toEqual(['mails', 'mails-eu', 'mails-us', 'z']);
  });

  it('report the age of the oldest waiting job, regardless of priority', async () => {
    const queue = fixture.api.queue('mails');
    const ageMs = async (): Promise<number> => {
      const { summary, page } = await fixture.read({ view: 'queues' });
      return Date.parse(summary.at) - Date.parse(page.rows[0]!.oldestSince!);
    };
    await queue.enqueue(1, { id: 'a/b' });
    await fixture.world.advance(5_000);
    await queue.enqueue(2, { priority: 9 });
    expect(await ageMs()).toBe(5_000);
    await queue.cancel('a/b');
    await fixture.world.advance(1_500);
    expect(await ageMs()).toBe(1_500);
  });

  it('report rates, even after their watch has fallen behind a compaction', async () => {
    const queue = fixture.api.queue('mails');
    const work = async (seconds: number): Promise<void> => {
      for (let i = 0; i < seconds; i++) {
        await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
        await (await queue.receive()).ack();
        await fixture.world.advance(1_000);
      }
    };
    await work(1);
    expect((await fixture.queues())[0]).not.toHaveProperty('perMinute');
    await work(13);
    expect(await fixture.queues()).toMatchObject([{ perMinute: { enqueued: 120, ended: 60 } }]);

    fixture.world.partition(fixture.viewer, { refuses: true });
    await work(2);
    fixture.world.compact();
    fixture.world.heal(fixture.viewer);
    await work(20);
    expect(await fixture.queues()).toMatchObject([{ perMinute: { enqueued: 120, ended: 60 } }]);
  });

  it('show the worker of a job, pages of dead-letter jobs and the next occurrence of a schedule', async () => {
    const queue = fixture.worker.queue('mails');
    await queue.enqueueAll(times(22, () => ({ value: 'x'.repeat(3_000) })));
    for (let i = 0; i < 21; i++) await (await queue.receive()).fail('bounced');
    await using job = await queue.receive();
    await job.progress(0.5);
    await queue.schedule('often', { everyMs: 300_000 }, 1);

    const { jobs, schedules } = await fixture.read({ view: 'queue', thing: mails, state: 'running' });
    expect(jobs.rows).toMatchObject([{ worker: { name: 'worker' }, progress: '0.5' }]);
    expect(jobs.rows[0]?.value).toHaveLength(2_001);
    expect(schedules).toMatchObject([
      { name: 'often', timing: 'every 5 m', next: (await queue.schedules())[0]!.next!.toISOString() },
    ]);
    const dead = { view: 'queue', thing: mails, state: 'dead' } as const;
    const { next } = (await fixture.read(dead)).jobs;
    expect((await fixture.read({ ...dead, after: next! })).jobs).toMatchObject({
      count: 21,
      rows: [{ errors: [{ error: 'bounced' }] }],
    });
    for (const state of ['dead', 'ready'] as const)
      await expect(fixture.read({ ...dead, state, after: 'a/queue/b/dead/' })).rejects.toThrow(RangeError);
  });
});

describe.each([
  ['is silent', false],
  ['refuses', true],
])('while etcd %s', (_, refuses) => {
  it('from the start, every view reports the outage, and the first view after recovery is complete', async () => {
    await fill('conclave', 'before');
    fixture.world.partition(fixture.viewer, { refuses });
    const watchers = everyView('conclave').map((request) => fixture.watch(request));
    expect((await readAll()).map(({ summary }) => summary.store.isAnswering)).toEqual(times(9, () => false));
    await fixture.world.advance(20_000);
    expect(await fixture.problems()).toEqual([problem('critical', 'member-1', '20 s')]);

    fixture.world.heal(fixture.viewer);
    await fixture.world.advance(5_000);
    expect(
      showing(
        watchers.map(({ views }) => views.find(({ summary }) => summary.store.isAnswering)),
        'before',
      ),
    ).toBe(9);
  });

  it('every view returns the last known state immediately and recovers across a compaction', async () => {
    await fill('conclave', 'before');
    const watchers = everyView('conclave').map((request) => fixture.watch(request));
    await fixture.world.settle();
    fixture.world.partition(fixture.viewer, { refuses });
    await fill('conclave', 'during-outage');
    fixture.world.compact();
    await fixture.world.advance(70_000);

    const requestedAt = fixture.world.now();
    expect(showing(await readAll(), 'before')).toBe(9);
    expect((await fixture.read({ view: 'queue', thing: mails, state: 'dead' })).jobs.rows).toEqual([]);
    expect(fixture.world.now()).toBe(requestedAt);
    expect(await fixture.problems()).toEqual([problem('critical', 'member-1', '1 m')]);

    fixture.world.heal(fixture.viewer);
    await fixture.world.advance(12_000);
    const all = watchers.flatMap(({ views }) => views);
    expect(showing(all, 'before')).toBe(all.length);
    expect(
      showing(
        watchers.map(({ views }) => views.at(-1)),
        'during-outage',
      ),
    ).toBe(9);
    // Problems with etcd or with an incomplete read do not refer to a resource.
    const { problems } = (await fixture.read({ view: 'home' })).summary;
    expect(problems.filter(({ about }) => about === undefined)).toEqual([]);
  });
});

describe('the cost', () => {
  it('is the same for one watcher as for fifty, which share the same view objects', async () => {
    await fill('conclave', 'api');
    const requestsFor = async (count: number): Promise<number> => {
      const { length } = fixture.world.calls(fixture.viewer);
      await using overview = openOverview(fixture.viewer);
      fixture.overview = overview;
      const watchers = times(count, () =>
        everyView('conclave').map((request) => fixture.watch(request)),
      ).flat();
      await fixture.world.advance(4_500);
      expect(new Set(watchers.map(({ views }) => views.at(-1))).size).toBe(9);
      return fixture.world.calls(fixture.viewer).length - length;
    };
    expect(await requestsFor(50)).toBe(await requestsFor(1));
  });

  it('is at most four views per second, and none without a change', async () => {
    const { views } = fixture.watch({ view: 'locks' });
    await fixture.world.advance(5_000);
    expect(views).toHaveLength(1);
    for (let i = 0; i < 100; i++) {
      await fixture.putKeys([`conclave/lock/${i}/1`]);
      await fixture.world.advance(10);
    }
    expect(views).toHaveLength(5);
    expect(views.at(-1)).toMatchObject({ page: { count: 100 } });
  });

  it('is paginated reads for locks, and a bounded number of keys for a queue of any length', async () => {
    await fixture.putKeys(times(2_100, (i) => `conclave/lock/${i}/1`));
    if (isFormat2()) await fixture.enqueue('mails', 2_000);
    else await fixture.putKeys(times(2_000, (i) => `conclave/queue/mails/ready/0/${i}-0/${i}`));
    const [gets, txns] = [vi.spyOn(fixture.viewer.store, 'get'), vi.spyOn(fixture.viewer.store, 'txn')];

    const { summary } = await fixture.read({ view: 'queue', thing: mails });

    expect(summary.namespaces).toMatchObject([{ locks: 2_100, jobs: 2_000 }]);
    const pages = gets.mock.settledResults.map(({ value }) => (value as GetResult).kvs.length);
    expect(Math.max(...pages)).toBe(1_000);
    const queueReads = txns.mock.settledResults.flatMap(
      ({ value }) => (value as { responses: GetResult[] }).responses,
    );
    expect(queueReads.flatMap(({ kvs }) => kvs).length).toBeLessThan(275);
  });

  it('drops to zero from two minutes after the last use until the next use', async () => {
    const stop = new AbortController();
    const { ended } = fixture.watch({ view: 'home' }, stop.signal);
    await fixture.world.advance(130_000);
    stop.abort();
    await ended;
    await fixture.world.advance(120_000);
    const { length } = fixture.world.calls(fixture.viewer);
    await fixture.world.advance(60_000);

    expect(fixture.world.watches(fixture.viewer)).toEqual([]);
    expect(fixture.world.calls(fixture.viewer)).toHaveLength(length);
    expect(await fixture.namespaces()).toEqual(['conclave']);
  });
});

describe('closing', () => {
  it.each([0, 15, 25, 35, 45, 2_000])(
    'the overview after %d ms ends its watchers and stops all watches and requests',
    async (ms) => {
      await fill('conclave', 'api');
      fixture.world.latency(fixture.viewer, { replyMs: 10 });
      const { ended } = fixture.watch({ view: 'queue', thing: mails });
      await fixture.world.advance(ms);
      await fixture.overview[Symbol.asyncDispose]();
      await fixture.world.advance(100);
      await ended;
      const { length } = fixture.world.calls(fixture.viewer);
      await expect(fixture.overview.read({ view: 'home' })).rejects.toThrow(ClosedError);
      await fixture.world.advance(20_000);

      expect(fixture.world.watches(fixture.viewer)).toEqual([]);
      expect(fixture.world.calls(fixture.viewer)).toHaveLength(length);
    },
  );

  it('a watcher does not wait for etcd', async () => {
    fixture.world.partition(fixture.viewer);
    const stop = new AbortController();
    const { views, ended } = fixture.watch({ view: 'home' }, stop.signal);
    stop.abort();
    await ended;
    expect(views).toEqual([]);
  });

  it('the Conclave client rejects the watchers instead of showing an empty etcd', async () => {
    await fill('conclave', 'before');
    const { views, ended } = fixture.watch({ view: 'locks' });
    const outcome = ended.catch((error: unknown) => error);
    await fixture.world.advance(100);
    await fixture.viewer.close();
    expect(await fixture.world.run(outcome)).toBeInstanceOf(ClosedError);
    expect(showing(views, 'before')).toBe(views.length);
  });
});

it.each([
  ['prod/shop', 'prod/flags/'],
  ['shop', 'shop/accounts/'],
  ['shop', 'shop/'],
  ['shop', 'shop/invoice-'],
  ['shop', '/registry/pods/'],
])('finds the namespace %s after many keys of another application under %s', async (namespace, start) => {
  await fixture.putKeys([...times(1_000, (i) => `${start}${i}`), `${namespace}/lock/m/1`]);
  expect(await fixture.namespaces()).toEqual(['conclave', namespace]);
});
