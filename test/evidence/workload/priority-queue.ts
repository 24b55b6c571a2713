import { Jobs } from './jobs.js';
import { checkJobs } from './check-jobs.js';
import type { Evidence, Workload } from './workload.js';

const jobs = new Jobs('p', { keepMs: 0 });

/**
 * Jobs with several priorities. Higher priorities run first, and jobs with the same priority run in order.
 */
// guarantees.md: queue-fifo
export const priorityQueue: Workload = {
  name: 'priority-queue',
  sometimes: ['receive: ok', 'ack: ok', 'queue.reclaimed'],

  async runRound(context) {
    const { random } = context;
    for (let more = Math.floor(random.between(0, 4)); more > 0; more--)
      await jobs.enqueue(context, { priority: [0, 0, 5, 9][Math.floor(random.between(0, 4))] ?? 0 });
    for (let more = Math.floor(random.between(1, 4)); more > 0 && !context.signal.aborted; more--) {
      const delivery = await jobs.receive(
        context,
        random.next() < 0.5 ? 0 : Math.ceil(random.between(0, 1_000)),
      );
      if (!delivery) return;
      try {
        await context.pause(random.between(0, 400));
        await jobs.ack(context, delivery);
      } finally {
        await delivery[Symbol.asyncDispose]();
      }
    }
  },

  finish: (context) => jobs.drain(context),

  check: (evidence: Evidence) => checkJobs(evidence, { queue: jobs.name, keepMs: 0 }),
};
