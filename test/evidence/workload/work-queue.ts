import { type Compare, type Conclave, type Delivery, isConclaveError, put } from '../../../src/index.js';
import { checkJobs, type JobsOptions } from './check-jobs.js';
import { guardedKey } from './check-handlers.js';
import { factsOf, Jobs } from './jobs.js';
import { resyncMs } from './jobs-order.js';
import type { Workload, WorkloadContext } from './workload.js';

/**
 * Clients run `work` at several concurrencies with short and long handlers, and stop it gracefully. Concurrently, they
 * enqueue, cancel and force-release jobs, and wait for them.
 */
// guarantees.md: no-job-lost
export const workQueue: Workload = workloadOf('work-queue', { groupConcurrency: 2 });
export const strictWorkQueue: Workload = workloadOf('strict-work-queue', { strictGroupOrder: true });
/** A stalled process keeps its session, and so its jobs and its role. */
export const threadedWorkQueue: Workload = { ...workloadOf('threaded-work-queue', {}), maxStallMs: 6_000 };

/** Calls are rare, because the next call often ends a stall. */
export const quietWorkQueue: Workload = {
  ...workloadOf('quiet-work-queue', {}, 5_000),
  clients: 4,
  hasMildRuns: true,
  sometimes: [],
};

const silentOptions = { keepMs: 1_000 };
const silentJobs = new Jobs('w', { ...silentOptions, backoff: { minMs: 40, maxMs: 200 } });
/** Outlasts the faults, the resync after them, and the longest wait for a job. */
const silenceMs = resyncMs + 9_000;

/** Calls occur only during the faults, so that only a periodic resync repairs a stale view. Some handlers outlast it. */
export const silentWorkQueue: Workload = {
  name: 'silent-work-queue',
  weight: 20,
  clients: 4,
  latencyMs: 10,
  hasOnlySilentFaults: true,

  async runRound(context) {
    const { random } = context;
    const stop = new AbortController();
    const isWorker = random.next() < 0.7;
    const working = isWorker && work(silentJobs, context, stop.signal, [0, 100, silenceMs]);
    const calling = async (): Promise<void> => {
      // The last enqueues find the workers idle, because any write would show a worker that its mirror is stale.
      for (const ms of [0, 0, 0, ...(isWorker ? [] : [2_800])]) {
        await context.pause(ms + random.between(0, 600));
        await silentJobs
          .enqueue(context, random.next() < 0.2 ? { group: 'g' } : {})
          .catch((error: unknown) => {
            if (!isConclaveError(error)) throw error;
          });
      }
      await context.pause(silenceMs);
      context.note('work stopped', silentJobs.name);
      stop.abort(new Error('the worker stops'));
    };
    await Promise.all([working, calling()]);
  },

  finish: (context) => silentJobs.drain(context),

  check: (evidence) => checkJobs(evidence, { queue: silentJobs.name, ...silentOptions }),
};

/** @param maxPauseMs the longest time between two calls of a client */
function workloadOf(
  name: string,
  groups: Pick<JobsOptions, 'groupConcurrency' | 'strictGroupOrder'>,
  maxPauseMs = 400,
): Workload {
  const options = { keepMs: 1_000, attempts: 3, maxCrashes: 3, ...groups };
  const jobs = new Jobs('w', { ...options, backoff: { minMs: 40, maxMs: 200 } });
  const started = new WeakSet<Conclave>();
  return {
    name,
    weight: 20,
    skipsShortRun: true,
    clients: 3,
    latencyMs: 10,
    hasQueueFaults: true,
    skewedShare: 0.3,
    sometimes: [
      'work: ok',
      'guard held',
      'guard failed',
      'cancelled while it ran',
      'force-released',
      'enqueued again',
      'dead letter retried',
      'waitFor: ok',
      'event: completed',
      'event: dead',
      'queue.reclaimed',
    ],

    async runRound(context) {
      if (!started.has(context.conclave) && context.random.next() < 0.4) void jobs.watch(context);
      started.add(context.conclave);
      const stop = new AbortController();
      const managing = manage(jobs, context, maxPauseMs).finally(() => {
        context.note('work stopped', jobs.name);
        stop.abort(new Error('the worker stops'));
      });
      const all = await Promise.allSettled([managing, work(jobs, context, stop.signal)]);
      for (const each of all) if (each.status === 'rejected') throw each.reason;
    },

    finish: (context) => jobs.drain(context),

    check: (evidence) => checkJobs(evidence, { queue: jobs.name, ...options }),
  };
}

/** @param handlerMs the choices for the longest time that this worker's handlers take */
async function work(
  jobs: Jobs,
  context: WorkloadContext,
  signal: AbortSignal,
  handlerMs: readonly number[] = [0, 10, 10, 600],
): Promise<void> {
  const concurrency = pick(context, [0, 1, 1, 2, 5, 20]);
  const maxMs = pick(context, handlerMs);
  if (concurrency === 0) return;
  const options = { concurrency, signal, drain: context.random.next() < 0.7, onError: () => {} };
  const handler = (delivery: Delivery): Promise<unknown> => handle(jobs, context, delivery, maxMs);
  await context.call('work', jobs.name, {}, () => jobs.queue(context).work(handler, options));
}

async function handle(
  jobs: Jobs,
  context: WorkloadContext,
  delivery: Delivery,
  maxMs: number,
): Promise<unknown> {
  const { random } = context;
  const facts = factsOf(delivery);
  const guard = delivery.guard();
  const received = { ...facts, tag: String(delivery.value), attempt: delivery.attempt };
  void context.call(
    'receive',
    jobs.name,
    { isHandler: true },
    () => Promise.resolve(),
    () => received,
  );
  context.note('handler started', jobs.name, facts);
  const aborted: PromiseWithResolvers<void> = Promise.withResolvers();
  delivery.signal.addEventListener('abort', () => aborted.resolve());
  const busy = async (): Promise<void> => {
    if (random.next() < 0.1) await delivery.progress(50).catch(() => {});
    if (maxMs > 0) await context.pause(random.between(0, maxMs));
  };
  if (!delivery.signal.aborted) await Promise.race([busy(), aborted.promise]);
  context.note('handler ended', jobs.name, facts);
  // This races with the settlement, and often follows it.
  if (random.next() < 0.3) void writeGuarded(jobs, context, { facts, guard });

  /** Records a settlement by the worker, whose outcome the handler never learns. */
  const expect = (call: string, input = {}): void =>
    void context.call(call, jobs.name, { ...facts, ...input }, () => new Promise(() => {}));
  const roll = random.next();
  if (delivery.signal.aborted) return jobs.nack(context, delivery, 'return');
  if (roll < 0.6) {
    expect('ack');
    return roll < 0.1 ? 'done' : undefined;
  }
  if (roll < 0.75) return jobs.ack(context, delivery);
  if (roll < 0.9) return jobs.nack(context, delivery, 'retry', pick(context, [undefined, 0, 150]));
  return jobs.nack(context, delivery, roll < 0.94 ? 'fail' : 'return');
}

/** Never rejects. */
async function writeGuarded(
  jobs: Jobs,
  context: WorkloadContext,
  { facts, guard }: { readonly facts: ReturnType<typeof factsOf>; readonly guard: readonly Compare[] },
): Promise<void> {
  await context.pause(pick(context, [0, 0, 30]));
  const write = { if: guard, then: [put(guardedKey, JSON.stringify(facts))] };
  const result = await context.conclave.store.txn(write).catch(() => undefined);
  if (!result) return;
  const revision = Number(result.header.revision);
  context.note(result.succeeded ? 'guard held' : 'guard failed', jobs.name, { ...facts, revision });
}

async function manage(jobs: Jobs, context: WorkloadContext, maxPauseMs: number): Promise<void> {
  const { random } = context;
  let ids: readonly string[] = [];
  for (let steps = pick(context, [2, 4, 8]); steps > 0 && !context.signal.aborted; steps--) {
    const roll = random.next();
    if (roll < 0.3) ids = await jobs.enqueueAll(context, pick(context, [1, 2, 2, 4, 4, 16]));
    else if (roll < 0.38) await overtake(jobs, context);
    else if (roll < 0.6)
      await jobs.enqueue(context, {
        ...(random.next() < 0.5 && { group: pick(context, ['a', 'g']) }),
        ...(random.next() < 0.3 && { delayMs: pick(context, [50, 400, 1_500]) }),
        ...(random.next() < 0.3 && { priority: 5 }),
      });
    else if (roll < 0.75) {
      const id = await jobs.cancelOne(context, ids);
      if (id !== undefined && random.next() < 0.3) await jobs.awaitEnd(context, id).catch(() => {});
    } else if (roll < 0.82) await jobs.forceReleaseOne(context);
    else if (roll < 0.9) await jobs.cancelAndEnqueueAgain(context);
    else if (roll < 0.95) await jobs.respawn(context);
    else if (ids[0] !== undefined) await jobs.awaitEnd(context, ids[0]).catch(() => {});
    await context.pause(random.between(0, maxPauseMs));
  }
}

/** Urgent jobs follow the first job of a group, so that two dispatchers may choose different jobs of that group. */
async function overtake(jobs: Jobs, context: WorkloadContext): Promise<void> {
  const group = context.random.uint32().toString(36);
  await jobs.enqueue(context, { group });
  await Promise.allSettled([1, 2, 3].map(() => jobs.enqueue(context, { group, priority: 5 })));
}

function pick<T>({ random }: WorkloadContext, values: readonly T[]): T {
  return values[Math.floor(random.between(0, values.length))] as T;
}
