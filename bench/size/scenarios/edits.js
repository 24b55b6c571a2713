import { equal, ok } from 'node:assert/strict';
import { listOf, repeat, startWorker } from '../scenario.js';

/** Edits waiting jobs, half of which share a few groups, and deletes their outcomes once they have run. */
export async function run({ connect, phase, until }, size) {
  const queue = (await connect()).queue('q');
  const jobs = listOf(size, (i) => ({
    id: `job-${i}`,
    value: i,
    ...(i % 2 === 1 && { group: `g-${i % 20}` }),
  }));
  const tenth = jobs.filter((_, i) => i % 100 < 10);
  await queue.enqueueAll(jobs);

  await phase('change a tenth', () =>
    repeat(tenth.length, async (i) => ok(await queue.change(tenth[i].id, { value: 'changed', priority: 1 }))),
  );
  await phase('replace a tenth', () =>
    repeat(tenth.length, (i) =>
      queue.enqueue('replaced', { id: tenth[i].id, group: tenth[i].group, replace: true }),
    ),
  );
  await phase('replace all', () => queue.enqueueAll(jobs.map((job) => ({ ...job, replace: true }))));

  const worker = await startWorker(connect, 'q');
  await until(() => worker.handled === size);
  await until(async () => (await queue.inspect()).running.length === 0);
  await worker.close();
  await phase('clear finished', async () => equal(await queue.clearFinished(), size));
}
