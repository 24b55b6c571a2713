import { type Hold, put } from '../../../src/index.js';
import type { Desk } from './workload.js';

type MethodOf<T, Name extends keyof T> = Extract<T[Name], (...args: never[]) => unknown>;

/** Calls a public method and records the call. Resolves with undefined if the method rejects. */
export type Call = <T extends object, Name extends keyof T & string>(
  target: T,
  name: Name,
  ...args: Parameters<MethodOf<T, Name>>
) => Promise<Awaited<ReturnType<MethodOf<T, Name>>> | undefined>;

type Use = (call: Call, desk: Desk) => Promise<unknown>;

/** Ways to use each primitive. Together they call every public method, and each leaves nothing open. */
export const methodUses: readonly Use[] = [
  async (call, desk) => {
    const { conclave } = desk;
    const lock = oneOf(desk, conclave.mutex('m', { lockDelayMs: 200 }), conclave.multiLock(['a', 'b']));
    await useHold(call, desk, await call(lock, 'acquire', wait(desk)));
    await useHold(call, desk, await call(lock, 'tryAcquire'));
    await call(lock, 'run', () => work(desk), wait(desk));
    await call(lock, 'inspect');
  },

  async (call, desk) => {
    const lock = desk.conclave.rwLock('rw');
    const reading = await call(lock.read, 'acquire', wait(desk));
    await work(desk);
    const writing = reading && (await call(reading, 'tryUpgrade'));
    await work(desk);
    await useHold(call, desk, writing && (await call(writing, 'downgrade')));
    for (const hold of [writing, reading]) if (hold) await call(hold, 'release');
    await call(lock, 'inspect');
  },

  async (call, desk) => {
    const semaphore = desk.conclave.semaphore('s');
    await call(semaphore, 'resize', oneOf(desk, 1, 2));
    await useHold(call, desk, await call(semaphore, 'acquire', wait(desk)));
    await useHold(call, desk, await call(semaphore, 'tryAcquire'));
    await call(semaphore, 'run', () => work(desk), wait(desk));
    await call(semaphore, 'inspect');
  },

  async (call, desk) => {
    const election = desk.conclave.election('e');
    const leadership = await call(election, 'campaign', 'first', wait(desk));
    await call(election, 'leader');
    if (!leadership) return briefly(desk, (signal) => call(election, 'observe', { signal }));
    await work(desk);
    await call(leadership, 'proclaim', 'second');
    const successor = call(election, 'campaign', 'next', wait(desk)).then(
      (next) => next && call(next, 'resign'),
    );
    await work(desk);
    const target = (await call(election, 'candidates'))?.at(-1);
    if (target && target.key !== leadership.key) await call(leadership, 'transferTo', target.key, wait(desk));
    await call(leadership, 'resign');
    return successor;
  },

  (call, desk) =>
    briefly(desk, (signal) => call(desk.conclave.election('e'), 'lead', () => work(desk), { signal })),

  async (call, desk) => {
    const gate = desk.conclave.gate('g');
    await call(gate, 'close', { whileAlive: oneOf(desk, true, false) });
    await call(gate, 'wait', wait(desk));
    await call(gate, 'open');
  },

  async (call, desk) => {
    const barrier = desk.conclave.doubleBarrier('d', { parties: oneOf(desk, 1, 1, 2) });
    const entry = await call(barrier, 'enter', wait(desk));
    await work(desk);
    if (entry) await call(entry, 'leave', wait(desk));
    await call(barrier, 'run', () => work(desk), wait(desk));
    await briefly(desk, (signal) => call(barrier, 'observe', { signal }));
  },

  async (call, desk) => {
    const barrier = desk.conclave.cyclicBarrier('c', { parties: oneOf(desk, 1, 2) });
    await call(barrier, 'wait', wait(desk));
    await briefly(desk, (signal) => call(barrier, 'observe', { signal }));
  },

  async (call, desk) => {
    const latch = desk.conclave.latch('l', { count: 2 });
    await call(latch, 'arrive');
    await call(latch, 'wait', wait(desk));
    await call(latch, 'remaining');
    await briefly(desk, (signal) => call(latch, 'observe', { signal }));
    await call(latch, 'reset');
  },

  async (call, desk) => {
    const group = desk.conclave.group('g');
    const membership = await call(group, 'join', 'first', wait(desk));
    await call(group, 'members');
    await briefly(desk, (signal) => call(group, 'watch', { signal }));
    if (!membership) return;
    await call(membership, 'update', 'second', wait(desk));
    await call(membership, 'leave');
  },

  async (call, desk) => {
    const shards = desk.conclave.group('sharded').shards(2);
    await briefly(desk, (signal) => call(shards, 'run', () => work(desk), { signal }));
    await call(shards, 'inspect');
  },

  async (call, desk) => {
    const config = desk.conclave.config<number>('c', { fallback: 0 });
    await call(config, 'ready', wait(desk));
    await call(config, 'set', 1, { force: true });
    await call(config, 'update', (value) => value + 1, wait(desk));
    await briefly(desk, (signal) => call(config, oneOf(desk, 'changes', 'errors'), { signal }));
    await call(config, 'clear', { force: true });
    await call(config, 'close');
  },

  async (call, desk) => {
    const settings = desk.conclave.settings<number>('s');
    await call(settings, 'ready', wait(desk));
    await call(settings, 'set', 'a', 1, { force: true });
    await call(settings, 'update', 'a', (value = 0) => value + 1, wait(desk));
    await briefly(desk, (signal) => call(settings, oneOf(desk, 'changes', 'errors'), { signal }));
    await call(settings, 'delete', 'a', { force: true });
    await call(settings, 'close');
  },

  async (call, desk) => {
    const [counter, ids] = [desk.conclave.counter('n'), desk.conclave.ids('i', { block: 2 })];
    await call(counter, 'add');
    await call(counter, 'compareAndSet', 1, 2);
    await call(counter, 'get');
    await briefly(desk, (signal) => call(counter, 'observe', { signal }));
    await call(counter, 'set', 0);
    await call(ids, 'next');
    await call(ids, 'nextMany', 3);
  },

  async (call, desk) => {
    const limiter = desk.conclave.rateLimiter('r', { max: 5, perMs: 500 });
    await call(limiter, 'tryTake');
    await call(limiter, 'take', { ...wait(desk), tokens: 2 });
    await work(desk);
    await call(limiter, 'tryTake', { tokens: 2 });
  },

  async (call, desk) => {
    const { conclave } = desk;
    await call(conclave, oneOf(desk, 'requestRelease', 'forceRelease'), 'mutex', 'm');
    await call(conclave, 'atomically', async (txn) => txn.put('app/a', ''), wait(desk));
    await call(conclave, oneOf(desk, 'list', 'queues', 'health'));
    const dedicated = await call(conclave, 'withSession');
    if (dedicated) await call(dedicated.mutex('a'), 'run', () => work(desk), wait(desk));
    await dedicated?.close();
    await call(conclave.inNamespace(conclave.namespace), oneOf(desk, 'close', 'shutdown'));
  },

  async (call, desk) => {
    const queue = desk.conclave.queue<number>('q');
    await call(queue, 'enqueue', 1, { id: 'a' });
    await call(queue, oneOf(desk, 'enqueueAll', 'enqueueFlow'), [{ value: 2, id: 'b' }]);
    const delivery = await call(queue, 'receive', wait(desk));
    if (!delivery) return;
    await work(desk);
    await call(delivery, 'progress', 1);
    await call(delivery, 'step', 'first', () => 1);
    const settlements = [
      () => call(delivery, 'ack'),
      () => call(delivery, 'postpone', { delayMs: 100 }),
      () => call(delivery, 'retry'),
      () => call(delivery, 'fail', new Error('failed')),
    ] as const;
    await oneOf(desk, ...settlements)();
    await call(delivery, 'release');
  },

  async (call, desk) => {
    const queue = desk.conclave.queue<number>('q');
    await call(queue, 'enqueue', 1, { id: 'a', replace: true });
    await briefly(desk, (signal) =>
      call(queue, oneOf(desk, 'work', 'workBatches'), () => work(desk), { signal }),
    );
    await call(queue, 'waitFor', 'a', wait(desk));
    await briefly(desk, (signal) => call(queue, 'events', { signal }));
  },

  async (call, desk) => {
    const queue = desk.conclave.queue<number>('q');
    await call(queue, 'pause');
    await call(queue, 'change', 'a', { value: 3 });
    await call(queue, oneOf(desk, 'get', 'cancel', 'forceRelease'), 'b');
    await call(queue, 'resume');
    await call(queue, oneOf(desk, 'inspect', 'jobs', 'clear'));
    await call(queue.deadLetters, oneOf(desk, 'get', 'retry', 'drop'), 'a');
    await call(queue.deadLetters, oneOf(desk, 'list', 'retryAll', 'dropAll'));
  },

  async (call, desk) => {
    const queue = desk.conclave.queue<number>('scheduled');
    await call(queue, 'schedule', 'a', { everyMs: 60_000 }, 1);
    await call(queue, 'scheduleAll', 'set', []);
    await call(queue, 'schedules');
    await call(queue, 'unschedule', 'a');
  },

  async (call, desk) => {
    const plain = desk.conclave.queue({ path: 'app/plain' });
    const prioritized = desk.conclave.queue({ path: 'app/prioritized' }, { prioritized: true });
    await call(plain, 'enqueue', 'item');
    await call(prioritized, 'enqueue', 'item', 1);
    for (const queue of [plain, prioritized]) await call(queue, 'dequeue', wait(desk));
  },
];

async function useHold(call: Call, desk: Desk, hold: Hold | undefined): Promise<void> {
  if (!hold) return;
  await work(desk);
  await call(hold, 'commit', [put('app/a', '')]);
  await call(hold, 'release');
}

function work(desk: Desk): Promise<void> {
  return desk.pause(desk.random.between(0, 100));
}

/** Draws a time limit, which is sometimes longer than a session's TTL. */
function limitMs(desk: Desk): number {
  return Math.ceil(desk.random.between(0, oneOf(desk, 100, 100, 500, 6_000)));
}

function wait(desk: Desk): { readonly signal: AbortSignal; readonly timeoutMs: number } {
  return { signal: desk.signal, timeoutMs: limitMs(desk) };
}

/** Runs a call that ends only when its signal aborts. */
async function briefly(desk: Desk, run: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
  const stop = new AbortController();
  await Promise.all([
    run(stop.signal),
    desk.pause(limitMs(desk)).then(() => stop.abort(new Error('enough'))),
  ]);
}

function oneOf<const Choices extends readonly unknown[]>(
  { random }: Desk,
  ...choices: Choices
): Choices[number] {
  return choices[Math.floor(random.between(0, choices.length))];
}
