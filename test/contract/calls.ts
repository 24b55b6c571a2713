import type { Conclave } from '../../src/client/conclave.js';
import type { QueueOptions } from '../../src/index.js';
import type { Delivery } from '../../src/queue/worker/delivery.js';
import { get, prefix, put, remove } from '../../src/store/model/operations.js';

/** The `timeoutMs` of the calls that take one. */
export const timeoutMs = 7_000;

/** When a call is documented to end while etcd is unreachable. */
export type Bound =
  | 'dialTimeoutMs'
  | 'timeoutMs'
  /** It waits for as long as its session lasts, or until it can open one. */
  | 'session'
  | 'never';

/** @param limitMs replaces `timeoutMs` */
type Call = (id: number, limitMs?: number) => Promise<unknown>;

/** A method that is called many times concurrently. */
export interface Method {
  /** The name of its row in rows.ts, and of the method. */
  readonly name: string;
  readonly bound: Bound;
  /** Runs before the outage. */
  readonly prepare: (client: Conclave) => Call | Promise<Call>;
  /** Counts the calls that were applied. */
  readonly applied?: (client: Conclave) => Promise<number>;
}

function method(
  name: string,
  bound: Bound,
  call: (client: Conclave, id: number) => Promise<unknown>,
): Method {
  return { name, bound, prepare: (client) => (id) => call(client, id) };
}

function timed(
  name: string,
  call: (client: Conclave, options: { timeoutMs: number }, id: number) => Promise<unknown>,
): Method {
  return {
    name: `${name} with timeoutMs`,
    bound: 'timeoutMs',
    prepare: (client) => (id, limitMs) => call(client, { timeoutMs: limitMs ?? timeoutMs }, id),
  };
}

function nonBlocking(
  name: string,
  call: (client: Conclave, id: number) => Promise<unknown>,
  applied?: Method['applied'],
): Method {
  return { ...method(name, 'dialTimeoutMs', call), ...(applied && { applied }) };
}

/** A method that waits, with and without `timeoutMs`. */
function blocking(
  name: string,
  bound: Bound,
  call: (client: Conclave, options: { timeoutMs?: number }, id: number) => Promise<unknown>,
): Method[] {
  return [timed(name, call), method(name, bound, (client, id) => call(client, {}, id))];
}

/** A method of an object that was obtained before the outage. */
function on<T>(
  name: string,
  bound: Bound,
  obtain: (client: Conclave) => Promise<T>,
  call: (object: T, id: number) => Promise<unknown>,
): Method {
  return { name, bound, prepare: (client) => obtain(client).then((object) => (id) => call(object, id)) };
}

const keysIn =
  (folder: string) =>
  async ({ store, namespace }: Conclave): Promise<number> =>
    (await store.get(prefix(`${namespace}/${folder}`), { countOnly: true })).count;
const go = ({ namespace }: Conclave): { path: string } => ({ path: `${namespace}/go` });
const nothing = (): void => {};
const rate = { max: 10_000, perMs: 10_000 };
const hourly = { everyMs: 3_600_000 };
const jobs = keysIn('queue/x/job/');

const recording = { keepRecent: 1 };

async function delivery(client: Conclave, options: QueueOptions = {}): Promise<Delivery> {
  await client.queue('x').enqueue(0);
  return client.queue('x', options).receive();
}

/** The methods whose calls wait for each other in a batcher or an ordered writer. */
export const queuedMethods: readonly Method[] = [
  nonBlocking('mutex: tryReserve, unreserve', (c, id) =>
    id % 2 ? c.mutex('x').unreserve('a') : c.mutex('x').tryReserve({ owner: 'a', ttlMs: 10_000 }),
  ),
  nonBlocking('semaphore: resize', (c, id) => c.semaphore('x').resize(id + 1)),
  nonBlocking('gate: close, open', (c, id) => (id % 2 ? c.gate('x').open() : c.gate('x').close())),
  nonBlocking('latch: arrive, reset, remaining', (c, id) =>
    c.latch('x', { count: 2 })[(['arrive', 'reset', 'remaining'] as const)[id % 3]!](),
  ),
  nonBlocking('config: set', (c, id) => c.config('x').set(id, { force: true })),
  nonBlocking('config: update', (c) => c.config<number>('x', { fallback: 0 }).update((n) => n + 1)),
  nonBlocking('settings: delete', (c) => c.settings('x').delete('s', { force: true })),
  nonBlocking(
    'counter: add',
    (c) => c.counter('x').add(),
    async (c) => Number((await c.counter('x').get()).value),
  ),
  nonBlocking('counter: add, set', (c, id) => (id % 2 ? c.counter('x').set(id) : c.counter('x').add())),
  nonBlocking('ids: next', (c) => c.ids('x').next()),
  nonBlocking('rateLimiter: tryTake', (c) => c.rateLimiter('x', rate).tryTake()),
  nonBlocking('queue: enqueue', (c, id) => c.queue('x').enqueue(id, { id: `${id}` }), jobs),
  nonBlocking('queue: enqueue with one id', (c, id) =>
    c.queue('x').enqueue(id, { id: 'a', replace: id % 2 === 0 }),
  ),
  nonBlocking('queue: enqueueAll', (c, value) => c.queue('x').enqueueAll([{ value }]), jobs),
  nonBlocking(
    'queue: enqueueFlow',
    (c, value) => c.queue('x').enqueueFlow([{ value, id: `${value}` }]),
    jobs,
  ),
  nonBlocking('queue: pause, resume', (c, id) => (id % 2 ? c.queue('x').resume() : c.queue('x').pause())),
  nonBlocking('queue: setLimits, timed pause', (c, id) =>
    id % 2
      ? c.queue('x').setLimits({ group: 'a', concurrency: id })
      : c.queue('x').pause({ group: 'a', forMs: 1_000 }),
  ),
  nonBlocking('queue: change', (c, value) => c.queue('x').change('a', { value })),
  nonBlocking('queue: schedule, unschedule', (c, id) =>
    id % 2 ? c.queue('x').unschedule('s') : c.queue('x').schedule('s', hourly, id),
  ),
  nonBlocking('queue: scheduleAll', (c, value) =>
    c.queue('x').scheduleAll('app', [{ name: 's', when: hourly, value }]),
  ),
  nonBlocking('queue({ path }): enqueue', (c) => c.queue(go(c)).enqueue('item'), keysIn('go/')),
  nonBlocking(
    'queue({ path }, { prioritized }): enqueue',
    (c) => c.queue(go(c), { prioritized: true }).enqueue('item', 1),
    keysIn('go/'),
  ),
];

export const methods: readonly Method[] = [
  ...queuedMethods,
  ...blocking('mutex: run', 'session', (c, options) => c.mutex('x').run(nothing, options)),
  nonBlocking('mutex: tryAcquire', async (c) => (await c.mutex('x').tryAcquire())?.release()),
  nonBlocking('mutex: tryAcquire with a lock delay', async (c) =>
    (await c.mutex('x', { lockDelayMs: 1_000 }).tryAcquire())?.release(),
  ),
  nonBlocking('mutex: tryRun', (c) => c.mutex('x').tryRun(nothing)),
  nonBlocking('mutex: tryReserve', (c, id) => c.mutex('x').tryReserve({ owner: `${id}`, ttlMs: 2_000 })),
  nonBlocking('mutex: requestRelease', (c) => c.requestRelease('mutex', 'x')),
  nonBlocking('mutex: inspect', (c) => c.mutex('x').inspect()),
  nonBlocking('mutex: forceRelease', (c) => c.forceRelease('mutex', 'x')),
  on(
    'mutex: commit',
    'dialTimeoutMs',
    (c) => c.mutex('x').acquire(),
    (hold) => hold.commit([put('data', '')]),
  ),
  on(
    'mutex: release',
    'session',
    (c) => c.mutex('x').acquire(),
    (hold) => hold.release(),
  ),
  ...blocking('rwLock: run', 'session', (c, options) => c.rwLock('x').read.run(nothing, options)),
  nonBlocking('rwLock: inspect', (c) => c.rwLock('x').inspect()),
  nonBlocking('semaphore: inspect', (c) => c.semaphore('x', { limit: 3 }).inspect()),
  ...blocking('semaphore: run', 'session', (c, options) =>
    c.semaphore('x', { limit: 3 }).run(nothing, options),
  ),
  nonBlocking('semaphore: tryAcquire', async (c) =>
    (await c.semaphore('x', { limit: 3 }).tryAcquire())?.release(),
  ),
  ...blocking('multiLock: run', 'session', (c, options) => c.multiLock(['x', 'y']).run(nothing, options)),
  nonBlocking('multiLock: inspect', (c) => c.multiLock(['x', 'y']).inspect()),
  nonBlocking('election: leader', (c) => c.election('x').leader()),
  nonBlocking('election: candidates', (c) => c.election('x').candidates()),
  ...blocking('election: campaign', 'session', async (c, options) =>
    (await c.election('x').campaign('', options)).resign(),
  ),
  on(
    'election: proclaim',
    'session',
    (c) => c.election('x').campaign(''),
    (leader, id) => leader.proclaim(`${id}`),
  ),
  method('election.lead: lead', 'never', (c) =>
    once((stop, signal) => c.election('x').lead(stop, { signal })),
  ),
  ...blocking('gate: wait', 'never', (c, options) => c.gate('x').wait(options)),
  nonBlocking('gate: wait with timeoutMs 0', (c) => c.gate('x').wait({ timeoutMs: 0 })),
  nonBlocking('gate: close while alive', async (c, id) => {
    await c.gate(`x/${id}`).close({ whileAlive: true });
    await c.gate(`x/${id}`).open();
  }),
  ...blocking('doubleBarrier: run', 'session', (c, options, id) =>
    c.doubleBarrier(`${Math.floor(id / 10)}`, { parties: 10 }).run(nothing, options),
  ),
  ...blocking('cyclicBarrier: wait', 'session', (c, options) =>
    c.cyclicBarrier('x', { parties: 10 }).wait(options),
  ),
  nonBlocking('latch: arrive', (c) => c.latch('x', { count: 2 }).arrive(), keysIn('latch/x/arrived/')),
  timed('latch: wait', (c, options) => c.latch('x', { count: 2 }).wait(options)),
  ...blocking('once: once', 'never', (c, options) => c.once('x', nothing, options)),
  ...blocking('once: resetOnce', 'session', (c, options) => c.resetOnce('x', options)),
  ...blocking('group: join', 'session', async (c, options) => (await c.group('x').join('', options)).leave()),
  nonBlocking('group: members', (c) => c.group('x').members()),
  nonBlocking('shards: inspect', (c) => c.group('x').shards(1).inspect()),
  ...blocking('config: ready', 'never', (c, options) => c.config('x', { fallback: 0 }).ready(options)),
  nonBlocking(
    'settings: set',
    (c, id) => c.settings('x').set(`s${id}`, id, { force: true }),
    keysIn('config/'),
  ),
  nonBlocking('config: clear', (c) => c.config('x').clear({ force: true })),
  nonBlocking('settings: update', (c) => c.settings<number>('x').update('s', (n) => (n ?? 0) + 1)),
  nonBlocking('counter: get', (c) => c.counter('x').get()),
  nonBlocking('counter: compareAndSet', (c) => c.counter('x').compareAndSet(0n, 1n)),
  nonBlocking('ids: nextMany', (c) => c.ids('x').nextMany(2)),
  ...blocking('rateLimiter: take', 'never', (c, options) => c.rateLimiter('x', rate).take(options)),
  timed('queue: receive', (c, options) => c.queue('x').receive(options)),
  nonBlocking('queue: receive with timeoutMs 0', (c) =>
    c.queue('x').receive({ timeoutMs: 0 }).catch(ignoreEmptyQueue),
  ),
  timed('queue: waitFor', (c, options) => c.queue('x').waitFor('a', options)),
  nonBlocking('queue: get', (c) => c.queue('x').get('a')),
  nonBlocking('queue: inspect', (c) => c.queue('x').inspect()),
  nonBlocking('queue: jobs', (c) => c.queue('x').jobs()),
  nonBlocking('queue: limits', (c) => c.queue('x').limits()),
  nonBlocking('queue: groupLimits', (c) => c.queue('x').groupLimits()),
  nonBlocking('queue: schedules', (c) => c.queue('x').schedules()),
  nonBlocking('queue: forceRelease', (c) => c.queue('x').forceRelease('a')),
  nonBlocking('queue: cancel', (c) => c.queue('x').cancel('a')),
  nonBlocking('queue: enqueue, cancel', async (c, id) => {
    await c.queue('x').enqueue(id, { id: `${id}` });
    await c.queue('x').cancel(`${id}`);
  }),
  nonBlocking('queue: deadLetters.get', (c) => c.queue('x').deadLetters.get('a')),
  nonBlocking('queue: deadLetters.retry', (c) => c.queue('x').deadLetters.retry('a')),
  nonBlocking('queue: deadLetters.drop', (c) => c.queue('x').deadLetters.drop('a')),
  nonBlocking('queue: deadLetters.dropAll', (c) => c.queue('x').deadLetters.dropAll()),
  nonBlocking('queue: clear', (c) => c.queue('x').clear()),
  nonBlocking('queue: deadLetters.retryAll', (c) => c.queue('x').deadLetters.retryAll()),
  on('queue.work: ack', 'session', delivery, (job) => job.ack()),
  on('queue.work: step', 'session', delivery, (job, id) => job.step(`${id}`, nothing)),
  on('queue.work: progress', 'session', delivery, (job, id) => job.progress(id)),
  timed('queue({ path }): dequeue', (c, options) => c.queue(go(c)).dequeue(options)),
  nonBlocking(
    'atomically: put',
    (c, id) => c.atomically((txn) => txn.put(`${c.namespace}/data/${id}`, '')),
    keysIn('data/'),
  ),
  nonBlocking('store: put', (c, id) => c.store.put(`${c.namespace}/data/${id}`, ''), keysIn('data/')),
  nonBlocking('store: get', (c) => c.store.get('x')),
  nonBlocking('store: remove', (c) => c.store.remove('x')),
  nonBlocking('store: txn', (c) => c.store.txn({ then: [remove('x')] })),
  nonBlocking('store: do', (c) => c.store.do(get('x'))),
  nonBlocking('store: lease.grant, lease.revoke', async ({ store }) =>
    store.lease.revoke((await store.lease.grant({ ttlSeconds: 600 })).id),
  ),
  nonBlocking('store: lease.timeToLive', ({ store }) => store.lease.timeToLive(1n)),
  nonBlocking('queue with keepRecent: recent', (c) => c.queue('x', recording).recent()),
  nonBlocking('queue with keepRecent: clearFinished', (c) => c.queue('x', recording).clearFinished()),
  nonBlocking('queue with keepRecent: enqueue, cancel', async (c, id) => {
    await c.queue('x').enqueue(id, { id: `${id}` });
    await c.queue('x', recording).cancel(`${id}`);
  }),
  on(
    'queue with keepRecent: ack',
    'session',
    (c) => delivery(c, recording),
    (job) => job.ack(),
  ),
];

export const nonBlockingMethods: readonly Method[] = methods.filter(({ bound }) => bound === 'dialTimeoutMs');

/** An outage causes the same class of error. */
function ignoreEmptyQueue(error: Error): void {
  if (error.name !== 'WaitTimeoutError' || /etcd|Error/.test(error.message)) throw error;
}

/** Runs a loop such as `lead` until its callback is called. */
function once(loop: (stop: () => void, signal: AbortSignal) => Promise<void>): Promise<void> {
  const done = new AbortController();
  return loop(() => done.abort(), done.signal);
}
