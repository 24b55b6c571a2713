import { listOf, repeat, startWorker } from '../scenario.js';

export async function run({ connect, phase, until }, size) {
  const producer = await connect();
  const queue = producer.queue('q');
  const parts = listOf(size, (i) => ({ id: `part-${i}`, value: i, after: ['split'] }));
  // Maintenance decodes one record, or one watched transaction, at once. Their size limits bound that work.
  const merges = listOf(Math.ceil(size / 500), (i) => {
    const after = parts.slice(500 * i, 500 * (i + 1)).map(({ id }) => id);
    return { id: `merge-${i}`, value: i, after };
  });

  await phase('enqueue one large flow', () =>
    queue.enqueueFlow([{ id: 'split', value: 0 }, ...parts, ...merges]),
  );
  // These stay pending, and must not add to the cost of the large flow.
  await phase('enqueue small flows', () =>
    repeat(size, (i) =>
      queue.enqueueFlow([
        { id: `a-${i}`, value: i, delayMs: 86_400_000 },
        { id: `b-${i}`, value: i, after: [`a-${i}`] },
      ]),
    ),
  );
  await producer.close();
  await phase('take over, fan out and in', async () => {
    const worker = await startWorker(connect, 'q');
    await until(() => worker.handled === 1 + size + merges.length);
  });
}
