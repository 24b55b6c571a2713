import { equal } from 'node:assert/strict';
import { listOf, startWorker } from '../scenario.js';

export async function run({ connect, phase, until }, size) {
  const queue = (await connect()).queue('q');
  const schedules = listOf(size, (i) => ({
    name: `s-${i}`,
    when: `${i % 60} ${i % 23} ${1 + (i % 19)} * *`,
    value: i,
  }));
  await phase('declare', () => queue.scheduleAll('customers', schedules));
  await phase('list', async () => equal((await queue.schedules()).length, size));
  await queue.schedule('tick', { everyMs: 1_000 }, 0);
  await phase('take over', async () => {
    const worker = await startWorker(connect, 'q');
    await until(() => worker.handled >= 2);
  });
}
