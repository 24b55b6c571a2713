import { toText } from '../../src/base/bytes.js';
import type { Conclave } from '../../src/client/conclave.js';
import type { Hold } from '../../src/core/hold/hold.js';
import type { RateLimiter } from '../../src/index.js';
import type { Queue } from '../../src/queue/queue.js';
import type { Delivery } from '../../src/queue/worker/delivery.js';
import { atomically } from '../../src/store/atomically/atomically.js';
import type { Transaction } from '../../src/store/atomically/staged.js';
import { prefix, put } from '../../src/store/model/operations.js';

type Step<T = unknown> = (client: Conclave) => Promise<T>;

/** A call that writes. Its results and its effect must not contain times, revisions or generated ids. */
export interface Write {
  /** The classes and, after a colon, their methods. rows.test.ts checks these names against the public API. */
  readonly name: string;
  /** Runs without faults, and returns the call. */
  readonly prepare: Step<() => Promise<unknown>>;
  /** Reads the effect of the call. */
  readonly effect: Step;
  /** What another client does to the same keys. */
  readonly rival: Step;
}

/** Declares the calls on one kind of state. Each call receives the result of `setUp`. */
function writesTo<T>(
  subject: string,
  {
    setUp,
    ...shared
  }: Omit<Write, 'name' | 'prepare'> & { readonly setUp: (client: Conclave) => T | Promise<T> },
  calls: Record<string, (object: T, client: Conclave) => Promise<unknown>>,
): Write[] {
  return Object.entries(calls).map(([name, call]) => ({
    ...shared,
    name: `${subject}: ${name}`,
    prepare: async (client) => {
      const object = await setUp(client);
      return () => call(object, client);
    },
  }));
}

/** Reads the values under a prefix, and how often each was written. */
const valuesIn =
  (start: string): Step =>
  async ({ store, namespace }) => {
    const { kvs } = await store.get(prefix(`${namespace}/${start}`));
    return kvs.map(({ value, version }) => `${toText(value)}, version ${version}`).sort();
  };
const keysIn =
  (start: string): Step =>
  async ({ store, namespace }) =>
    (await store.get(prefix(`${namespace}/${start}`), { countOnly: true })).count;
const nothing = (): void => {};
const data = ({ namespace }: Conclave): string => `${namespace}/data`;
const go = ({ namespace }: Conclave): { path: string } => ({ path: `${namespace}/go` });
const addTen =
  (client: Conclave) =>
  async (txn: Transaction): Promise<number> => {
    const sum = Number((await txn.getText(data(client))) ?? 0) + 10;
    txn.put(data(client), String(sum));
    return sum;
  };
const transactions = {
  'atomically(store)': (_: unknown, c: Conclave) => atomically(c.store, addTen(c)),
  'conclave.atomically': (_: unknown, c: Conclave) => c.atomically(addTen(c)),
};
const arrive: Step = (c) => c.latch('x', { count: 3 }).arrive();
const leader: Step = async (c) => (await c.election('x').leader())?.value;
const limiter = (c: Conclave): RateLimiter => c.rateLimiter('x', { max: 2, perMs: 3_600_000 });
const hourly = { everyMs: 3_600_000 };
const queueOf = (client: Conclave): Queue<number> => client.queue<number>('x');

async function jobs(client: Conclave): Promise<unknown> {
  const queue = queueOf(client);
  const found = await Promise.all(['a', 'b', 'c'].map((id) => queue.get(id)));
  const fields = ['state', 'value', 'attempts', 'result', 'progress'];
  return [JSON.stringify(found, fields), await keysIn('queue/x/job/')(client)];
}

async function delivery(client: Conclave, id = 'a'): Promise<Delivery<number>> {
  await queueOf(client).enqueue(1, { id });
  return queueOf(client).receive();
}

const recording = (client: Conclave): Queue<number> => client.queue<number>('x', { keepRecent: 10 });

/** Completes a job, even if its id has been used. */
async function complete(client: Conclave, id: string): Promise<void> {
  await recording(client).enqueue(1, { id, reuseId: true });
  await (await recording(client).receive()).ack(2);
}

async function jobsAndRecords(client: Conclave): Promise<unknown> {
  const { jobs: records } = await queueOf(client).recent();
  return [await jobs(client), JSON.stringify(records, ['id', 'state', 'value', 'attempts', 'result'])];
}

const locks = {
  effect: keysIn('lock/'),
  rival: async (c: Conclave) => (await c.mutex('x').tryAcquire()) !== undefined,
};
const reserve: Step = (c) => c.mutex('x').tryReserve({ owner: 'a', ttlMs: 600_000 }).then(Boolean);
/** Returns the reservation without its times, which differ between runs. */
const reservation: Step = async (c) =>
  JSON.stringify(await valuesIn('lock/')(c)).replaceAll(/(since|until)\\":[\d.]+/g, '');
const isHeld = (hold: Hold | undefined): boolean | undefined => hold?.isHeld();

export const writes: readonly Write[] = [
  ...writesTo(
    'Primitives, on an existing key',
    {
      setUp: (c) => c.store.put(data(c), '100'),
      effect: valuesIn('data'),
      rival: (c) => c.atomically(addTen(c)),
    },
    transactions,
  ),
  ...writesTo(
    'Primitives, on a new key',
    { setUp: nothing, effect: valuesIn('data'), rival: async (c) => (await c.store.remove(data(c))).deleted },
    transactions,
  ),
  ...writesTo(
    'Hold',
    {
      setUp: (c) => c.mutex('x').acquire(),
      effect: valuesIn('data'),
      rival: (c) => c.forceRelease('mutex', 'x').then(nothing),
    },
    {
      commit: async (hold, c) => (await hold.commit([put(data(c), '1')])).responses,
    },
  ),
  ...writesTo(
    'Lock',
    { ...locks, setUp: (c) => c.mutex('x') },
    {
      acquire: (mutex) => mutex.acquire({ timeoutMs: 1_000 }).then(isHeld),
      tryAcquire: (mutex) => mutex.tryAcquire().then(isHeld),
    },
  ),
  ...writesTo(
    'Mutex',
    { setUp: nothing, effect: reservation, rival: (c) => c.forceRelease('mutex', 'x').then(Boolean) },
    { tryReserve: (_, c) => reserve(c) },
  ),
  ...writesTo(
    'Mutex, if reserved',
    { setUp: reserve, effect: reservation, rival: reserve },
    { tryReserve: (_, c) => reserve(c), unreserve: (_, c) => c.mutex('x').unreserve('a') },
  ),
  ...writesTo(
    'Hold, Conclave',
    { ...locks, setUp: (c) => c.mutex('x').acquire() },
    {
      release: (hold) => hold.release(),
      forceRelease: async (_, c) => Boolean(await c.forceRelease('mutex', 'x')),
      requestRelease: async (_, c) => (await c.requestRelease('mutex', 'x')).length,
    },
  ),
  ...writesTo(
    'ReadHold, WriteHold',
    { ...locks, setUp: (c) => c.rwLock('x').read.acquire() },
    {
      'tryUpgrade, downgrade': async (hold) => isHeld(await (await hold.tryUpgrade())?.downgrade()),
    },
  ),
  ...writesTo(
    'Counter',
    { setUp: (c) => c.counter('x'), effect: valuesIn('counter/'), rival: (c) => c.counter('x').add() },
    {
      add: (counter) => counter.add(),
      set: (counter) => counter.set(5),
      compareAndSet: (counter) => counter.compareAndSet(0, 1),
      'a group commit': (_, c) => Promise.all(['v', 'w', 'x', 'y'].map((name) => c.counter(name).add())),
    },
  ),
  ...writesTo(
    'Ids',
    { setUp: (c) => c.ids('x'), effect: valuesIn('ids/'), rival: (c) => c.ids('x').next() },
    { next: (ids) => ids.next(), nextMany: (ids) => ids.nextMany(2) },
  ),
  ...writesTo(
    'LiveSettings',
    {
      setUp: async (c) => {
        const settings = c.settings<number>('x');
        await settings.ready();
        await settings.set('s', 1);
        return settings;
      },
      effect: valuesIn('config/'),
      rival: (c) => c.settings('x').set('s', 7, { force: true }).then(nothing),
    },
    {
      set: (settings) => settings.set('s', 2).then(nothing),
      update: (settings) => settings.update('s', (n = 0) => n + 1).then(nothing),
      delete: (settings) => settings.delete('s').then(Boolean),
    },
  ),
  ...writesTo(
    'Gate',
    { setUp: (c) => c.gate('x'), effect: keysIn('gate/'), rival: (c) => c.gate('x').open() },
    { close: (gate) => gate.close() },
  ),
  ...writesTo(
    'CountDownLatch',
    {
      setUp: (c) => c.latch('x', { count: 3 }),
      effect: keysIn('latch/'),
      rival: (c) => c.latch('x', { count: 3 }).reset(),
    },
    { arrive: (latch) => latch.arrive() },
  ),
  ...writesTo(
    'CountDownLatch',
    { setUp: arrive, effect: keysIn('latch/'), rival: arrive },
    { reset: (_, c) => c.latch('x', { count: 3 }).reset() },
  ),
  ...writesTo(
    'Gate',
    { setUp: (c) => c.gate('x').close(), effect: keysIn('gate/'), rival: (c) => c.gate('x').close() },
    { open: (_, c) => c.gate('x').open() },
  ),
  ...writesTo(
    'LiveValue',
    {
      setUp: async (c) => {
        const config = c.config<number>('x', { fallback: 0 });
        await config.ready();
        await config.set(1);
        return config;
      },
      effect: valuesIn('config/'),
      rival: (c) => c.config('x').set(7, { force: true }).then(nothing),
    },
    {
      set: (config) => config.set(2).then(nothing),
      update: (config) => config.update((n) => n + 1).then(nothing),
      clear: (config) => config.clear(),
    },
  ),
  ...writesTo(
    'Semaphore',
    {
      setUp: (c) => c.semaphore('x').resize(2),
      effect: async (c) => [
        (await c.semaphore('x').inspect()).limit,
        (await c.semaphore('x').inspect()).holders.length,
      ],
      rival: (c) => c.semaphore('x').resize(7),
    },
    {
      acquire: (_, c) => c.semaphore('x').acquire().then(isHeld),
      tryAcquire: (_, c) => c.semaphore('x').tryAcquire().then(isHeld),
      resize: (_, c) => c.semaphore('x').resize(3),
    },
  ),
  ...writesTo(
    'Leadership',
    {
      setUp: async (c) => {
        const leadership = await c.election('x').campaign('a');
        (await c.withSession({ ttlMs: 600_000 })).election('x').campaign('b').catch(nothing);
        return leadership;
      },
      effect: leader,
      rival: leader,
    },
    {
      proclaim: (leadership) => leadership.proclaim('c'),
      resign: (leadership) => leadership.resign(),
      transferTo: async (leadership, c) =>
        leadership.transferTo((await c.election('x').candidates()).at(-1)!.key),
    },
  ),
  ...writesTo(
    'RateLimiter',
    { setUp: limiter, effect: keysIn('rate/'), rival: (c) => limiter(c).tryTake() },
    { tryTake: (rate) => rate.tryTake() },
  ),
  ...writesTo(
    'Queue',
    {
      setUp: (c) => queueOf(c).pause(),
      effect: async (c) => (await queueOf(c).inspect()).isPaused,
      rival: (c) => queueOf(c).pause(),
    },
    { resume: (_, c) => queueOf(c).resume() },
  ),
  ...writesTo(
    'Queue',
    {
      setUp: (c) =>
        queueOf(c)
          .enqueue(1, { id: 'a' })
          .then(() => queueOf(c)),
      effect: jobs,
      rival: (c) => queueOf(c).clear(),
    },
    {
      enqueue: async (queue) => (await queue.enqueue(2)).created,
      'enqueue with an id': async (queue) => (await queue.enqueue(2, { id: 'b' })).created,
      replace: async (queue) => (await queue.enqueue(2, { id: 'a', replace: true })).created,
      enqueueAll: async (queue) =>
        (
          await queue.enqueueAll([
            { value: 2, id: 'a' },
            { value: 3, id: 'b' },
          ])
        ).map(({ created }) => created),
      enqueueFlow: async (queue) =>
        (await queue.enqueueFlow([{ value: 2, id: 'b' }])).map(({ created }) => created),
      change: (queue) => queue.change('a', { value: 2 }),
      cancel: (queue) => queue.cancel('a'),
      clear: (queue) => queue.clear(),
    },
  ),
  ...writesTo(
    'Queue',
    {
      setUp: (c) =>
        queueOf(c)
          .schedule('s', hourly, 1)
          .then(() => queueOf(c)),
      effect: async (c) => (await queueOf(c).schedules()).map(({ name }) => name),
      rival: (c) => queueOf(c).unschedule('t'),
    },
    {
      schedule: (queue) => queue.schedule('t', hourly, 2).then(nothing),
      scheduleAll: (queue) => queue.scheduleAll('app', [{ name: 't', when: hourly, value: 2 }]).then(nothing),
      unschedule: (queue) => queue.unschedule('s'),
    },
  ),
  ...writesTo(
    'Queue',
    {
      setUp: queueOf,
      effect: async (c) => [(await queueOf(c).inspect()).isPaused, (await queueOf(c).limits()).concurrency],
      rival: (c) =>
        queueOf(c)
          .resume()
          .then(() => queueOf(c).setLimits({ concurrency: 7 })),
    },
    {
      pause: (queue) => queue.pause(),
      'timed pause': (queue) => queue.pause({ forMs: 3_600_000 }),
      setLimits: (queue) => queue.setLimits({ concurrency: 2 }),
    },
  ),
  ...writesTo(
    'Delivery',
    {
      setUp: delivery,
      effect: jobs,
      rival: async (c) => (await queueOf(c).enqueue(7, { id: 'a' })).created,
    },
    {
      ack: (job) => job.ack(2),
      'ack with a next job': (job, c) => job.ack(2, { next: [queueOf(c).nextJob(3)] }),
      retry: (job) => job.retry({ delayMs: 3_600_000 }),
      postpone: (job) => job.postpone({ delayMs: 3_600_000 }),
      fail: (job) => job.fail('failed'),
      release: (job) => job.release(),
      step: (job) => job.step('s', () => 2),
      progress: (job) => job.progress(2),
    },
  ),
  ...writesTo(
    'Queue, with a running job',
    { setUp: delivery, effect: jobs, rival: async (c) => (await queueOf(c).enqueue(7, { id: 'a' })).created },
    {
      cancel: (_, c) => queueOf(c).cancel('a'),
      forceRelease: (_, c) => queueOf(c).forceRelease('a').then(Boolean),
    },
  ),
  ...writesTo(
    'Delivery',
    {
      setUp: async (c) => [await delivery(c), await delivery(c, 'b'), await delivery(c, 'c')],
      effect: jobs,
      rival: (c) => queueOf(c).cancel('b'),
    },
    {
      'acks in one transaction': (all) => Promise.all(all.map((job) => job.ack())),
    },
  ),
  ...writesTo(
    'Delivery, Queue, with keepRecent',
    {
      setUp: async (c) => {
        await recording(c).enqueue(1, { id: 'a' });
        await recording(c).enqueue(1, { id: 'b', delayMs: 3_600_000 });
        return recording(c).receive();
      },
      effect: jobsAndRecords,
      rival: (c) => queueOf(c).clearFinished(),
    },
    {
      ack: (job) => job.ack(2),
      fail: (job) => job.fail('failed'),
      cancel: (_, c) => recording(c).cancel('b'),
    },
  ),
  ...writesTo(
    'Queue',
    {
      setUp: async (c) => {
        for (const id of ['a', 'b']) await complete(c, id);
        await recording(c).enqueue(1, { id: 'c' });
        await recording(c).cancel('c');
      },
      effect: jobsAndRecords,
      rival: (c) => complete(c, 'a'),
    },
    { clearFinished: (_, c) => queueOf(c).clearFinished() },
  ),
  ...writesTo(
    'DeadLetters',
    {
      setUp: async (c) => (await delivery(c)).fail('failed').then(() => queueOf(c).deadLetters),
      effect: jobs,
      rival: (c) => queueOf(c).cancel('a'),
    },
    {
      retry: (dead) => dead.retry('a'),
      retryAll: (dead) => dead.retryAll(),
      drop: (dead) => dead.drop('a'),
      dropAll: (dead) => dead.dropAll(),
    },
  ),
  ...writesTo(
    'RecipeQueue, RecipePriorityQueue',
    {
      setUp: async (c) => {
        for (const item of ['a', 'b']) await c.queue(go(c)).enqueue(item);
        return c.queue(go(c));
      },
      effect: valuesIn('go/'),
      rival: (c) => c.queue(go(c)).dequeue(),
    },
    {
      enqueue: (queue) => queue.enqueue('c'),
      'enqueue with a priority': (_, c) => c.queue(go(c), { prioritized: true }).enqueue('c', 1),
      dequeue: (queue) => queue.dequeue(),
      'dequeue by priority': (_, c) => c.queue(go(c), { prioritized: true }).dequeue(),
    },
  ),
];
