// Gives BullMQ the part of Conclave's interface that a fleet uses.
import { load } from '../comparison/cache.js';

/** BullMQ starts the lowest number first, and Conclave the highest. */
const lowestPriority = 1_000;

export async function connectBullmq(address) {
  const { Redis } = load('bullmq', 'ioredis');
  const connection = new Redis(address, { maxRetriesPerRequest: null });
  await connection.ping();
  return { queue: (name, options) => openQueue(connection, name, options) };
}

function openQueue(connection, name, { maxRunning } = {}) {
  const { Queue, Worker } = load('bullmq');
  const queue = new Queue(name, { connection });
  return {
    enqueue: (value, options) => queue.add('job', { value }, optionsOf(options)),
    enqueueAll: (jobs) =>
      queue.addBulk(jobs.map((job) => ({ name: 'job', data: { value: job.value }, opts: optionsOf(job) }))),
    async work(handler, { concurrency, rate, onError }) {
      if (maxRunning) await queue.setGlobalConcurrency(maxRunning);
      const limiter = rate && { max: rate.max, duration: rate.perMs };
      new Worker(name, ({ data, attemptsMade }) => handler({ ...data, attempt: attemptsMade + 1 }), {
        connection,
        concurrency,
        limiter,
      }).on('error', onError);
    },
  };
}

function optionsOf({ id, replace, priority, delayMs = 0 }) {
  return {
    removeOnComplete: true,
    delay: delayMs,
    ...(replace && { deduplication: { id, ttl: delayMs, extend: true, replace } }),
    priority: priority === undefined ? 0 : lowestPriority - priority,
  };
}
