import { Jobs } from '../../workload/jobs.js';
import { checkJobs } from '../../workload/check-jobs.js';
import type { WorkloadContext, Workload } from '../../workload/workload.js';

/** The number of client slots that enqueue jobs. They come first; the remaining slots are workers. */
export const producers = 4;
export const queueName = 'q';

const options = { keepMs: 60_000, maxCrashes: 100 };
const jobs = new Jobs(queueName, options);
const batch = 25;
/**
 * The approximate maximum number of waiting jobs. A single client has to drain them at the end of the run.
 */
const backlog = 100;

/** Some clients only enqueue jobs, and the others process them sequentially. */
export const manyJobs: Workload = {
  name: 'many-jobs',
  runRound: (context) => (isProducer(context) ? produce(context) : work(context)),
  finish: (context) => jobs.drain(context),
  check: (evidence) => checkJobs(evidence, { queue: queueName, ...options }),
};

const isProducer = ({ name }: WorkloadContext): boolean => Number(/^c(\d+)/.exec(name)?.[1]) < producers;

async function produce(context: WorkloadContext): Promise<void> {
  const { ready } = await jobs.queue(context).inspect();
  if (ready > backlog) return context.pause(100);
  for (let left = batch; left > 0 && !context.signal.aborted; left--) {
    await jobs.enqueue(context);
    await context.pause(context.random.between(0, 20));
  }
}

async function work(context: WorkloadContext): Promise<void> {
  for (let left = batch; left > 0 && !context.signal.aborted; left--) {
    const delivery = await jobs.receive(context, 1_000);
    if (!delivery) return;
    try {
      await jobs.ack(context, delivery);
    } finally {
      await delivery[Symbol.asyncDispose]();
    }
  }
}
