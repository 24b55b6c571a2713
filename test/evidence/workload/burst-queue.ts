import { checkJobs } from './check-jobs.js';
import { Jobs } from './jobs.js';
import type { Workload, WorkloadContext } from './workload.js';

const keepMs = 1_000;
const limits = { attempts: 2, maxCrashes: 2 };
const jobs = new Jobs('b', { keepMs, ...limits, backoff: { minMs: 40, maxMs: 200 } });

/**
 * Clients enqueue, claim and settle many jobs concurrently. The batches of other workloads are too small to exceed a
 * low `--max-txn-ops`.
 */
// guarantees.md: no-job-lost
export const burstQueue: Workload = {
  name: 'burst-queue',
  weight: 20,
  sometimes: ['ack: ok', 'nack: ok', 'lost'],

  async runRound(context) {
    const { random } = context;
    const count = random.next() < 0.7 ? 1 : Math.floor(random.between(8, 40));
    if (random.next() < 0.5) await jobs.enqueueAll(context, count);
    else await repeatConcurrently(count, () => jobs.enqueue(context));
    const workMs = random.between(0, 800);
    await repeatConcurrently(count + 1, () => work(context, workMs));
  },

  finish: (context) => jobs.drain(context),

  check: (evidence) => checkJobs(evidence, { queue: jobs.name, keepMs, ...limits }),
};

async function work(context: WorkloadContext, ms: number): Promise<void> {
  await using delivery = await jobs.receive(context, 500);
  if (!delivery) return;
  await context.pause(ms);
  if (context.random.next() < 0.9) await jobs.ack(context, delivery);
  else await jobs.nack(context, delivery, 'retry');
}

/** Waits for all calls, and then throws the first error. */
async function repeatConcurrently(count: number, call: () => Promise<void>): Promise<void> {
  const results = await Promise.allSettled(Array.from({ length: count }, call));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
