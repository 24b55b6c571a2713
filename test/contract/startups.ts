import { toText } from '../../src/base/bytes.js';
import type { Conclave } from '../../src/client/conclave.js';
import * as outbox from '../../src/integrations/outbox/index.js';
import { prefix } from '../../src/store/model/operations.js';

/** A replica of an application that is starting. */
export interface Replica {
  /** 1 in the old version of the application, and 2 in the new one. */
  readonly version: 1 | 2;
  /** Reports something that the replica's callbacks did. The reports of both replicas are part of the outcome. */
  readonly report: (event: string) => void;
}

/** The results of the old and the new replica, and then the state. An error is its class, or its message. */
export type Outcome = readonly [old: unknown, next: unknown, state?: unknown];

/** Calls that replicas make at startup. Results and state must not contain times, revisions or generated ids. */
export interface Startup {
  readonly name: string;
  /** The factories, methods and functions that `start` calls. startup.test.ts checks them against the API. */
  readonly covers: readonly string[];
  readonly start: (client: Conclave, replica: Replica) => Promise<unknown>;
  /** Reads the state while both replicas are running. @default the sorted reports */
  readonly state?: (client: Conclave, reports: readonly string[]) => unknown;
  /** The outcome if the old replica starts well before the new one, on an empty store. */
  readonly inOrder: Outcome;
}

/** The result of a call that is still waiting or running. */
export const pending = 'pending';
const done = (): string => 'done';
const forever = (): Promise<never> => new Promise(() => {});
const when = (version: number): { everyMs: number } => ({ everyMs: version * 3_600_000 });

const valuesIn =
  (start: string) =>
  async ({ store, namespace }: Conclave): Promise<string[]> =>
    (await store.get(prefix(`${namespace}/${start}`))).kvs.map(({ value }) => toText(value));

async function schedules(client: Conclave): Promise<string[]> {
  const stored = await client.queue('x').schedules();
  return stored.map(({ name, set, everyMs, value }) => `${name} in ${set}: ${everyMs} ${String(value)}`);
}

async function jobs(client: Conclave): Promise<string[]> {
  const found = await Promise.all(['a', 'b', 'only-1', 'only-2'].map((id) => client.queue('x').get(id)));
  return found.flatMap((job) => (job ? JSON.stringify(job, ['id', 'value', 'priority']) : []));
}

const job = (id: string, version: number): string =>
  JSON.stringify({ id, value: version, priority: version });

export const startups: readonly Startup[] = [
  {
    name: 'a mutex with another lockDelayMs',
    covers: ['Primitives.mutex', 'Lock.tryAcquire'],
    start: (c, { version }) =>
      c
        .mutex('x', { lockDelayMs: version * 1_000 })
        .tryAcquire()
        .then(Boolean),
    inOrder: [true, false, []],
  },
  {
    name: 'a mutex that gains lockDelayMs',
    covers: ['Lock.run'],
    start: (c, { version }) => c.mutex('x', version === 2 ? { lockDelayMs: 60_000 } : {}).run(done),
    state: valuesIn('delay/'),
    inOrder: ['done', 'done', []],
  },
  {
    name: 'a reservation with another owner',
    covers: ['Mutex.tryReserve'],
    start: (c, { version }) =>
      c
        .mutex('x')
        .tryReserve({ owner: `${version}`, ttlMs: version * 5_000 })
        .then(Boolean),
    state: async (c) => (await c.mutex('x').inspect()).holder?.owner,
    inOrder: [true, false, '1'],
  },
  {
    name: 'a read/write lock in another mode',
    covers: ['Primitives.rwLock', 'Lock.acquire'],
    start: (c, { version }) => c.rwLock('x')[version === 1 ? 'read' : 'write'].acquire().then(done),
    inOrder: ['done', pending, []],
  },
  {
    name: 'a multiLock with other names, in another order',
    covers: ['Primitives.multiLock'],
    start: (c, { version }) =>
      c
        .multiLock(version === 1 ? ['a', 'b'] : ['c', 'b', 'a'])
        .acquire()
        .then(done),
    inOrder: ['done', pending, []],
  },
  {
    name: 'a semaphore with another limit',
    covers: ['Primitives.semaphore', 'Semaphore.acquire'],
    start: (c, { version }) =>
      c
        .semaphore('x', { limit: version * 10 })
        .acquire()
        .then(done),
    state: async (c) => JSON.stringify(await c.semaphore('x').inspect(), ['limit', 'used']),
    inOrder: ['done', 'done', '{"limit":10,"used":2}'],
  },
  {
    name: 'a semaphore that is resized to another limit',
    covers: ['Semaphore.resize'],
    start: (c, { version }) =>
      c
        .semaphore('x')
        .resize(version * 10)
        .then(done),
    state: async (c) => (await c.semaphore('x').inspect()).limit,
    inOrder: ['done', 'done', 20],
  },
  {
    name: 'a semaphore that changes from a limit to resize',
    covers: ['Semaphore.run'],
    start: (c, { version }) =>
      version === 1 ? c.semaphore('x', { limit: 10 }).run(done) : c.semaphore('x').resize(20).then(done),
    state: async (c) => (await c.semaphore('x').inspect()).limit,
    inOrder: ['done', 'done', 20],
  },
  {
    name: 'a rate limiter with another rate',
    covers: ['Primitives.rateLimiter', 'RateLimiter.take'],
    start: (c, { version }) =>
      c
        .rateLimiter('x', { max: version, perMs: 20_000 / version })
        .take()
        .then(done),
    inOrder: ['done', 'done', []],
  },
  {
    name: 'an election with another value and priority',
    covers: ['Primitives.election', 'Election.campaign', 'Leadership.proclaim'],
    start: async (c, { version }) => {
      const leadership = await c.election('x').campaign('starting', { priority: version });
      return leadership.proclaim(`${version}`).then(done);
    },
    state: async (c) => (await c.election('x').leader())?.value,
    inOrder: ['done', pending, '1'],
  },
  {
    name: 'a leader with another callback',
    covers: ['Election.lead'],
    start: (c, { version, report }) => c.election('x').lead(() => (report(`${version} leads`), forever())),
    inOrder: [pending, pending, ['1 leads']],
  },
  {
    name: 'a gate with another whileAlive',
    covers: ['Primitives.gate', 'Gate.close'],
    start: (c, { version }) =>
      c
        .gate('x')
        .close({ whileAlive: version === 2 })
        .then(done),
    state: async (c) => (await c.store.get(`${c.namespace}/gate/x`)).kvs.map(({ lease }) => lease !== 0n),
    inOrder: ['done', /^AlreadyExistsError: .*already closed/, [false]],
  },
  {
    name: 'a double barrier with other parties',
    covers: ['Primitives.doubleBarrier', 'DoubleBarrier.enter'],
    start: (c, { version }) =>
      c
        .doubleBarrier('x', { parties: version + 1 })
        .enter()
        .then(done),
    inOrder: [pending, /^ConflictError: (?=.*\b2\b)(?=.*\b3\b)/, []],
  },
  {
    name: 'a cyclic barrier with other parties',
    covers: ['Primitives.cyclicBarrier', 'CyclicBarrier.wait'],
    start: (c, { version }) =>
      c
        .cyclicBarrier('x', { parties: version + 1 })
        .wait()
        .then(done),
    inOrder: [pending, /^ConflictError: (?=.*\b2\b)(?=.*\b3\b)/, []],
  },
  {
    name: 'a latch with another count',
    covers: ['Primitives.latch', 'CountDownLatch.arrive', 'CountDownLatch.wait'],
    start: async (c, { version }) => {
      const latch = c.latch('x', { count: version + 1 });
      await latch.arrive(`${version}`);
      return latch.wait().then(done);
    },
    state: async (c) => [
      ...(await valuesIn('latch/x/count')(c)),
      (await valuesIn('latch/x/arrived/')(c)).length,
    ],
    inOrder: [pending, /^ConflictError: .*count 2.* 3/, ['2', 1]],
  },
  {
    name: 'once with another function and keepMs',
    covers: ['Primitives.once'],
    start: (c, { version, report }) =>
      c.once('x', () => (report(`${version} runs`), version), { keepMs: version * 60_000 }),
    inOrder: [1, 1, ['1 runs']],
  },
  {
    name: 'a group member with the same id and another value',
    covers: ['Primitives.group', 'Group.join'],
    start: (c, { version }) => c.group('x').join(`${version}`, { id: 'pod-0' }).then(done),
    state: async (c) => (await c.group('x').members()).members.map(({ value }) => value),
    inOrder: ['done', pending, ['1']],
  },
  {
    name: 'shards with another count',
    covers: ['Shards.run'],
    start: (c, { version, report }) =>
      c
        .group('x')
        .shards(version + 1)
        .run((shard) => (report(`${shard} of ${version + 1}`), forever())),
    inOrder: [pending, /^\w*Error: .*3 shards.* 2/, ['0 of 2', '1 of 2']],
  },
  {
    name: 'a config with another fallback',
    covers: ['Primitives.config', 'LiveValue.ready'],
    start: async (c, { version }) => {
      const config = c.config<number>('x', { fallback: version });
      await config.ready();
      return config.current;
    },
    state: valuesIn('config/'),
    inOrder: [1, 2, []],
  },
  {
    name: 'a config that is set to another value',
    covers: ['LiveValue.set'],
    start: (c, { version }) =>
      c
        .config('x')
        .set({ [`only-${version}`]: 1 }, { force: true })
        .then(done),
    state: valuesIn('config/'),
    inOrder: ['done', 'done', ['{"only-2":1}']],
  },
  {
    name: 'a config that is seeded with another default',
    covers: ['LiveValue.update'],
    start: (c, { version }) =>
      c
        .config<number>('x', { fallback: 0 })
        .update((n) => n || version)
        .then(done),
    state: valuesIn('config/'),
    inOrder: ['done', 'done', ['1']],
  },
  {
    name: 'a setting that is set to another value',
    covers: ['Primitives.settings', 'LiveSettings.set'],
    start: (c, { version }) => c.settings<number>('x').set('s', version, { force: true }).then(done),
    state: valuesIn('config/'),
    inOrder: ['done', 'done', ['2']],
  },
  {
    name: 'a setting that is seeded with another default',
    covers: ['LiveSettings.update'],
    start: (c, { version }) =>
      c
        .settings<number>('x')
        .update('s', (n = version) => n)
        .then(done),
    state: valuesIn('config/'),
    inOrder: ['done', 'done', ['1']],
  },
  {
    name: 'a counter that is seeded with another value',
    covers: ['Primitives.counter', 'Counter.compareAndSet'],
    start: (c, { version }) => c.counter('x').compareAndSet(0, version * 10),
    state: valuesIn('counter/'),
    inOrder: [true, false, ['10']],
  },
  {
    name: 'a counter that one version sets and the other adds to',
    covers: ['Counter.set', 'Counter.add'],
    start: (c, { version }) => (version === 1 ? c.counter('x').set(10).then(done) : c.counter('x').add(2)),
    state: valuesIn('counter/'),
    inOrder: ['done', 12n, ['12']],
  },
  {
    name: 'ids with another block',
    covers: ['Primitives.ids', 'Ids.next'],
    start: (c, { version }) => c.ids('x', { block: version * 10 }).next(),
    inOrder: [1n, 11n, []],
  },
  {
    name: 'a transaction that replaces a set of keys',
    covers: ['Primitives.atomically'],
    start: (c, { version }) =>
      c.atomically(async (txn) => {
        const [own, other] = [version, 3 - version].map((each) => `${c.namespace}/data/${each}`);
        if (await txn.get(other!)) txn.remove(other!);
        txn.put(own!, `${version}`);
        return 'done';
      }),
    state: valuesIn('data/'),
    inOrder: ['done', 'done', ['2']],
  },
  {
    name: 'a schedule with another timing and value',
    covers: ['Primitives.queue', 'Queue.schedule'],
    start: async (c, { version }) => (await c.queue('x').schedule('s', when(version), version)).value,
    state: schedules,
    inOrder: [1, 2, ['s in undefined: 7200000 2']],
  },
  {
    name: 'a schedule that the new version deletes',
    covers: ['Queue.unschedule'],
    start: (c, { version }) =>
      version === 1 ? c.queue('x').schedule('s', when(1), 1).then(done) : c.queue('x').unschedule('s'),
    state: schedules,
    inOrder: ['done', true, []],
  },
  {
    name: 'a set of schedules with other names and definitions',
    covers: ['Queue.scheduleAll'],
    start: (c, { version }) =>
      c
        .queue('x')
        .scheduleAll(
          'app',
          ['a', `only-${version}`].map((name) => ({ name, when: when(version), value: version })),
        )
        .then(done),
    state: schedules,
    inOrder: ['done', 'done', ['a in app: 7200000 2', 'only-2 in app: 7200000 2']],
  },
  {
    name: 'a set of schedules with another name and order',
    covers: ['Queue.scheduleAll'],
    start: (c, { version }) =>
      c
        .queue('x')
        .scheduleAll(
          `app-${version}`,
          (version === 1 ? ['a', 'b'] : ['b', 'a']).map((name) => ({ name, when: when(1) })),
        )
        .then(done),
    state: schedules,
    inOrder: ['done', 'done', ['a in app-2: 3600000 null', 'b in app-2: 3600000 null']],
  },
  {
    name: 'other limits of a queue',
    covers: ['Queue.setLimits'],
    start: (c, { version }) => {
      const limits = { concurrency: version, rate: version === 1 ? { max: 1, perMs: 1_000 } : null };
      return c.queue('x').setLimits(limits).then(done);
    },
    state: (c) => c.queue('x').limits(),
    inOrder: ['done', 'done', { concurrency: 2 }],
  },
  {
    name: 'limits of a group that the new version removes',
    covers: ['Queue.setLimits'],
    start: (c, { version }) =>
      c
        .queue('x')
        .setLimits({ group: 'g', concurrency: version === 1 ? 5 : null })
        .then(done),
    state: (c) => c.queue('x').groupLimits(),
    inOrder: ['done', 'done', []],
  },
  {
    name: 'a queue that one version pauses and the other resumes',
    covers: ['Queue.pause', 'Queue.resume'],
    start: (c, { version }) => (version === 1 ? c.queue('x').pause() : c.queue('x').resume()).then(done),
    state: async (c) => (await c.queue('x').inspect()).isPaused,
    inOrder: ['done', 'done', false],
  },
  {
    name: 'a job with the same id and other options',
    covers: ['Queue.enqueue'],
    start: async (c, { version }) =>
      (await c.queue('x', { maxSize: version }).enqueue(version, { id: 'a', priority: version })).created,
    state: jobs,
    inOrder: [true, false, [job('a', 1)]],
  },
  {
    name: 'a job that replaces the job of the other version',
    covers: ['Queue.enqueue'],
    start: (c, { version }) =>
      c.queue('x').enqueue(version, { id: 'a', priority: version, replace: true }).then(done),
    state: jobs,
    inOrder: ['done', 'done', [job('a', 2)]],
  },
  {
    name: 'a list of jobs with some of the same ids',
    covers: ['Queue.enqueueAll'],
    start: (c, { version }) =>
      c
        .queue('x')
        .enqueueAll(['a', 'b', `only-${version}`].map((id) => ({ id, value: version, priority: version })))
        .then(done),
    state: jobs,
    inOrder: ['done', 'done', [job('a', 1), job('b', 1), job('only-1', 1), job('only-2', 2)]],
  },
  {
    name: 'a flow with the same ids and other dependencies',
    covers: ['Queue.enqueueFlow'],
    start: (c, { version }) => {
      const [first, second] = version === 1 ? (['a', 'b'] as const) : (['b', 'a'] as const);
      const each = { value: version, priority: version };
      return c
        .queue('x')
        .enqueueFlow([
          { id: first, ...each },
          { id: second, after: [first], ...each },
        ])
        .then(done);
    },
    state: async (c) => [await jobs(c), (await c.queue('x').inspect()).ready],
    inOrder: ['done', 'done', [[job('a', 1), job('b', 1)], 1]],
  },
  {
    name: 'workers with other limits',
    covers: ['Queue.work'],
    start: async (c, { version, report }) => {
      const queue = c.queue('x', { maxRunning: version + 1, keepMs: version * 1_000, attempts: version });
      await queue.enqueueAll(['a', 'b', 'c', 'd'].map((id) => ({ id, value: version })));
      return queue.work(() => (report('runs'), forever()), { concurrency: 3 });
    },
    state: (_, reports) => reports.length >= 2 && reports.length <= 3, // between the two values of maxRunning
    inOrder: [pending, pending, true],
  },
  {
    name: 'workers with another groupConcurrency',
    covers: ['Queue.work'],
    start: async (c, { version, report }) => {
      const queue = c.queue('x', { groupConcurrency: version });
      await queue.enqueueAll(['a', 'b', 'c'].map((id) => ({ id, value: version, group: 'g' })));
      return queue.work(() => (report('runs'), forever()), { concurrency: 3 });
    },
    state: (_, reports) => reports.length >= 1 && reports.length <= 2,
    inOrder: [pending, pending, true],
  },
  {
    name: 'workers that gain keepRecent',
    covers: ['Queue.work'],
    start: async (c, { version, report }) => {
      const queue = c.queue('x', version === 2 ? { keepRecent: 10 } : {});
      await queue.enqueue(version, { id: 'a' });
      return queue.work(() => report(`${version} runs`));
    },
    state: async (c, reports) => [reports, (await c.queue('x').recent()).total],
    inOrder: [pending, pending, [['1 runs'], 0]],
  },
  {
    name: 'an outbox with another pollMs and queue',
    covers: ['relayOutbox'],
    start: (c, { version, report }) => {
      let rows = [{ id: 1, value: version }];
      const remove = (): void => {
        rows = [];
        report(`${version} relays`);
      };
      const queue = c.queue(`x-${version}`);
      return outbox.relayOutbox({ name: 'x', queue, pollMs: version * 500, read: () => rows, remove });
    },
    inOrder: [pending, pending, ['1 relays']],
  },
];
