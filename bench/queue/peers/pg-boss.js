// The adapter for pg-boss. Its workers poll at most every 500 ms, unless they know that more jobs are
// waiting. They infer that from a full batch or, when they fetch single jobs, from the queue statistics.
import { load } from '../../comparison/cache.js';

const { PgBoss } = load('pg-boss');

async function start(address, options) {
  const connectionString = `${address.replace('//', '//postgres@')}/postgres`;
  const boss = new PgBoss({ connectionString, ...options });
  boss.on('error', console.error);
  await boss.start();
  return boss;
}

export async function open(address, schema, { isNotified = false, poolSize }) {
  const boss = await start(address, { schema });
  await boss.createQueue('jobs', { notify: isNotified });
  return {
    enqueue: (job) => boss.send('jobs', { job }),
    enqueueAll: (jobs) =>
      boss.insert(
        'jobs',
        jobs.map((job) => ({ data: { job } })),
      ),
    async work(handle, { concurrency, isBatched }) {
      await boss.supervise('jobs');
      // A new instance reads the current statistics.
      const worker = await start(address, { schema, max: poolSize, useListenNotify: isNotified });
      const options = isBatched
        ? { batchSize: concurrency, burstWhenBatchFull: true }
        : { localConcurrency: concurrency, burstWhenReadyExceeds: 1 };
      const polling = { pollingIntervalSeconds: 0.5, notifyPollingIntervalSeconds: 0.5 };
      await worker.work('jobs', { ...polling, ...options }, (jobs) =>
        Promise.all(jobs.map(({ data }) => handle(data.job))),
      );
      return async () => {
        await worker.offWork('jobs');
        await worker.stop();
      };
    },
    async unfinished() {
      const sql = `SELECT count(*)::int FROM ${schema}.job WHERE name = 'jobs' AND state <> 'completed'`;
      return (await boss.getDb().executeSql(sql)).rows[0].count;
    },
    close: () => boss.stop(),
  };
}
