import assert from 'node:assert/strict';
import { listOf, startWorker } from '../scenario.js';

/** Each tenant has two jobs. A rate holds all second jobs back, until a deploy removes it. */
export async function run({ connect, phase, until }, size) {
  const queue = (await connect()).queue('q');
  const jobs = listOf(size, (i) => ({ value: i, group: `tenant-${i}` }));

  await phase('enqueue', async () => {
    await queue.enqueueAll(jobs);
    await queue.enqueueAll(jobs);
  });
  await phase('run until throttled', async () => {
    const worker = await startWorker(connect, 'q', { groupRate: { max: 1, perMs: 3_600_000 } });
    await until(() => worker.handled >= size);
    await worker.close();
    assert.equal((await queue.inspect()).grouped, size);
  });
  await phase('take over, all due', async () => {
    const worker = await startWorker(connect, 'q');
    await until(() => worker.handled === size);
    await worker.close();
  });
}
