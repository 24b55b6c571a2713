import { listOf, repeat, startWorker } from '../scenario.js';

export async function run({ connect, phase, until }, size) {
  /** A producer of flows also runs maintenance, so it is closed before the next phase. */
  async function produce(title, enqueue) {
    const producer = await connect();
    await phase(title, () => enqueue(producer.queue('q')));
    await producer.close();
  }
  const parts = listOf(size, (i) => ({ id: `part-${i}`, value: i, after: ['split'] }));
  // Maintenance decodes one record, or one watched transaction, at once. Their size limits bound that work.
  const merges = listOf(Math.ceil(size / 500), (i) => {
    const after = parts.slice(500 * i, 500 * (i + 1)).map(({ id }) => id);
    return { id: `merge-${i}`, value: i, after };
  });

  // These stay pending, and must not add to the cost of the large flow.
  await produce('enqueue small flows', (queue) =>
    repeat(size, (i) =>
      queue.enqueueFlow([
        { id: `a-${i}`, value: i, delayMs: 86_400_000 },
        { id: `b-${i}`, value: i, after: [`a-${i}`] },
      ]),
    ),
  );
  await produce('enqueue one large flow', (queue) =>
    queue.enqueueFlow([{ id: 'split', value: 0 }, ...parts, ...merges]),
  );
  await phase('take over, fan out and in', async () => {
    const worker = await startWorker(connect, 'q');
    await until(() => worker.handled === 1 + size + merges.length);
  });
}
