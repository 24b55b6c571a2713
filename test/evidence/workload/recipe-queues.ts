import { isConclaveError, toText } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { operationsOf } from '../history/record.js';
import { grouped } from './grouped.js';
import { randomInt } from './locking.js';
import type { WorkloadContext, Workload } from './workload.js';

const paths = ['app/fifo', 'app/prioritized'] as const;
type Path = (typeof paths)[number];

/** The queues shared with Go: each item is stored once and dequeued once, unless a dequeue's outcome is unknown. */
export const recipeQueues: Workload = {
  name: 'recipe-queues',
  needsNoSession: true,

  async runRound(context) {
    const path = context.random.next() < 0.5 ? 'app/fifo' : 'app/prioritized';
    if (context.random.next() < 0.4) await enqueue(context, path);
    else await dequeue(context, path, randomInt(context, 0, 1_000));
  },

  async finish(context) {
    for (const path of paths) while (await dequeue(context, path, 0));
  },

  sometimes: ['dequeue: ok', 'dequeue: WAIT_TIMEOUT', 'session.recovered'],

  check({ entries, changes }) {
    const operations = operationsOf(entries);
    const puts = changes.filter(({ type, key }) => type === 'put' && key.startsWith('app/'));
    const stored = grouped(puts, ({ value }) => value);
    const dequeues = operations.filter(({ call }) => call === 'dequeue');
    const dequeued = grouped(dequeues, ({ output }) => textOf(output, 'value'));
    const problems: string[] = [];
    const lost: string[] = [];
    for (const { call, input, outcome } of operations) {
      if (call !== 'enqueue') continue;
      const value = textOf(input, 'value');
      const [writes = 0, reads = 0] = [stored.get(value)?.length, dequeued.get(value)?.length];
      if (writes > (outcome === 'no' ? 0 : 1) || (outcome === 'ok' && writes === 0) || reads > writes)
        problems.push(
          `${value} (enqueue: ${outcome}) was stored ${writes} times and dequeued ${reads} times`,
        );
      if (outcome === 'ok' && reads === 0) lost.push(value);
    }
    const inDoubt = dequeues.filter(({ outcome }) => outcome === 'unknown').length;
    if (lost.length > inDoubt) problems.push(`${lost.join(', ')} lost, with ${inDoubt} dequeues in doubt`);
    return problems.map((what) => ({ rule: 'I5', what }));
  },
};

async function enqueue(context: WorkloadContext, path: Path): Promise<void> {
  const { conclave, random, name } = context;
  const value = `${name}/${random.uint32()}`;
  await context.call('enqueue', path, { value }, () =>
    path === 'app/fifo'
      ? conclave.queue({ path }).enqueue(value)
      : conclave.queue({ path }, { prioritized: true }).enqueue(value, randomInt(context, 0, 1)),
  );
}

/** @returns false if the queue is empty */
async function dequeue(context: WorkloadContext, path: Path, timeoutMs: number): Promise<boolean> {
  const { conclave } = context;
  const queue =
    path === 'app/fifo' ? conclave.queue({ path }) : conclave.queue({ path }, { prioritized: true });
  const request = (): Promise<Uint8Array> => queue.dequeue({ timeoutMs });
  try {
    await context.call('dequeue', path, {}, request, (value) => ({ value: toText(value) }));
    return true;
  } catch (error) {
    if (isConclaveError(error, 'WAIT_TIMEOUT')) return false;
    throw error;
  }
}
