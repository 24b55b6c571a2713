// Makes every public call of a queue beside a backlog of two sizes. In the larger queue, a write or one range of a read
// may visit twice as many keys, plus 100. capacity.md lists the exemptions for users.
import { expect, it } from 'vitest';
import type { Conclave, Delivery, Queue } from '../../src/index.js';
import type { World } from '../../src/testing/index.js';
import { isFormat2 } from '../support/queue-format.js';
import { type VisitingRequest, visitsDuring } from '../support/visits.js';
import { asyncMethods } from './async-methods.js';
import {
  type Backlog,
  areaOf,
  backlogStates,
  fill,
  hasOnlyDeletedNames,
  maintain,
  maxKeysAtHead,
  openWorld,
  queueName,
  sizes,
} from './backlogs.js';
import { runsOnQueueFormat } from './queue-formats.js';

/** The largest write of a call, or its largest range in one area of the queue. */
interface Stall extends Omit<Backlog, 'size'> {
  readonly call: string;
  readonly area: string;
  readonly keys: number;
}

const keyedById = ['job', 'active', 'held', 'dead', 'result', 'cancelled'];
const listsOrCounts = /^Queue\.(inspect|jobs|clear)|^DeadLetters\.(list|retryAll|dropAll)|maxSize/;

/** The stalls that may exceed the bound, by reason. */
const exemptions: Readonly<Record<string, (stall: Stall) => boolean>> = {
  'a lane is searched from its floor in steps, which do not depend on its length': ({ area, keys }) =>
    ['ready', 'group'].includes(area) && keys <= maxKeysAtHead,
  'a claim visits the jobs that have left since the floor last moved': ({ area, call, keys, state }) =>
    area === 'write' &&
    (state === 'cancelled' ? keys <= 300 : /Delivery|drop$|forceRelease/.test(call) && keys <= maxKeysAtHead),
  'generated ids have a fixed number of slices': ({ area, call, keys }) =>
    listsOrCounts.test(call) && keyedById.includes(area) && keys <= sizes[1] / 6,
  'ids that callers choose fall into one slice, and the jobs of a flow have such ids': (stall) =>
    listsOrCounts.test(stall.call) &&
    keyedById.includes(stall.area) &&
    (stall.ids === 'named' || stall.state === 'held') &&
    (stall.call !== 'Queue.inspect' || stall.area !== 'job' || hasOnlyDeletedNames(stall)),
  'the jobs that wait for a slot are stored by the name of their group': ({ area, call }) =>
    listsOrCounts.test(call) && area === 'group',
  'jobs that are due at about the same time fall into one slice': ({ area, call }) =>
    listsOrCounts.test(call) && area === 'delayed',
  'a listing also covers the keys below the floor, where jobs that became due together share a slice': (
    stall,
  ) =>
    stall.call.startsWith('Queue.jobs') &&
    stall.area === 'ready' &&
    stall.state === 'completed after a delay',
  'retryAll and dropAll start with one range': ({ area, call }) => area === 'dead' && call.endsWith('All'),
  'retryAll adds its jobs at a few revisions': ({ area, call, state }) =>
    call === 'Queue.clear' && area === 'ready' && state === 'dead',
  'the first receive of a process checks the floors of groups, whose names callers choose': ({
    area,
    call,
  }) => call === 'Delivery.ack' && area === 'floor',
  'the first receive of a process loads a mirror, which has no floor to start from, and has all grouped jobs':
    ({ area, call }) => isFormat2() && call === 'Delivery.ack' && ['live', 'group'].includes(area),
  'the window of that mirror follows a clear, and visits the lists whose revisions share their first digits':
    ({ area, call, ids }) => isFormat2() && call === 'Queue.clear' && area === 'ready' && ids === 'named',
};

interface Caller {
  readonly world: World;
  readonly client: Conclave;
  readonly queue: Queue;
  /** The id of a job in the middle of the backlog. */
  readonly id: string;
}

async function first(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items) return;
}

async function pages(queue: Queue, options: object): Promise<void> {
  const { next } = await queue.jobs(options);
  if (next) await queue.jobs({ ...options, after: next });
}

const settling =
  (settle: (job: Delivery, queue: Queue) => Promise<unknown>) =>
  async ({ queue }: Caller): Promise<void> => {
    await queue.enqueue('own', { priority: 9 });
    await settle(await queue.receive(), queue);
  };

const listedStates = [
  'waiting',
  'ready',
  'delayed',
  'grouped',
  'held',
  'running',
  'dead',
  'completed',
  'cancelled',
];

/** The calls in the order in which they run. Those that remove the backlog come last. */
const calls: Readonly<Record<string, (caller: Caller) => Promise<unknown>>> = {
  'Queue.inspect': ({ queue }) => queue.inspect(),
  'Queue.inspect, of a group': ({ queue }) => queue.inspect({ group: 'g' }),
  ...Object.fromEntries(
    listedStates.map((state) => [`Queue.jobs, ${state}`, ({ queue }: Caller) => pages(queue, { state })]),
  ),
  'Queue.jobs, of a group': ({ queue }) => pages(queue, { group: 'g' }),
  'Queue.recent': async ({ queue }) => queue.recent({ after: (await queue.recent({ limit: 1 })).next }),
  'Queue.get': ({ queue, id }) => queue.get(id),
  'Queue.waitFor': ({ queue, id }) => queue.waitFor(id, { timeoutMs: 100 }).catch(() => {}),
  'Queue.events': ({ world, client, queue, id }) => {
    const stop = new AbortController();
    const { signal } = stop;
    const streams = [queue.events({ signal }), queue.events({ signal, id })].map(first);
    return Promise.allSettled([...streams, world.sleep(client, 100).then(() => stop.abort())]);
  },
  'Queue.limits': ({ queue }) => queue.limits({ group: 'g' }),
  'Queue.groupLimits': ({ queue }) => queue.groupLimits(),
  'Queue.schedules': ({ queue }) => queue.schedules(),
  'DeadLetters.list': ({ queue }) => first(queue.deadLetters.list()),
  'DeadLetters.get': ({ queue, id }) => queue.deadLetters.get(id),
  'Queue.enqueue': ({ queue }) => queue.enqueue(1),
  'Queue.enqueue, into a group': async ({ queue }) => {
    for (let i = 0; i < 2; i++) await queue.cancel((await queue.enqueue(1, { group: 'g' })).id);
  },
  'Queue.enqueue, with replace': ({ queue, id }) => queue.enqueue(1, { id, replace: true }),
  'Queue.enqueue, with maxSize': ({ client }) => client.queue(queueName, { maxSize: 1e6 }).enqueue(1),
  'Queue.enqueueAll': ({ queue }) =>
    queue.enqueueAll([0, 1, 2, 3].map((value) => ({ value, priority: value, group: value ? 'g' : 'h' }))),
  'Queue.enqueueFlow': ({ queue }) =>
    queue.enqueueFlow([
      { id: 'parent', value: 1 },
      { id: 'child', value: 2, after: ['parent'] },
    ]),
  'Queue.schedule': ({ queue }) => queue.schedule('daily', '0 0 * * *', 1),
  'Queue.unschedule': ({ queue }) => queue.unschedule('daily'),
  'Queue.scheduleAll': ({ queue }) => queue.scheduleAll('set', [{ name: 'a', when: '0 0 * * *', value: 1 }]),
  'Queue.pause': ({ queue }) => queue.pause().then(() => queue.pause({ group: 'g' })),
  'Queue.resume': ({ queue }) => queue.resume().then(() => queue.resume({ group: 'g' })),
  'Queue.setLimits': ({ queue }) => queue.setLimits({ group: 'g', concurrency: 2 }),
  'Queue.change': ({ queue, id }) => queue.change(id, { priority: 1 }),
  'Queue.cancel': ({ queue, id }) => queue.cancel(id),
  'Delivery.ack': settling((job, queue) => job.ack('result', { next: queue.nextJob(1, { group: 'g' }) })),
  'Delivery.retry': settling((job) => job.retry({ delayMs: 86_400_000 })),
  'Delivery.postpone': settling((job) => job.postpone({ delayMs: 86_400_000 })),
  'Delivery.release': settling((job, queue) => job.release().then(() => queue.cancel(job.id))),
  'Delivery.step': settling((job) => job.step('first', () => 1).then(() => job.ack())),
  'Delivery.progress': settling((job) => job.progress(1).then(() => job.ack())),
  'DeadLetters.retry, Delivery.fail': settling(async (job, queue) => {
    await job.fail(new Error('failed'));
    await queue.deadLetters.retry(job.id);
    await queue.cancel(job.id);
  }),
  'DeadLetters.drop': settling((job, queue) => job.fail('failed').then(() => queue.deadLetters.drop(job.id))),
  'Queue.forceRelease': settling((job, queue) => queue.forceRelease(job.id)),
  'Queue.clearFinished': ({ queue }) => queue.clearFinished(),
  'DeadLetters.retryAll': ({ queue }) => queue.deadLetters.retryAll(),
  'DeadLetters.dropAll': ({ queue }) => queue.deadLetters.dropAll(),
  'Queue.clear, of a group': ({ queue }) => queue.clear({ group: 'h' }),
  'Queue.clear': ({ queue }) => queue.clear(),
};

/** The most keys that a call visited in a write, and in one range of each area of the queue. */
type Stalls = Record<string, number>;

function stallsOf(requests: readonly VisitingRequest[]): Stalls {
  const stalls: Stalls = {};
  const note = (what: string, keys: number) => (stalls[what] = Math.max(stalls[what] ?? 0, keys));
  for (const { isWrite, keys, visits } of requests)
    if (isWrite) note('write', keys);
    else for (const visit of visits) note(areaOf(visit), visit.keys);
  return stalls;
}

async function measure(backlog: Backlog): Promise<ReadonlyMap<string, Stalls>> {
  await using world = await openWorld();
  const client = await world.client();
  const queue = client.queue(queueName);
  // The caller has enqueued before, so what it knows is out of date.
  for (const group of [undefined, 'g']) await queue.cancel((await queue.enqueue(0, { group })).id);
  const ids = await fill(world, backlog);
  // Another process runs maintenance, which stalls-workers.test.ts covers.
  await world.run(maintain((await world.client()).queue(queueName)));
  await world.advance(6_000);
  const caller = { world, client, queue, id: ids[ids.length / 2]! };
  const all = new Map<string, Stalls>();
  for (const [name, call] of Object.entries(calls).filter(([each]) => runsOnQueueFormat(each))) {
    const before = world.calls(client).length;
    const requests = await visitsDuring(world, async () => {
      await world.run(call(caller), { limitMs: 600_000 });
      await world.advance(100);
    });
    const own = new Set<unknown>(
      world
        .calls(client)
        .slice(before)
        .map(({ request }) => request),
    );
    expect(own.size, name).toBeGreaterThan(0);
    all.set(name, stallsOf(requests.filter(({ request }) => own.has(request))));
  }
  return all;
}

const cases = backlogStates.flatMap((state) =>
  (['generated', 'named'] as const).map((ids) => ({ state, ids })),
);

it.each(cases)('no call visits a backlog: $state, with $ids ids', async (backlog) => {
  const small = await measure({ ...backlog, size: sizes[0] });
  const large = await measure({ ...backlog, size: sizes[1] });

  const grown = [...large].flatMap(([call, stalls]) =>
    Object.entries(stalls)
      .filter(([area, keys]) => keys > 2 * (small.get(call)![area] ?? 0) + 100)
      .map(([area, keys]) => ({ ...backlog, call, area, keys })),
  );
  expect(grown.filter((stall) => !Object.values(exemptions).some((covers) => covers(stall)))).toEqual([]);
});

it('covers every asynchronous method of a queue, apart from those of stalls-workers.test.ts', () => {
  const covered = Object.keys(calls).flatMap((name) => name.split(', '));
  const missing = asyncMethods().filter(
    (method) => /^(Queue|DeadLetters|Delivery)\./.test(method) && !covered.includes(method),
  );
  expect([...new Set(missing)].sort()).toEqual(['Queue.receive', 'Queue.work', 'Queue.workBatches']);
});
