// Builds 0.5 from the history of this clone, so this is part of `verify`. "Old" is 0.5, and "new" the current source.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type {
  Conclave,
  EnqueueOptions,
  JobEnd,
  Queue,
  QueueOptions,
  WorkOptions,
} from '../../../src/index.js';
import { formatSwitch } from '../../../src/queue/format.js';
import { eventually } from '../../support/eventually.js';
import { Cluster } from '../../support/rig/cluster.js';
import { buildRelease, buildTimeoutMs, type Release } from './build.js';
import { Deployment, jobs, type Version } from './deployment.js';
import { concurrency, Load, type Replica } from './load.js';

Reflect.set(globalThis, formatSwitch, 2); // 0.5 ignores it

const resources = new AsyncDisposableStack();
const hourMs = 3_600_000;
let release: Release;
let cluster: Cluster;
let deployment: Deployment;

beforeAll(async () => {
  release = await buildRelease(resources);
  cluster = resources.use(await Cluster.start());
}, buildTimeoutMs);

afterAll(() => resources.disposeAsync());

beforeEach(() => {
  deployment = new Deployment(release, cluster.endpoints);
});

afterEach(() => deployment[Symbol.asyncDispose]());

describe('a rolling deploy under load runs every confirmed job once', () => {
  let load: Load;
  /** The queue of an old producer that outlasts the deploy, with a schedule, a flow and two `waitFor` calls. */
  let kept: Queue;
  let outcomes: Promise<JobEnd[]>;

  const start = async (role: 'producer' | 'worker', version: Version, number: number): Promise<Replica> => {
    const client = await deployment.start(version, `${role} ${number}`);
    return role === 'producer' ? load.startProducer(version, client) : load.startWorker(version, client);
  };

  const startTwoOld = (role: 'producer' | 'worker'): Promise<Replica[]> =>
    Promise.all([0, 1].map((number) => start(role, 'old', number)));

  async function replaceProducers(old: readonly Replica[]): Promise<Replica[]> {
    const replicas = [];
    for (const [number, each] of old.entries()) {
      replicas.push(await start('producer', 'new', number));
      await load.until('confirmed', 'new', 30);
      await each.stop();
      await load.until('confirmed', 'new', 30);
    }
    return replicas;
  }

  async function replaceWorkers(old: readonly Replica[]): Promise<Replica[]> {
    const replicas = [];
    for (const [number, each] of old.entries()) {
      replicas.push(await start('worker', 'new', number));
      await untilWarned(`new worker ${number}`);
      await load.until('started', 'old', 2); // at least the schedule has jobs for them
      expect(await deployment.isSealed()).toBe(false);
      expect(load.counts.started.new).toBe(0);
      await each.stop();
    }
    await load.until('started', 'new', 50);
    for (const number of old.keys())
      expect(
        deployment.logOf(`new worker ${number}`).filter((line) => !/job failed|attempt/.test(line)),
      ).toEqual([expect.stringMatching(/"old worker \d"/)]);
    return replicas;
  }

  async function finish(producers: readonly Replica[], workers: readonly Replica[]): Promise<void> {
    await load.until('started', 'new', 50);
    for (const producer of producers) await producer.stop();
    const queue = await queueOf('new', 'operator');
    expect(await queue.limits()).toEqual({ concurrency });
    expect(withoutTicks(load.others)).toEqual([]);
    await queue.resume({ group: 'paused' });
    expect(await outcomes).toMatchObject([{ state: 'completed' }, { state: 'completed' }]);
    await untilMoreTicks(load.others, 2);
    await queue.unschedule('tick');
    await untilEmpty(queue);
    for (const worker of workers) await worker.stop();

    await load.check(queue);
    expectEachTickOnce(load.others);
    expect(withoutTicks(load.others)).toEqual([expect.any(String), 'first', 'second']);
    await expectNoJobKeys();
  }

  beforeEach(async () => {
    load = new Load(deployment);
    kept = await queueOf('old', 'scheduler');
    await kept.setLimits({ concurrency });
    await kept.pause({ group: 'paused' });
    await kept.schedule('tick', { everyMs: 1_000 }, null, { catchUp: 'all' });
    const { id } = await kept.enqueue(null, { group: 'paused' });
    await kept.enqueueFlow([
      { id: 'first', value: null, group: 'paused' },
      { id: 'second', value: null, after: ['first'] },
    ]);
    ({ outcomes } = await startWaiting(kept, [id, 'second']));
  });

  it('with producers first', async () => {
    const [oldProducers, oldWorkers] = [await startTwoOld('producer'), await startTwoOld('worker')];
    await load.until('started', 'old', 100);

    const producers = await replaceProducers(oldProducers);
    const workers = await replaceWorkers(oldWorkers);

    await finish(producers, workers);
    expect(load.counts.rejected).toEqual({ old: 0, new: 0 });
  });

  it('with workers first, although old producers are rejected until they are replaced', async () => {
    const [oldProducers, oldWorkers] = [await startTwoOld('producer'), await startTwoOld('worker')];
    await load.until('started', 'old', 100);

    const workers = await replaceWorkers(oldWorkers);
    const confirmed = load.counts.confirmed.old;
    const producers = await replaceProducers(oldProducers);

    await finish(producers, workers);
    expect(load.counts.confirmed.old).toBe(confirmed);
    expect(load.counts.rejected.old).toBeGreaterThan(0);
  });

  it('with an old worker that claims jobs just before the seal, and restarts before every later step', async () => {
    const [oldProducer, oldWorker] = [await start('producer', 'old', 0), await start('worker', 'old', 0)];
    await load.until('started', 'old', 50);
    await oldWorker.stop();
    await load.until('confirmed', 'old', 100);
    const producers = await replaceProducers([oldProducer]);
    const handlers: PromiseWithResolvers<void> = Promise.withResolvers();
    const exits: Promise<unknown>[] = [];
    const restart = async (step: number): Promise<void> => {
      const client = await deployment.start('old', 'restarted worker');
      const { exited } = load.startWorker('old', client, handlers.promise);
      exits.push(exited);
      await (step === 0 ? load.until('started', 'old', 4) : exited);
    };
    const startedBefore = load.counts.started.old;

    const worker = load.startWorker('new', deployment.startStepwise('worker', restart));
    expect(await untilWarned('new worker')).toContain('"old restarted worker"');
    expect(await deployment.isSealed()).toBe(true);
    expect(load.counts.started.new).toBe(0);
    handlers.resolve();

    await finish(producers, [worker]);
    expect(load.counts.started.old).toBe(startedBefore + 4);
    expect(exits.length).toBeGreaterThan(5);
    for (const error of await Promise.all(exits)) expect(String(error)).toContain('Upgrade Conclave');
  });
});

describe('a new call does not overlook an old worker', () => {
  async function expectRejection(queue: Queue, worker = /"old worker"/): Promise<void> {
    const message = expect.stringMatching(worker) as unknown;
    await expect(queue.inspect()).rejects.toMatchObject({ code: 'UNAVAILABLE', message });
    expect(await deployment.isSealed()).toBe(false);
  }

  it('that is busy with empty handlers at concurrency 1', async () => {
    const count = 1_500;
    await (
      await queueOf('old', 'producer')
    ).enqueueAll(Array.from({ length: count }, (_, value) => ({ value })));
    const queue = await queueOf('new', 'operator');
    const { started } = await startWorker('old');
    await expect.poll(() => started.length).toBeGreaterThan(0);

    let inspections = 0;
    for (; started.length < count; inspections++) await expectRejection(queue);

    expect(inspections).toBeGreaterThan(50);
  });

  it('that has no claim between its calls of `receive`', async () => {
    const old = await queueOf('old', 'worker');
    await old.enqueueAll(Array.from({ length: 10 }, (_, value) => ({ value })));
    const queue = await queueOf('new', 'operator');
    await (await old.receive()).ack();
    await expect.poll(async () => (await deployment.keys('keepers/')).size).toBe(1);

    for (let i = 0; i < 5; i++) {
      const rejecting = expectRejection(queue);
      const delivery = await delay(100).then(() => old.receive());
      await rejecting;
      await delivery.ack();
    }
  });

  const rate = { max: 1, perMs: hourMs };

  it.each<[string, { queue?: QueueOptions; work?: WorkOptions; prepare?: (queue: Queue) => Promise<void> }]>([
    ['a token of its own rate', { work: { rate } }],
    ['a token of a stored rate', { prepare: (queue) => queue.setLimits({ rate }) }],
    ['a token, with a permit', { queue: { maxRunning: 1 }, work: { rate } }],
    ['the rate of a group', { queue: { groupRate: rate } }],
  ])('that waits for %s', async (_, options) => {
    const producer = await queueOf('old', 'producer', options.queue);
    await options.prepare?.(producer);
    await producer.enqueueAll([1, 2].map((value) => ({ value, group: 'ann' })));
    const queue = await queueOf('new', 'operator');
    const { started, client } = await startWorker('old', options.queue, options.work);
    await expect.poll(() => started).toHaveLength(1);

    for (let i = 0; i < 50; i++) await expectRejection(queue);

    expect(started).toHaveLength(1);
    await client.shutdown();
    expect(await queue.inspect()).toMatchObject({ running: [] });
  });

  it('that waits for the end of a pause', async () => {
    const producer = await queueOf('old', 'producer');
    await producer.enqueue(1);
    await producer.pause();
    const queue = await queueOf('new', 'operator');
    const { client } = await startWorker('old');
    await expect.poll(async () => (await deployment.keys('keepers/')).size).toBe(1);

    for (let i = 0; i < 50; i++) await expectRejection(queue);

    await client.shutdown();
    expect(await queue.inspect()).toMatchObject({ isPaused: true, ready: 1 });
  });

  it('that waits for a permit, while its holder leaves', async () => {
    const holder = await deployment.start('old', 'holder');
    await holder.queue(jobs).enqueue(1);
    await holder.queue(jobs).enqueue(2);
    await holder.queue(jobs, { maxRunning: 1 }).receive();
    const queue = await queueOf('new', 'operator');
    const { started } = await startWorker('old', { maxRunning: 1 });
    await expect.poll(async () => (await deployment.keys('permits/t/')).size).toBe(2);
    expect(started).toEqual([]);

    const leaving = holder.shutdown();
    while (started.length < 2) await expectRejection(queue, /"old (holder|worker)"/);
    await leaving;

    for (let i = 0; i < 50; i++) await expectRejection(queue);
  });
});

describe.each(['converted', 'created'] as const)('on a queue that the new version has %s', (origin) => {
  const waiting: Record<string, EnqueueOptions> = {
    ready: {},
    delayed: { delayMs: hourMs },
    'first of group': { group: 'ann' },
    'second of group': { group: 'ann' },
  };
  let queue: Queue;

  /** Old processes still campaign for maintenance, and pin a floor that they cannot pass for a few seconds. */
  const storedKeys = async (): Promise<unknown> =>
    [...(await deployment.keys())].filter(([key]) => !/^(keepers|pin)\//.test(key));

  beforeEach(async () => {
    const client = await deployment.start(origin === 'converted' ? 'old' : 'new', 'first user');
    const first = client.queue(jobs);
    await first.enqueue(0, { id: 'dead' });
    await (await first.receive()).fail(new Error('no'));
    await first.enqueue(0, { id: 'completed' });
    await (await first.receive()).ack();
    for (const [id, options] of Object.entries(waiting)) await first.enqueue(0, { id, ...options });
    await client.shutdown();
    queue = await queueOf('new', 'operator');
    await queue.inspect();
  });

  it('an old enqueue, replacement, flow or retry of a dead letter rejects, and stores nothing', async () => {
    const options: EnqueueOptions[] = [
      {},
      { id: 'new' },
      { priority: 9 },
      { delayMs: hourMs },
      { runAt: Date.now() + hourMs, priority: 3 },
      { group: 'ann' },
      { group: 'bob' },
      { id: 'completed', reuseId: true },
      ...['new', 'dead', ...Object.keys(waiting)].map((id) => ({ id, replace: true })),
    ];
    const calls = new Map<string, (old: Queue, client: Conclave) => Promise<unknown>>([
      ...options.map((each) => [JSON.stringify(each), (old: Queue) => old.enqueue(1, each)] as const),
      ['maxSize', (_, client) => client.queue(jobs, { maxSize: 100 }).enqueue(1)],
      ['enqueueAll', (old) => old.enqueueAll(Array.from({ length: 100 }, (_, value) => ({ value })))],
      ...['new', 'ready', 'completed'].map((id) => {
        const flow = [
          { id, value: 1 },
          { id: 'dependent', value: 1, after: [id] },
        ];
        return [`a flow after ${id}`, (old: Queue) => old.enqueueFlow(flow)] as const;
      }),
      ['retry', (old) => old.deadLetters.retry('dead')],
      ['retryAll', (old) => old.deadLetters.retryAll()],
    ]);
    const before = await storedKeys();

    // The calls of one client would share their requests.
    const results = await Promise.all(
      [...calls].map(async ([name, call]) => {
        const client = await deployment.start('old', name);
        return [name, await call(client.queue(jobs), client).catch((error: unknown) => error)];
      }),
    );

    expect(results).toMatchObject([...calls.keys()].map((name) => [name, { code: 'UNAVAILABLE' }]));
    expect(await storedKeys()).toEqual(before);
  });

  it('an old follow-up job and an old outbox keep retrying, and store nothing', async () => {
    const client = await deployment.start('old', 'producer');
    const [old, other] = [client.queue(jobs), client.queue('other')];
    const { id } = await other.enqueue(0);
    const delivery = await other.receive();
    const before = await storedKeys();
    const table = { reads: 0, rows: [{ id: 1, value: 1 }] };

    const acknowledging = delivery.ack(0, { next: old.nextJob(1) }).catch((error: unknown) => error);
    void release.relayOutbox({
      name: 'outbox',
      queue: old,
      read: () => (table.reads++, table.rows),
      remove: () => (table.rows = []),
    });
    await expect.poll(() => table.reads).toBeGreaterThan(5);

    expect(table.rows).toHaveLength(1);
    expect(await other.get(id)).toMatchObject({ state: 'running' });
    await other.forceRelease(id);
    expect(await acknowledging).toMatchObject({ code: 'HOLD_LOST' });
    expect(await storedKeys()).toEqual(before);
  });

  const outcome = origin === 'converted' ? 'rejects' : 'finds no job';

  it(`an old get, cancel or change of a waiting job ${outcome}, and changes nothing`, async () => {
    const old = await queueOf('old', 'producer');
    const before = await storedKeys();
    const expected = [undefined, undefined, false, false].map((value) =>
      origin === 'converted' ? { reason: { code: 'CONFLICT' } } : { status: 'fulfilled', value },
    );

    for (const id of Object.keys(waiting)) {
      const calls = [
        old.get(id),
        old.cancel(id),
        old.change(id, { value: 1 }),
        old.change(id, { delayMs: 0 }),
      ];
      expect(await Promise.allSettled(calls), id).toMatchObject(expected);
    }

    expect(await storedKeys()).toEqual(before);
    expect(await queue.jobs({ state: 'waiting' })).toMatchObject({ jobs: { length: 4 } });
  });

  it('an old worker rejects, and claims nothing', async () => {
    const old = await queueOf('old', 'worker');
    const before = await storedKeys();

    await expect(old.work(() => {})).rejects.toThrow('Upgrade Conclave');
    await expect(old.receive()).rejects.toThrow('Upgrade Conclave');

    expect(await storedKeys()).toEqual(before);
  });
});

describe('an old producer', () => {
  it('gets the outcomes for which it has waited since before the deploy', async () => {
    const old = await queueOf('old', 'producer');
    const ids = await enqueueEachOutcome(old);
    const { outcomes } = await startWaiting(old, ids);

    await (await queueOf('new', 'operator')).cancel(ids.at(-1)!);
    await startWorker('new');

    expect(await outcomes).toMatchObject(eachOutcome);
  });

  it('strands no job in a queue that a new producer has created', async () => {
    const [queue, old] = [await queueOf('new', 'producer'), await queueOf('old', 'producer')];
    const ids = [];
    for (const each of [queue, old, queue, old]) ids.push((await each.enqueue(0)).id);

    const { started } = await startWorker('new');

    await expect.poll(() => started).toEqual(ids);
    await untilEmpty(queue);
  });

  it.each([
    ['its session', hourMs, {}],
    ['its session', 0, {}],
    ['a role lease', hourMs, { keepAlive: 'thread' }],
    ['a role lease', 0, { keepAlive: 'thread' }],
  ] as const)(
    'with a ticket on %s leaves its schedule and flow to a worker with keepMs %i',
    async (_, keepMs, options) => {
      const old = (await deployment.start('old', 'producer', options)).queue(jobs);
      await old.schedule('tick', { everyMs: 1_000 }, null, { catchUp: 'all' });
      await old.enqueueFlow([
        { id: 'a', value: null },
        { id: 'b', value: null, after: ['a'] },
        { id: 'c', value: null, after: ['a'], delayMs: 100 },
        { id: 'd', value: null, after: ['b', 'c'] },
      ]);
      await expect.poll(async () => (await old.inspect()).ready).toBeGreaterThan(1); // it runs the maintenance

      const { started } = await startWorker('new', { keepMs });

      // It campaigns again once it has stopped. Without the notice, that would take until a periodic resync.
      await eventually(async () => {
        const tickets = await deployment.keys('keepers/');
        const seal = tickets.get('keepers/sealed') ?? Infinity;
        expect([...tickets.values()].filter((revision) => revision > seal)).toHaveLength(1);
      });
      await untilMoreTicks(started, 2);
      expectEachTickOnce(started);
      await expect.poll(() => withoutTicks(started).join('')).toMatch(/^a(bc|cb)d$/);
      expect(deployment.logOf('old producer')).toEqual([]);
    },
  );
});

describe('beside an old worker, a new producer', () => {
  it('gets the outcomes of old jobs', async () => {
    const old = await queueOf('old', 'producer');
    const ids = await enqueueEachOutcome(old);
    const { outcomes } = await startWaiting(await queueOf('new', 'producer'), ids);

    await old.cancel(ids.at(-1)!);
    await startWorker('old');

    expect(await outcomes).toMatchObject(eachOutcome);
    expect(await deployment.isSealed()).toBe(false);
  });

  it('has its schedule fired throughout, and its flow finished after the conversion', async () => {
    const [queue, old] = [await queueOf('new', 'producer'), await queueOf('old', 'producer')];
    await old.enqueue(null, { id: 'old', group: 'paused' });
    await old.pause({ group: 'paused' });
    const oldWorker = await startWorker('old');
    await expect.poll(async () => (await old.inspect()).workers).toBe(1);

    await queue.schedule('tick', { everyMs: 1_000 }, null, { catchUp: 'all' });
    await queue.enqueueFlow([
      { id: 'old', value: null },
      { id: 'a', value: null, after: ['old'] },
      { id: 'b', value: null },
      { id: 'c', value: null, after: ['a', 'b'] },
    ]);
    const { outcomes } = await startWaiting(queue, ['c']);
    await old.resume({ group: 'paused' });
    await untilMoreTicks(oldWorker.started, 3);
    const newWorker = await startWorker('new');
    await oldWorker.client.shutdown();

    expect(await outcomes).toMatchObject([{ state: 'completed' }]);
    await untilMoreTicks(newWorker.started, 2);
    expectEachTickOnce([...oldWorker.started, ...newWorker.started]);
    const [before, after] = [oldWorker, newWorker].map(({ started }) => withoutTicks(started));
    // Held jobs are the same in both formats, so old maintenance releases one whose dependencies are old jobs.
    expect([before, after]).toEqual([
      ['old', 'a'],
      ['b', 'c'],
    ]);
  });
});

describe('the starts of old workers still count after the conversion', () => {
  const rate = { max: 4, perMs: hourMs };

  it.each<[string, QueueOptions, Parameters<Queue['setLimits']>[0] | undefined]>([
    ['the stored rate of the queue', {}, { rate }],
    ['the stored rate of a group', {}, { group: 'ann', rate }],
    ['groupRate', { groupRate: rate }, undefined],
  ])('against %s', async (_, options, limits) => {
    const client = await deployment.start('old', 'worker');
    const old = client.queue(jobs, options);
    if (limits) await old.setLimits(limits);
    await old.enqueueAll(Array.from({ length: 10 }, (_, value) => ({ value, group: 'ann' })));
    for (let i = 0; i < 3; i++) await (await old.receive()).ack();
    await client.shutdown();
    const queue = await queueOf('new', 'worker', options);

    await (await queue.receive()).ack();

    await expect(queue.receive({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await queue.inspect()).toMatchObject({ grouped: 6 });
  });

  it('against the rate of `work`, until their window ends', async () => {
    const work = { rate: { max: 2, perMs: 4_000 } };
    await (await queueOf('old', 'producer')).enqueueAll([1, 2, 3].map((value) => ({ value })));
    const startedAt = Date.now();
    const oldWorker = await startWorker('old', {}, work);
    await expect.poll(() => oldWorker.started).toHaveLength(2);
    await oldWorker.client.shutdown();

    const { started } = await startWorker('new', {}, work);

    await expect.poll(() => started).toHaveLength(1);
    expect(Date.now() - startedAt).toBeGreaterThanOrEqual(work.rate.perMs);
  });
});

async function queueOf(version: Version, name: string, options?: QueueOptions): Promise<Queue> {
  return (await deployment.start(version, name)).queue(jobs, options);
}

/** Starts a worker whose jobs fail if their value is "fail", and otherwise have it as their result. */
async function startWorker(
  version: Version,
  options?: QueueOptions,
  workOptions?: WorkOptions,
): Promise<{ readonly client: Conclave; readonly started: readonly string[] }> {
  const client = await deployment.start(version, 'worker');
  const started: string[] = [];
  void client.queue(jobs, options).work(({ id, value }) => {
    started.push(id);
    if (value === 'fail') throw new Error('no');
    return typeof value === 'string' ? value : undefined;
  }, workOptions);
  return { client, started };
}

const eachOutcome = [
  ...Array.from({ length: 4 }, () => ({ state: 'completed' })),
  { state: 'completed', result: 'result' },
  { state: 'dead' },
  { state: 'cancelled' },
];

/** Enqueues the jobs for `eachOutcome`. The caller has to cancel the last. @returns their ids */
async function enqueueEachOutcome(queue: Queue): Promise<string[]> {
  const enqueued = await queue.enqueueAll([
    { value: null },
    { value: null, group: 'ann' },
    { value: null, delayMs: 100 },
    { value: null, id: 'chosen' },
    { value: 'result' },
    { value: 'fail', attempts: 1 },
    { value: null },
  ]);
  return enqueued.map(({ id }) => id);
}

/** Calls `waitFor` on each job, and resolves once those calls have read that their jobs are unfinished. */
async function startWaiting(queue: Queue, ids: readonly string[]): Promise<{ outcomes: Promise<JobEnd[]> }> {
  const outcomes = Promise.all(ids.map((id) => queue.waitFor(id)));
  outcomes.catch(() => {}); // a test that fails earlier closes the client
  for (const id of ids)
    await expect(queue.waitFor(id, { timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
  return { outcomes };
}

/** Returns the first line that a client logs. */
function untilWarned(holder: string): Promise<string> {
  return eventually(() => deployment.logOf(holder)[0] ?? expect.unreachable(`${holder} has not warned`));
}

function untilEmpty(queue: Queue): Promise<void> {
  const empty = { ready: 0, delayed: 0, grouped: 0, held: 0, dead: 0, running: [] };
  return eventually(async () => expect(await queue.inspect()).toMatchObject(empty), 60_000, 100);
}

/** A stranded job of either format would still have its body, and its old record. */
async function expectNoJobKeys(): Promise<void> {
  const ofJobs =
    /^(job|ready|group|delayed|active|held|slot|place|record|live\/(ready|group|delayed|assigned))\//;
  expect([...(await deployment.keys()).keys()].filter((key) => ofJobs.test(key))).toEqual([
    'ready/converted',
  ]);
}

/** Returns the scheduled times among these job ids, in ascending order. */
function ticksIn(ids: readonly string[]): number[] {
  return ids
    .flatMap((id) => (id.startsWith('tick@') ? Date.parse(id.slice('tick@'.length)) : []))
    .sort((a, b) => a - b);
}

function withoutTicks(ids: readonly string[]): string[] {
  return ids.filter((id) => !id.startsWith('tick@'));
}

/** Waits until this many occurrences after the current time have started. */
async function untilMoreTicks(started: readonly string[], count: number): Promise<void> {
  const now = Date.now();
  await eventually(
    () => expect(ticksIn(started).filter((time) => time > now).length).toBeGreaterThanOrEqual(count),
    60_000,
  );
}

function expectEachTickOnce(started: readonly string[]): void {
  const ticks = ticksIn(started);
  expect(ticks).toEqual(ticks.map((_, i) => ticks[0]! + 1_000 * i));
}
