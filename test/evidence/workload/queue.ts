import { Jobs } from './jobs.js';
import { checkJobs } from './check-jobs.js';
import type { Evidence, Workload } from './workload.js';

const keepMs = 1_000;
const jobs = new Jobs('q', { keepMs });

/** Jobs run in the order in which they were enqueued. Some belong to groups, which run one job at a time. */
// guarantees.md: no-job-lost
export const queue: Workload = {
  name: 'queue',
  sometimes: [
    'receive: ok',
    'ack: ok',
    'ack: HOLD_LOST',
    'enqueue: OUTCOME_UNKNOWN',
    'queue.reclaimed',
    'lost',
  ],

  async runRound(context) {
    const { random } = context;
    for (let more = Math.floor(random.between(0, 2.5)); more > 0; more--)
      await jobs.enqueue(context, random.next() < 0.2 ? { group: random.next() < 0.5 ? 'a' : 'b' } : {});
    const delivery = await jobs.receive(
      context,
      random.next() < 0.3 ? 0 : Math.ceil(random.between(0, 3_000)),
    );
    if (!delivery) return;
    try {
      await context.pause(random.between(0, 800));
      if (random.next() < 0.9) await jobs.ack(context, delivery);
      else await jobs.nack(context, delivery, 'return');
    } finally {
      await delivery[Symbol.asyncDispose]();
    }
  },

  finish: (context) => jobs.drain(context),

  check: (evidence: Evidence) => checkJobs(evidence, { queue: jobs.name, keepMs }),
};
