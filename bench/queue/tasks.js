// The loads that a worker process of the queue benchmark can generate.
import { setTimeout as delay } from 'node:timers/promises';

/**
 * @typedef {object} Task
 * @property {keyof typeof tasks} use
 * @property {number} concurrency per process
 * @property {number} perCall the number of jobs per enqueue call
 * @property {number} [bytes] the size of each value and result; by default, a short value and no result
 * @property {number} [handlerMs] how long a handler of `work` waits; by default, it is empty
 * @property {number} [rate] jobs per second, for `produce`
 * @property {number} [prefetch] the number of jobs to claim ahead, if the peer has that option
 * @property {boolean} [isBatched] whether to claim and acknowledge jobs in batches, if the peer has that
 *   option
 * @property {number} [keepRecent] the queue option of the current Conclave
 * @property {boolean} [isNotified] whether workers are notified of new jobs, if the peer polls by default
 * @property {number} [ackDelayMs] how long to collect a batch of acknowledgments, if the peer has that option
 * @property {number} [poolSize] the connections per process, if the peer has a pool
 * @property {boolean} [waitsForReplica] whether to wait for replication, if the peer's server does not
 */

/** What the tasks of this process have done. */
export const tally = {
  /** The total number of operations of the measured kind: jobs enqueued, jobs processed or locks acquired. */
  count: 0,
  /** The number of jobs enqueued since the last report. */
  enqueued: 0,
  /** The names of the jobs processed since the last report. */
  done: [],
  /** The timed operations of the current task. @type {{ at: number, ms: number }[]} */
  samples: [],
};

let names = 0;

/** Returns milliseconds on a monotonic clock that all processes of the machine share. */
export const now = () => Number(process.hrtime.bigint() / 1_000n) / 1_000;

const newName = () => `${process.pid}/${++names}`;
/** A job's value is its name, optionally followed by a space and other data. */
const nameOf = (job) => job.split(' ', 1)[0];

export async function enqueue(queue, jobs, bytes = 0) {
  const values = Array.from({ length: jobs }, () => newName().padEnd(bytes, ' .'));
  await (jobs === 1 ? queue.enqueue(values[0]) : queue.enqueueAll(values));
  tally.enqueued += jobs;
}

/** Runs concurrent loops of `step`. @returns {() => Promise<void>} stops them */
function repeat(loops, step) {
  let isStopped = false;
  const loop = async () => {
    while (!isStopped) await step();
  };
  const running = Promise.all(Array.from({ length: loops }, loop));
  return async () => {
    isStopped = true;
    await running;
  };
}

async function timeLock(queue) {
  const at = now();
  await queue.lockAndUnlock();
  tally.samples.push({ at, ms: now() - at });
  await delay(2);
}

/**
 * Each function starts a task, and returns the function that stops it.
 *
 * @satisfies {Record<string, (queue: object, task: Task) => unknown>}
 */
export const tasks = {
  /** Enqueues as fast as possible. */
  enqueue: (queue, { concurrency, perCall, bytes }) =>
    repeat(concurrency, async () => {
      await enqueue(queue, perCall, bytes);
      tally.count += perCall;
    }),

  /**
   * Processes jobs, and enqueues a replacement for each one to keep the backlog constant. A handler with a
   * duration waits only for the previous enqueue call, so that enqueueing does not extend that duration.
   */
  async work(queue, task) {
    const { perCall, bytes, handlerMs } = task;
    const result = bytes && '.'.repeat(bytes);
    let toReplace = 0;
    let replacing;
    const stop = await queue.work(async (job) => {
      tally.done.push(bytes ? nameOf(job) : job);
      tally.count++;
      if (handlerMs) await delay(handlerMs);
      if (++toReplace === perCall) {
        toReplace = 0;
        const previous = replacing;
        replacing = enqueue(queue, perCall, bytes);
        await (handlerMs ? previous : replacing);
      }
      return result;
    }, task);
    return () => stop().then(() => replacing);
  },

  /** Enqueues single jobs at a fixed rate, without waiting for earlier calls. Each job carries the time. */
  produce(queue, { rate }) {
    const startedAt = now();
    const calls = [];
    const enqueueOne = async () => {
      await queue.enqueue(`${newName()} ${now()}`);
      tally.enqueued++;
      tally.count++;
    };
    const stop = repeat(1, async () => {
      const due = ((now() - startedAt) * rate) / 1_000;
      while (calls.length < due) calls.push(enqueueOne());
      await delay(1);
    });
    return () => stop().then(() => Promise.all(calls));
  },

  /** Processes the jobs of `produce`, and times each from its enqueue call to the start of its handler. */
  consume: (queue, task) =>
    queue.work(async (job) => {
      const [name, at] = job.split(' ');
      tally.samples.push({ at: Number(at), ms: now() - Number(at) });
      tally.done.push(name);
    }, task),

  /** Times the acquisition and release of an uncontended lock. */
  lock: (queue) =>
    repeat(1, async () => {
      await timeLock(queue);
      tally.count++;
    }),

  /** Times the lock while the process also runs `work`. Only the jobs count as operations. */
  async lockAndWork(queue, task) {
    const stops = [await tasks.work(queue, task), repeat(1, () => timeLock(queue))];
    return () => Promise.all(stops.map((stop) => stop()));
  },
};
