import type { Conclave } from '../../../src/index.js';
import { Jobs } from './jobs.js';
import { checkJobs } from './check-jobs.js';
import type { WorkloadContext, Evidence, Workload } from './workload.js';

const keepMs = 1_000;
const limits = { attempts: 2, maxCrashes: 2, maxRunning: 2 };
const jobs = new Jobs('m', { keepMs, ...limits, backoff: { minMs: 40, maxMs: 200 } });

/** The clients that have already decided whether to read the events of the queue. */
const watchers = new WeakSet<Conclave>();

/**
 * Jobs are enqueued in batches, canceled, and retried from the dead-letter queue. The queue limits the number
 * of running jobs, and is sometimes paused.
 */
// guarantees.md: no-job-lost
export const managedQueue: Workload = {
  name: 'managed-queue',
  weight: 2,
  sometimes: [
    'pause: ok',
    'cancelled while it ran',
    'dead letter retried',
    'waitFor: ok',
    'event: dead',
    'lost',
  ],

  async runRound(context) {
    if (!watchers.has(context.conclave)) {
      watchers.add(context.conclave);
      if (context.random.next() < 0.5) void jobs.watch(context);
    }
    const ids = await jobs.enqueueAll(context, Math.floor(context.random.between(0, 4)));
    const all = await Promise.allSettled([work(context), work(context), manage(context, ids)]);
    for (const each of all) if (each.status === 'rejected') throw each.reason;
  },

  async finish(context) {
    await jobs.setPaused(context, false);
    await jobs.drain(context);
  },

  check: (evidence: Evidence) => checkJobs(evidence, { queue: jobs.name, keepMs, ...limits }),
};

async function work(context: WorkloadContext): Promise<void> {
  const { random } = context;
  const delivery = await jobs.receive(context, random.next() < 0.3 ? 0 : Math.ceil(random.between(0, 2_000)));
  if (!delivery) return;
  try {
    await context.pause(random.between(0, 800));
    const roll = random.next();
    if (roll < 0.5) await jobs.ack(context, delivery);
    else await jobs.nack(context, delivery, roll < 0.75 ? 'retry' : roll < 0.9 ? 'fail' : 'return');
  } finally {
    await delivery[Symbol.asyncDispose]();
  }
}

async function manage(context: WorkloadContext, ids: readonly string[]): Promise<void> {
  const { random } = context;
  await context.pause(random.between(0, 300));
  const roll = random.next();
  if (roll < 0.4) {
    const id = await jobs.cancelOne(context, ids);
    return id === undefined ? undefined : jobs.awaitEnd(context, id);
  }
  if (roll < 0.7) return jobs.respawn(context);
  if (roll < 0.85) {
    await jobs.setPaused(context, true);
    await context.pause(random.between(0, 500));
  }
  await jobs.setPaused(context, false);
}
