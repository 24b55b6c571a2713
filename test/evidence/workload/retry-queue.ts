import { Jobs } from './jobs.js';
import { checkJobs } from './check-jobs.js';
import type { Evidence, Workload } from './workload.js';

const keepMs = 1_000;
const limits = { attempts: 3, maxCrashes: 2 };
const jobs = new Jobs('r', { keepMs, ...limits, backoff: { minMs: 40, maxMs: 200 } });

/** Jobs are delayed, fail, are retried, and are dead-lettered. */
// guarantees.md: no-job-lost
export const retryQueue: Workload = {
  name: 'retry-queue',
  weight: 2,
  sometimes: ['nack: ok', 'nack: HOLD_LOST', 'queue.promoted', 'queue.reclaimed', 'lost'],

  async runRound(context) {
    const { random } = context;
    if (random.next() < 0.7)
      await jobs.enqueue(context, random.next() < 0.5 ? { delayMs: Math.ceil(random.between(0, 500)) } : {});
    const delivery = await jobs.receive(context, Math.ceil(random.between(0, 1_000)));
    if (!delivery) return;
    try {
      await context.pause(random.between(0, 500));
      const roll = random.next();
      if (roll < 0.4) await jobs.ack(context, delivery, 'done');
      else if (roll < 0.7) await jobs.nack(context, delivery, 'retry');
      else if (roll < 0.85) await jobs.nack(context, delivery, 'retry', Math.floor(random.between(0, 300)));
      else await jobs.nack(context, delivery, roll < 0.9 ? 'fail' : 'return');
    } finally {
      await delivery[Symbol.asyncDispose]();
    }
  },

  async finish(context) {
    await jobs.drain(context);
    if (context.random.next() < 0.9) return;
    // Long after the last fault, a delayed job must become ready on time.
    await context.pause(12_000);
    await jobs.enqueue(context, { delayMs: 300 });
    await jobs.drain(context);
  },

  check: (evidence: Evidence) => checkJobs(evidence, { queue: jobs.name, keepMs, ...limits }),
};
