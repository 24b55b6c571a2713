import { listOf, repeat, startWorker } from '../scenario.js';

export async function run({ connect, phase, until }, size) {
  const queue = (await connect()).queue('q');
  await phase('set', () => repeat(size, (i) => queue.setLimits({ group: `tenant-${i}`, concurrency: 2 })));
  await phase('enqueue', () => queue.enqueueAll(listOf(size, (i) => ({ value: i, group: `tenant-${i}` }))));
  await phase('take over and run', async () => {
    const worker = await startWorker(connect, 'q');
    await until(() => worker.handled === size);
  });
}
