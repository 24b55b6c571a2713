import type { Conclave } from '../../../src/index.js';
import { Jobs } from './jobs.js';
import { judgeJobs } from './jobs-judge.js';
import type { Desk, Evidence, Workload } from './workload.js';

const keepMs = 1_000;
const limits = { attempts: 2, maxCrashes: 2, maxRunning: 2 };
const jobs = new Jobs('m', { keepMs, ...limits, backoff: { minMs: 40, maxMs: 200 } });

/** The clients that have already decided whether to read the events of the queue. */
const followers = new WeakSet<Conclave>();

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
    'back from the dead',
    'waitFor: ok',
    'told: dead',
    'lost',
  ],

  async turn(desk) {
    if (!followers.has(desk.conclave)) {
      followers.add(desk.conclave);
      if (desk.random.next() < 0.5) void jobs.follow(desk);
    }
    const ids = await jobs.putAll(desk, Math.floor(desk.random.between(0, 4)));
    const all = await Promise.allSettled([work(desk), work(desk), manage(desk, ids)]);
    for (const each of all) if (each.status === 'rejected') throw each.reason;
  },

  async finish(desk) {
    await jobs.setPaused(desk, false);
    await jobs.drain(desk);
  },

  judge: (evidence: Evidence) => judgeJobs(evidence, { queue: jobs.name, keepMs, ...limits }),
};

async function work(desk: Desk): Promise<void> {
  const { random } = desk;
  const delivery = await jobs.take(desk, random.next() < 0.3 ? 0 : Math.ceil(random.between(0, 2_000)));
  if (!delivery) return;
  try {
    await desk.pause(random.between(0, 800));
    const dice = random.next();
    if (dice < 0.5) await jobs.ack(desk, delivery);
    else await jobs.nack(desk, delivery, dice < 0.75 ? 'retry' : dice < 0.9 ? 'fail' : 'return');
  } finally {
    await delivery[Symbol.asyncDispose]();
  }
}

async function manage(desk: Desk, ids: readonly string[]): Promise<void> {
  const { random } = desk;
  await desk.pause(random.between(0, 300));
  const dice = random.next();
  if (dice < 0.4) {
    const id = await jobs.cancelOne(desk, ids);
    return id === undefined ? undefined : jobs.awaitEnd(desk, id);
  }
  if (dice < 0.7) return jobs.revive(desk);
  if (dice < 0.85) {
    await jobs.setPaused(desk, true);
    await desk.pause(random.between(0, 500));
  }
  await jobs.setPaused(desk, false);
}
