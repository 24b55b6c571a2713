import assert from 'node:assert/strict';
import { listOf, startWorker } from '../scenario.js';

export async function run({ connect, phase, until, wallNow }, size) {
  const queue = (await connect()).queue('q');
  const enqueue = (optionsAt) => queue.enqueueAll(listOf(size, (i) => ({ value: i, ...optionsAt(i) })));
  const untilReady = (count) => until(async () => (await queue.inspect()).ready === count);
  await queue.pause(); // Running the jobs would hide the cost of promoting them.

  await phase('enqueue for tomorrow', () => enqueue((i) => ({ delayMs: 86_400_000 + i })));
  await phase('take over, all due together', async () => {
    const runAt = wallNow() + 1_000 + size / 2;
    await enqueue(() => ({ runAt }));
    await startWorker(connect, 'q');
    await untilReady(size);
  });
  await phase('staggered', async () => {
    const start = wallNow() + 1_000;
    await enqueue((i) => ({ runAt: start + Math.floor(i / 2) }));
    await untilReady(2 * size);
  });
  await phase('list', async () => {
    let [count, after] = [0, undefined];
    do {
      const page = await queue.jobs({ state: 'delayed', limit: 100, after });
      for (const { value } of page.jobs) assert.equal(value, count++);
      after = page.next;
    } while (after);
    assert.equal(count, size);
  });
}
