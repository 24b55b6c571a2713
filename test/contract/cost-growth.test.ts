import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  type Delivery,
  type Queue,
  type QueueOptions,
  toText,
  type WorkOptions,
} from '../../src/index.js';
import { get, type KeyRange, type Op } from '../../src/store/model/operations.js';
import type { OpResult } from '../../src/store/model/results.js';
import { runCoordinator } from '../../src/integrations/node-cron/index.js';
import { World } from '../../src/testing/index.js';

/** One of the processes that use a primitive in a loop. */
interface Process {
  readonly client: Conclave;
  readonly id: string;
  readonly holdMs: number;
  /** Sleeps for about `holdMs`. */
  readonly work: () => Promise<void>;
  readonly signal: AbortSignal;
}

interface Row {
  /** Returns one use of the primitive, which receives a unique number. */
  readonly start: (process: Process) => (serial: number) => Promise<unknown>;
  /** How many keys each earlier use adds to the cost of a use, as explained in etcd.md. @default 0 */
  readonly growth?: number;
  /** The growth if tickets exist for more than a second. @default `growth` */
  readonly slowGrowth?: number;
  /** The number of uses before the measurement. @default 12 */
  readonly warmUp?: number;
}

const processes = 4;
const usesPerSample = 24;
/** Allows for periodic resyncs, whose number depends on time instead of on the number of uses. */
const tolerance = 0.25;

const each =
  (use: (process: Process, serial: number) => Promise<unknown>): Row['start'] =>
  (process) =>
  (serial) =>
    use(process, serial);

/** Like `each`, with a pause after every use. */
const paced: typeof each = (use) => each((process, serial) => use(process, serial).then(process.work));

interface QueueUse {
  readonly options?: Pick<QueueOptions, 'keepMs' | 'maxRunning' | 'maxSize'>;
  readonly worker?: WorkOptions;
  readonly enqueue?: (queue: Queue, unique: string, processId: string) => Promise<unknown>;
  readonly settle?: (job: Delivery) => unknown;
}

function jobs({ options, worker, enqueue = (queue) => queue.enqueue(1), settle }: QueueUse): Row['start'] {
  return ({ client, id, work, signal }) => {
    const queue: Queue = client.queue('x', options);
    void queue.work((job) => work().then(() => settle?.(job)), { ...worker, signal });
    return (serial) => enqueue(queue, `${serial}`, id).then(work).then(work).then(work);
  };
}

function latch(arrivalId?: string): Row['start'] {
  return paced(async ({ client, id }) => {
    const own = client.latch(id, { count: 1 });
    await own.arrive(arrivalId);
    await own.wait();
    await own.reset();
  });
}

const rows: Readonly<Record<string, Row>> = {
  mutex: { start: each(({ client, work }) => client.mutex('x').run(work)), slowGrowth: 5 },
  'mutex at a path': {
    start: each(({ client, work }) => client.mutex({ path: '/x' }).run(work)),
    slowGrowth: 5,
  },
  multiLock: { start: each(({ client, work }) => client.multiLock(['x', 'y']).run(work)), slowGrowth: 8 },
  'multiLock with changing names': {
    start: each(({ client, work }, serial) => client.multiLock([`${serial}`, 'x']).run(work)),
    slowGrowth: 5,
  },
  rwLock: {
    start: each(({ client, work }, serial) => client.rwLock('x')[serial % 2 ? 'read' : 'write'].run(work)),
    slowGrowth: 2, // 1 for a writer, and at most 3 for a reader: two comparisons and a read
  },
  semaphore: {
    start: each(({ client, work }) => client.semaphore('x', { limit: 2 }).run(work)),
    slowGrowth: 1,
  },
  rateLimiter: {
    start: each(({ client, holdMs }) => client.rateLimiter('x', { max: 2, perMs: holdMs }).take()),
  },
  election: {
    start: each(async ({ client, id, work }) => {
      const leadership = await client.election('x').campaign(id);
      await work();
      await leadership.release();
    }),
    growth: 1,
  },
  gate: {
    start: paced(({ client, id }) =>
      client
        .gate(id)
        .close()
        .then(() => client.gate(id).open()),
    ),
  },
  cyclicBarrier: {
    start: paced(({ client, id }) => client.cyclicBarrier('x', { parties: processes }).wait({ id })),
    growth: 2 / processes,
  },
  doubleBarrier: {
    start: paced(({ client, work }) => client.doubleBarrier('x', { parties: processes }).run(work)),
    growth: 10,
  },
  'latch with ids': { start: latch('same') },
  'latch without ids': { start: latch(), growth: 3 / processes },
  group: {
    start: paced(async ({ client, id }) => {
      const member = await client.group('x').join(id);
      await client.group('x').members();
      await member.leave();
    }),
    growth: 1,
  },
  config: { start: paced(({ client }, serial) => client.config('x').set(serial, { force: true })) },
  settings: {
    start: paced(({ client, id }, serial) => client.settings('x').set(id, serial, { force: true })),
  },
  counter: { start: paced(({ client }) => client.counter('x').add()) },
  ids: { start: paced(({ client }) => client.ids('x', { block: 1 }).next()) },
  'node-cron': {
    start: ({ client, work }) => {
      const coordinator = runCoordinator(client);
      return (serial) => coordinator.shouldRun(`x:${new Date(serial).toISOString()}`).then(work);
    },
    warmUp: 120,
  },
  'queue at a path': {
    start: paced(async ({ client }) => {
      await client.queue({ path: '/x' }).enqueue('item');
      await client.queue({ path: '/x' }).dequeue();
    }),
    growth: 1,
  },
  'queue with maxRunning and rate': {
    start: jobs({ options: { maxRunning: 3 }, worker: { rate: { max: 100, perMs: 1_000 } } }),
  },
  'queue with groups': { start: jobs({ enqueue: (queue, _, group) => queue.enqueue(1, { group }) }) },
  'queue with delays and retries': {
    start: jobs({
      enqueue: (queue) => queue.enqueue(1, { delayMs: 50 }),
      settle: (job) => job.attempt === 1 && job.retry({ delayMs: 50 }),
    }),
  },
  'queue with dependencies': {
    start: jobs({
      enqueue: (queue, id) =>
        queue.enqueueFlow([
          { id, value: 1 },
          { id: `${id}+`, value: 2, after: [id] },
        ]),
    }),
  },
  'queue with retained results': {
    start: jobs({
      options: { keepMs: 5_000 },
      enqueue: (queue, id) => queue.enqueue(1, { id }).then(() => queue.waitFor(id)),
    }),
  },
  'queue with maxSize': { start: jobs({ options: { maxSize: 1_000 } }), growth: 1 },
};

/** A queue's search for jobs and workers, which takes far more jobs to reach its bound. */
const dispatch = /\/queue\/x\/(ready|workers)\//;

/** Returns the ranges that etcd compared, read or deleted for an operation. */
function rangesOf(op: Op, result: OpResult): readonly KeyRange[] {
  if (op.kind !== 'txn' || result.kind !== 'txn') return 'range' in op ? [op.range] : [];
  const branch = result.succeeded ? op.then : op.else;
  return [
    ...op.if.map(({ range }) => range),
    ...branch.flatMap((inner, i) => rangesOf(inner, result.responses[i]!)),
  ];
}

/** Counts the keys that etcd visits from now on, except for `dispatch`. */
function countVisits({ engine }: World): () => number {
  let visits = 0;
  const execute = engine.execute.bind(engine);
  engine.execute = (method, request) => {
    const response = execute(method, request);
    const before = engine.keysWalked;
    for (const range of rangesOf(request as Op, response as OpResult))
      if (!dispatch.test(toText(range.key))) execute('get', get(range, { countOnly: true }));
    visits += engine.keysWalked - before;
    return response;
  };
  return () => visits;
}

async function growthOf({ start, warmUp = 12 }: Row, holdMs: number): Promise<number> {
  await using world = await World.open({ trace: false });
  const stop = new AbortController();
  const visits = countVisits(world);
  const walked: number[] = []; // the total after each use
  let serial = 0;
  const loops = Array.from({ length: processes }, async (_, i) => {
    const client = await world.client({ sessionTtlMs: 60_000 });
    const work = (): Promise<void> => world.sleep(client, holdMs + 3 * i);
    const use = start({ client, id: `p${i}`, holdMs, work, signal: stop.signal });
    // The last uses are not measured, because some processes have already stopped.
    for (let n = 0; n < (warmUp + 2 * usesPerSample) / processes + 2; n++) {
      await use(serial++);
      walked.push(visits());
    }
  });
  await world.run(Promise.all(loops), { limitMs: 3_600_000 });
  stop.abort();
  await world.advance(2 * holdMs);
  const costFrom = (first: number): number =>
    (walked[first + usesPerSample]! - walked[first]!) / usesPerSample;
  return (costFrom(warmUp + usesPerSample) - costFrom(warmUp)) / usesPerSample;
}

describe.each(Object.entries(rows))('the keys that etcd visits per use of %s', (_, row) => {
  const { growth = 0, slowGrowth = growth } = row;

  it.each([
    [growth, 100],
    [slowGrowth, 1_200],
  ])('grow by at most %d per earlier use, with holds of %i ms', async (expected, holdMs) => {
    expect(await growthOf(row, holdMs)).toBeLessThan(expected + tolerance);
  });
});
