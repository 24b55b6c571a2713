import assert from 'node:assert/strict';
import { listOf, repeat, startWorker } from '../scenario.js';

const limits = { concurrency: 2, rate: { max: 5, perMs: 60_000 } };

/** Each tenant has its own limits and one job. */
export async function run({ connect, phase, sleep, until }, size) {
  const queue = (await connect()).queue('q');

  await phase('set', () => repeat(size, (i) => queue.setLimits({ group: `tenant-${i}`, ...limits })));
  await phase('list', async () => assert.equal((await queue.groupLimits()).length, size));

  await queue.setLimits({ group: 'slow', rate: { max: 1, perMs: 3_600_000 } });
  await queue.enqueueAll(listOf(size, (i) => ({ value: i, group: `tenant-${i}` })));
  await queue.enqueueAll(listOf(2, (i) => ({ value: i, group: 'slow' })));
  // The second of these jobs runs only when a limit keeper has read all overrides, and returned the token.
  await queue.setLimits({ group: 'fast', rate: { max: 1, perMs: 10 } });
  await queue.enqueueAll(listOf(2, (i) => ({ value: i, group: 'fast' })));

  const worker = await phase('take over and run', async () => {
    const started = await startWorker(connect, 'q');
    await until(() => started.handled === size + 3);
    return started;
  });
  // Maintenance removes the floors of idle groups, and checks all groups 3 s after their last change (`GroupWatch`).
  await sleep(5_000);
  await phase('change one', async () => {
    await queue.setLimits({ group: 'slow', ...limits });
    await until(() => worker.handled === size + 4);
  });
}
