// The adapter for BullMQ. It keeps the last 1,000 completed jobs, as its documentation recommends for
// production.
import { load } from '../../comparison/cache.js';

const { Queue, Worker } = load('bullmq');
const { Redis } = load('bullmq', 'ioredis');
const unfinished = ['waiting', 'active', 'delayed', 'prioritized', 'waiting-children', 'failed'];

export function open(address, name) {
  const connection = new Redis(address, { maxRetriesPerRequest: null });
  const queue = new Queue(name, { connection });
  return {
    enqueue: (job) => queue.add('job', { job }),
    enqueueAll: (jobs) => queue.addBulk(jobs.map((job) => ({ name: 'job', data: { job } }))),
    work(handle, { concurrency }) {
      const options = { connection, concurrency, removeOnComplete: { count: 1_000 } };
      const worker = new Worker(name, ({ data }) => handle(data.job), options);
      worker.on('error', console.error);
      return () => worker.close();
    },
    unfinished: () => queue.getJobCountByTypes(...unfinished),
    async close() {
      await queue.close();
      await connection.quit();
    },
  };
}
