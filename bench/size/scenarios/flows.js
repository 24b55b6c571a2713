import { repeat, startWorker } from '../scenario.js';

export async function run({ connect, phase, until }, size) {
  const queue = (await connect()).queue('q');

  await phase('enqueue', () =>
    repeat(size, (i) =>
      queue.enqueueFlow([
        { id: `a-${i}`, value: i },
        { id: `b-${i}`, value: i, after: [`a-${i}`] },
      ]),
    ),
  );
  await phase('take over and run', async () => {
    const worker = await startWorker(connect, 'q');
    await until(() => worker.handled === 2 * size);
  });
}
