import { type Hold, type PauseOptions, put } from '../../../src/index.js';
import type { WorkloadContext } from './workload.js';

type MethodOf<T, Name extends keyof T> = Extract<T[Name], (...args: never[]) => unknown>;

/** Calls a public method and records the call. Resolves with undefined if the method rejects. */
export type Call = <T extends object, Name extends keyof T & string>(
  target: T,
  name: Name,
  ...args: Parameters<MethodOf<T, Name>>
) => Promise<Awaited<ReturnType<MethodOf<T, Name>>> | undefined>;

type Use = (call: Call, context: WorkloadContext) => Promise<unknown>;

/** Ways to use each primitive. Together they call every public method, and each leaves nothing open. */
export const methodUses: readonly Use[] = [
  async (call, context) => {
    const { conclave } = context;
    const lock = oneOf(context, conclave.mutex('m', { lockDelayMs: 200 }), conclave.multiLock(['a', 'b']));
    await useHold(call, context, await call(lock, 'acquire', wait(context)));
    await useHold(call, context, await call(lock, 'tryAcquire'));
    await call(lock, 'run', () => work(context), wait(context));
    await call(lock, 'tryRun', () => work(context), { maxHoldMs: limitMs(context) });
    await call(lock, 'inspect');
  },

  async (call, context) => {
    const mutex = context.conclave.mutex('a');
    const request = { owner: oneOf(context, 'x', 'y'), ttlMs: 2_000 };
    const reservation = await call(mutex, 'tryReserve', request);
    await work(context);
    await call(mutex, 'tryReserve', { ...request, fencingToken: reservation?.fencingToken });
    await call(mutex, 'unreserve', request.owner);
  },

  async (call, context) => {
    const lock = context.conclave.rwLock('rw');
    const reading = await call(lock.read, 'acquire', wait(context));
    await work(context);
    const writing = reading && (await call(reading, 'tryUpgrade'));
    await work(context);
    await useHold(call, context, writing && (await call(writing, 'downgrade')));
    for (const hold of [writing, reading]) if (hold) await call(hold, 'release');
    await call(lock, 'inspect');
  },

  async (call, context) => {
    const semaphore = context.conclave.semaphore('s');
    await call(semaphore, 'resize', oneOf(context, 1, 2));
    await useHold(call, context, await call(semaphore, 'acquire', wait(context)));
    await useHold(call, context, await call(semaphore, 'tryAcquire'));
    await call(semaphore, 'run', () => work(context), wait(context));
    await call(semaphore, 'tryRun', () => work(context), { maxHoldMs: limitMs(context) });
    await call(semaphore, 'inspect');
  },

  async (call, context) => {
    const election = context.conclave.election('e');
    const leadership = await call(election, 'campaign', 'first', wait(context));
    await call(election, 'leader');
    if (!leadership) return briefly(context, (signal) => call(election, 'observe', { signal }));
    await work(context);
    await call(leadership, 'proclaim', 'second');
    const successor = call(election, 'campaign', 'next', wait(context)).then(
      (next) => next && call(next, 'resign'),
    );
    await work(context);
    const target = (await call(election, 'candidates'))?.at(-1);
    if (target && target.key !== leadership.key)
      await call(leadership, 'transferTo', target.key, wait(context));
    await call(leadership, 'resign');
    return successor;
  },

  (call, context) =>
    briefly(context, (signal) =>
      call(context.conclave.election('e'), 'lead', () => work(context), { signal }),
    ),

  async (call, context) => {
    const { conclave } = context;
    await call(conclave, 'once', 'o', () => work(context), wait(context));
    await call(conclave, 'resetOnce', 'o', wait(context));
  },

  async (call, context) => {
    const gate = context.conclave.gate('g');
    await call(gate, 'close', { whileAlive: oneOf(context, true, false) });
    await call(gate, 'wait', wait(context));
    await call(gate, 'open');
  },

  async (call, context) => {
    const barrier = context.conclave.doubleBarrier('d', { parties: oneOf(context, 1, 1, 2) });
    const entry = await call(barrier, 'enter', wait(context));
    await work(context);
    if (entry) await call(entry, 'leave', wait(context));
    await call(barrier, 'run', () => work(context), wait(context));
    await briefly(context, (signal) => call(barrier, 'observe', { signal }));
  },

  async (call, context) => {
    const barrier = context.conclave.cyclicBarrier('c', { parties: oneOf(context, 1, 2) });
    await call(barrier, 'wait', wait(context));
    await briefly(context, (signal) => call(barrier, 'observe', { signal }));
  },

  async (call, context) => {
    const latch = context.conclave.latch('l', { count: 2 });
    await call(latch, 'arrive');
    await call(latch, 'wait', wait(context));
    await call(latch, 'remaining');
    await briefly(context, (signal) => call(latch, 'observe', { signal }));
    await call(latch, 'reset');
  },

  async (call, context) => {
    const group = context.conclave.group('g');
    const membership = await call(group, 'join', 'first', wait(context));
    await call(group, 'members');
    await briefly(context, (signal) => call(group, 'watch', { signal }));
    if (!membership) return;
    await call(membership, 'update', 'second', wait(context));
    await call(membership, 'leave');
  },

  async (call, context) => {
    const shards = context.conclave.group('sharded').shards(2);
    await briefly(context, (signal) => call(shards, 'run', () => work(context), { signal }));
    await call(shards, 'inspect');
  },

  async (call, context) => {
    const config = context.conclave.config<number>('c', { fallback: 0 });
    await call(config, 'ready', wait(context));
    await call(config, 'set', 1, { force: true });
    await call(config, 'update', (value) => value + 1, wait(context));
    await briefly(context, (signal) => call(config, oneOf(context, 'changes', 'errors'), { signal }));
    await call(config, 'clear', { force: true });
    await call(config, 'close');
  },

  async (call, context) => {
    const settings = context.conclave.settings<number>('s');
    await call(settings, 'ready', wait(context));
    await call(settings, 'set', 'a', 1, { force: true });
    await call(settings, 'update', 'a', (value = 0) => value + 1, wait(context));
    await briefly(context, (signal) => call(settings, oneOf(context, 'changes', 'errors'), { signal }));
    await call(settings, 'delete', 'a', { force: true });
    await call(settings, 'close');
  },

  async (call, context) => {
    const [counter, ids] = [context.conclave.counter('n'), context.conclave.ids('i', { block: 2 })];
    await call(counter, 'add');
    await call(counter, 'compareAndSet', 1, 2);
    await call(counter, 'get');
    await briefly(context, (signal) => call(counter, 'observe', { signal }));
    await call(counter, 'set', 0);
    await call(ids, 'next');
    await call(ids, 'nextMany', 3);
  },

  async (call, context) => {
    const limiter = context.conclave.rateLimiter('r', { max: 5, perMs: 500 });
    await call(limiter, 'tryTake');
    await call(limiter, 'take', { ...wait(context), tokens: 2 });
    await work(context);
    await call(limiter, 'tryTake', { tokens: 2 });
  },

  async (call, context) => {
    const { conclave } = context;
    await call(conclave, oneOf(context, 'requestRelease', 'forceRelease'), 'mutex', 'm');
    await call(conclave, 'atomically', async (txn) => txn.put('app/a', ''), wait(context));
    await call(conclave, oneOf(context, 'list', 'queues', 'health'));
    const dedicated = await call(conclave, 'withSession');
    if (dedicated) await call(dedicated.mutex('a'), 'run', () => work(context), wait(context));
    await dedicated?.close();
    await call(conclave.inNamespace(conclave.namespace), oneOf(context, 'close', 'shutdown'));
  },

  async (call, context) => {
    const queue = context.conclave.queue<number>('q');
    await call(queue, 'enqueue', 1, { id: 'a' });
    await call(queue, oneOf(context, 'enqueueAll', 'enqueueFlow'), [{ value: 2, id: 'b' }]);
    const delivery = await call(queue, 'receive', wait(context));
    if (!delivery) return;
    await work(context);
    await call(delivery, 'progress', 1);
    await call(delivery, 'step', 'first', () => 1);
    const settlements = [
      () => call(delivery, 'ack'),
      () => call(delivery, 'postpone', { delayMs: 100 }),
      () => call(delivery, 'retry'),
      () => call(delivery, 'fail', new Error('failed')),
    ] as const;
    await oneOf(context, ...settlements)();
    await call(delivery, 'release');
  },

  async (call, context) => {
    const queue = context.conclave.queue<number>('q');
    await call(queue, 'enqueue', 1, { id: 'a', replace: true });
    await briefly(context, (signal) =>
      call(queue, oneOf(context, 'work', 'workBatches'), () => work(context), { signal }),
    );
    await call(queue, 'waitFor', 'a', wait(context));
    await briefly(context, (signal) => call(queue, 'events', { signal }));
  },

  async (call, context) => {
    const queue = context.conclave.queue<number>('q');
    await call(queue, 'pause');
    await call(queue, 'change', 'a', { value: 3 });
    await call(queue, oneOf(context, 'get', 'cancel', 'forceRelease'), 'b');
    await call(queue, 'resume');
    await call(queue, oneOf(context, 'inspect', 'jobs', 'clear', 'recent', 'clearFinished'));
    await call(queue.deadLetters, oneOf(context, 'get', 'retry', 'drop'), 'a');
    await call(queue.deadLetters, oneOf(context, 'list', 'retryAll', 'dropAll'));
  },

  async (call, context) => {
    const queue = context.conclave.queue<number>('scheduled');
    await call(queue, 'schedule', 'a', { everyMs: 60_000 }, 1);
    await call(queue, 'scheduleAll', 'set', [
      { name: oneOf(context, 'b', 'c'), when: { everyMs: 60_000 }, value: 1 },
    ]);
    await call(queue, 'schedules');
    await call(queue, 'unschedule', 'a');
    await call(queue, 'setLimits', { group: 'g', concurrency: 2 });
    const timed: { pause(options: PauseOptions): Promise<void> } = queue; // the last overload has no options
    await call(timed, 'pause', { group: 'g', forMs: 100 });
    await call(queue, oneOf(context, 'limits', 'groupLimits'));
    await call(queue, 'setLimits', { group: 'g', concurrency: null });
  },

  async (call, context) => {
    const plain = context.conclave.queue({ path: 'app/plain' });
    const prioritized = context.conclave.queue({ path: 'app/prioritized' }, { prioritized: true });
    await call(plain, 'enqueue', 'item');
    await call(prioritized, 'enqueue', 'item', 1);
    for (const queue of [plain, prioritized]) await call(queue, 'dequeue', wait(context));
  },
];

async function useHold(call: Call, context: WorkloadContext, hold: Hold | undefined): Promise<void> {
  if (!hold) return;
  await work(context);
  await call(hold, 'commit', [put('app/a', '')]);
  await call(hold, 'release');
}

function work(context: WorkloadContext): Promise<void> {
  return context.pause(context.random.between(0, 100));
}

/** Draws a time limit, which is sometimes longer than a session's TTL. */
function limitMs(context: WorkloadContext): number {
  return Math.ceil(context.random.between(0, oneOf(context, 100, 100, 500, 6_000)));
}

function wait(context: WorkloadContext): { readonly signal: AbortSignal; readonly timeoutMs: number } {
  return { signal: context.signal, timeoutMs: limitMs(context) };
}

/** Runs a call that ends only when its signal aborts. */
async function briefly(
  context: WorkloadContext,
  run: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const stop = new AbortController();
  await Promise.all([
    run(stop.signal),
    context.pause(limitMs(context)).then(() => stop.abort(new Error('enough'))),
  ]);
}

function oneOf<const Choices extends readonly unknown[]>(
  { random }: WorkloadContext,
  ...choices: Choices
): Choices[number] {
  return choices[Math.floor(random.between(0, choices.length))];
}
