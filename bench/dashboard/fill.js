// Fills etcd with the locks and jobs that the dashboard benchmark displays.
import { connect, FailJob } from 'conclave';

const holderCount = 10;
const concurrency = 100;
const batchSize = 1_000;
/** The value of every job. */
export const value = 'x'.repeat(500);

/**
 * Creates the data. The locks stay held until the returned clients are closed.
 *
 * @param {string} endpoints
 * @param {{ locks: number, jobs: number }} size
 */
export async function fill(endpoints, { locks, jobs }) {
  const clients = await Promise.all(
    Array.from({ length: holderCount }, (_, i) =>
      connect({ endpoints, holder: `api-${i}`, sessionTtlMs: 120_000 }),
    ),
  );
  await forEachNumber(locks, (i) => clients[i % holderCount].mutex(`orders/${i}`).acquire());

  const queue = clients[0].queue('mails', { keepMs: 3_600_000 });
  const share = jobs / 20;
  await enqueue(queue, 'completed', share);
  await enqueue(queue, 'dead', share);
  await settle(queue, 2 * share);
  await enqueue(queue, 'ready', 15 * share);
  await enqueue(queue, 'grouped', share, (i) => ({ group: `customer/${i % 5}` }));
  await forEachNumber(share, (i) =>
    queue.enqueueFlow([
      { id: `delayed/${i}`, value, delayMs: 3_600_000 },
      { id: `held/${i}`, value, after: [`delayed/${i}`] },
    ]),
  );
  await Promise.all(range(0, Math.min(share, 100)).map(() => queue.receive())); // These jobs keep running.
  return { clients, queue };
}

/** Enqueues `count` jobs, whose ids start with `state`. */
async function enqueue(queue, state, count, optionsOf = () => ({})) {
  for (let first = 0; first < count; first += batchSize) {
    const numbers = range(first, Math.min(count, first + batchSize));
    await queue.enqueueAll(numbers.map((i) => ({ value, id: `${state}/${i}`, ...optionsOf(i) })));
  }
}

/** Completes or dead-letters `count` jobs, according to their ids. */
async function settle(queue, count) {
  const stop = new AbortController();
  let left = count;
  const handler = ({ id }) => {
    if (--left === 0) setImmediate(() => stop.abort());
    if (id.startsWith('dead')) throw new FailJob(`550 no mailbox for ${id}`);
    return { sent: id };
  };
  await queue.work(handler, { concurrency: 50, signal: stop.signal, onError() {} }).catch((error) => {
    if (!stop.signal.aborted) throw error;
  });
}

/** Calls `work` with each number below `count`, with limited concurrency. */
async function forEachNumber(count, work) {
  for (let first = 0; first < count; first += concurrency)
    await Promise.all(range(first, Math.min(count, first + concurrency)).map(work));
}

function range(from, to) {
  return Array.from({ length: to - from }, (_, i) => from + i);
}
