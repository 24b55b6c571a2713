// The adapter for graphile-worker. The batched variant uses the options of the benchmark in its
// documentation.
import { EventEmitter, once } from 'node:events';
import { load } from '../../comparison/cache.js';

const { Logger, makeWorkerUtils, run } = load('graphile-worker');
const { Pool } = load('graphile-worker', 'pg');
const logger = new Logger(() => () => {});

export async function open(address, schema, { poolSize }) {
  const connectionString = `${address.replace('//', '//postgres@')}/postgres`;
  // The library would close its own pool before the last jobs are acknowledged.
  const pgPool = new Pool({ connectionString, max: poolSize });
  pgPool.on('error', console.error).on('connect', (client) => client.on('error', console.error));
  const utils = await makeWorkerUtils({ pgPool, logger, schema });
  await utils.migrate();
  return {
    enqueue: (job) => utils.addJob('job', { job }),
    enqueueAll: (jobs) => utils.addJobs(jobs.map((job) => ({ identifier: 'job', payload: { job } }))),
    async work(handle, { concurrency, isBatched, ackDelayMs = 0 }) {
      const batching = {
        localQueue: { size: 500 },
        completeJobBatchDelay: ackDelayMs,
        failJobBatchDelay: ackDelayMs,
      };
      const worker = { schema, concurrentJobs: concurrency, ...(isBatched && batching) };
      const events = new EventEmitter();
      const created = once(events, 'pool:create');
      const runner = await run({
        pgPool,
        logger,
        events,
        preset: { worker },
        taskList: { job: ({ job }) => handle(job) },
        noHandleSignals: true,
      });
      const [{ workerPool }] = await created;
      return async () => {
        await runner.stop().catch(() => {});
        // If jobs remain in the local queue, stop() rejects and leaves them locked.
        await utils.forceUnlockWorkers([workerPool.id]);
      };
    },
    async unfinished() {
      const sql = `SELECT count(*)::int FROM ${schema}.jobs`;
      return (await pgPool.query(sql)).rows[0].count;
    },
    close: () => pgPool.end(),
  };
}
