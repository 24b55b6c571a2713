// The adapter for BullMQ. It keeps the last 1,000 completed jobs, as its documentation recommends for
// production.
import { setImmediate as endOfTurn } from 'node:timers/promises';
import { load } from '../../comparison/cache.js';

const { Queue, Worker } = load('bullmq');
const { Redis } = load('bullmq', 'ioredis');
const unfinished = ['waiting', 'active', 'delayed', 'prioritized', 'waiting-children', 'failed'];

export function open(address, name, { waitsForReplica }) {
  const connection = new Redis(address, { maxRetriesPerRequest: null });
  if (waitsForReplica) waitAfterScripts(connection);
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

/**
 * Withholds the reply of each script until the replica has its writes. BullMQ changes jobs only in scripts, and
 * never sends WAIT. WAIT blocks the connection, so all scripts that are sent during one WAIT share the next.
 */
function waitAfterScripts(connection) {
  const send = connection.sendCommand.bind(connection);
  let inFlight;
  let next;
  const wait = async () => {
    await inFlight;
    await endOfTurn();
    next = undefined;
    inFlight = connection.wait(1, 0); // Without a timeout, it returns only when the replica has responded.
    await inFlight;
  };
  connection.sendCommand = (command, stream) => {
    if (/^eval(sha)?$/.test(command.name)) {
      const { resolve, reject } = command;
      const replicated = (next ??= wait());
      command.resolve = (reply) => replicated.then(() => resolve(reply), reject);
    }
    return send(command, stream);
  };
}
