// The large queues of the stall contract: jobs in each state, with generated and with named ids.
import { createHash } from 'node:crypto';
import type { Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { isFormat2 } from '../support/queue-format.js';
import type { Visit } from '../support/visits.js';

export const queueName = 'large';
/** The two sizes that are compared. */
export const sizes: readonly [number, number] = [1_000, 10_000];
/**
 * The most keys of a lane that a search covers in one step, or that lie between the floor and the first job. They
 * can exceed the smaller queue, but do not depend on the size, as the full size shows.
 */
export const maxKeysAtHead = 3_000;
/** Small batches give the keys many revisions, as in production. */
const jobsPerBatch = 20;
const day = 86_400_000;
const dependency = { id: 'dependency', value: 0, delayMs: day };
const hashOf = (index: number) => createHash('md5').update(`${index}`).digest('hex');

export type Ids = 'generated' | 'named';

interface Filling {
  readonly queue: Queue;
  /** Enqueues all jobs with these options, and returns their ids. */
  readonly enqueue: (optionsOf?: (index: number) => object) => Promise<readonly string[]>;
}

/** Runs a worker until it has handled this many jobs. */
async function workOff({ queue }: Filling, jobs: number, handler: () => unknown): Promise<void> {
  const stop = new AbortController();
  let left = jobs;
  const counting = () => {
    if (--left === 0) stop.abort();
    return handler();
  };
  await queue.work(counting, { concurrency: 50, signal: stop.signal, drain: true, onError: () => {} });
}

const finished =
  (handler: () => unknown, optionsOf?: (index: number) => object) => async (filling: Filling) => {
    const ids = await filling.enqueue(optionsOf);
    await workOff(filling, ids.length, handler);
    return ids;
  };

const backlogs: Readonly<Record<string, (filling: Filling) => Promise<readonly string[]>>> = {
  ready: ({ enqueue }) => enqueue(),
  delayed: ({ enqueue }) => enqueue((index) => ({ delayMs: day + 100 * index })),
  'in one group': ({ enqueue }) => enqueue(() => ({ group: 'g' })),
  'in a group each': ({ enqueue }) => enqueue((index) => ({ group: `g${index}` })),
  held: ({ enqueue }) => enqueue(() => ({ after: [dependency.id] })),
  dead: finished(
    () => Promise.reject(new Error('failed')),
    () => ({ attempts: 1 }),
  ),
  completed: finished(() => {}),
  'completed with results': finished(() => 'result'),
  'completed in one group': finished(
    () => {},
    () => ({ group: 'g' }),
  ),
  'completed after a delay': finished(
    () => {},
    () => ({ delayMs: 10 }),
  ),
  cancelled: async ({ queue, enqueue }) => {
    const ids = await enqueue();
    await Promise.all(ids.map((id) => queue.cancel(id)));
    return ids;
  },
  cleared: async ({ queue, enqueue }) => {
    const ids = await enqueue();
    await queue.clear();
    return ids;
  },
  'cleared from one group': async ({ queue, enqueue }) => {
    const ids = await enqueue(() => ({ group: 'g' }));
    await queue.clear();
    return ids;
  },
};

export const backlogStates: readonly string[] = Object.keys(backlogs);

export interface Backlog {
  readonly state: string;
  readonly ids: Ids;
  readonly size: number;
}

/** Checks whether all that remains of the jobs in `job/` is deleted keys, whose names their callers chose. */
export function hasOnlyDeletedNames({ state, ids }: Omit<Backlog, 'size'>): boolean {
  return ids === 'named' && /^(completed|dead|cancelled|cleared)/.test(state);
}

/** Fills the queue from a client of its own, which is then closed. Returns the ids of the jobs, in order. */
export async function fill(world: World, { state, ids, size }: Backlog): Promise<readonly string[]> {
  const client = await world.client();
  const queue = client.queue(queueName, {
    keepRecent: state === 'completed with results' ? 20 : 0,
  });
  const enqueue: Filling['enqueue'] = async (optionsOf = () => ({})) => {
    const all: string[] = [];
    for (let first = 0; first < size; first += jobsPerBatch) {
      const jobs = Array.from({ length: jobsPerBatch }, (_, i) => ({
        value: first + i,
        ...(ids === 'named' && { id: `user-${first + i}` }),
        ...optionsOf(first + i),
      }));
      // A job in a flow needs an id, so a hash replaces a generated one.
      const flow = () => [dependency, ...jobs.map((job) => ({ id: hashOf(job.value), ...job }))];
      const results = await (state === 'held' ? queue.enqueueFlow(flow()) : queue.enqueueAll(jobs));
      for (const { id } of results.slice(-jobs.length)) all.push(id);
    }
    return all;
  };
  const filled = await world.run(backlogs[state]!({ queue, enqueue }), { limitMs: 3_600_000 });
  await world.run(client.close());
  return filled;
}

/** Names a range by the first part of its keys, such as `ready`. In format 2, `live` is a range over all lists. */
export function areaOf({ from, to }: Visit): string {
  if (to?.endsWith('/live0')) return 'live';
  return from
    .replace(`conclave/queue/${queueName}/`, '')
    .replace(/^live\/(?=.)/, '')
    .split('/')[0]!;
}

/** Makes a process run the maintenance of the queue. In format 2, it has to hold a job for that. */
export async function maintain(queue: Queue): Promise<void> {
  if (isFormat2()) await queue.enqueue(0, { priority: 9 }).then(() => queue.receive());
  else await queue.schedule('keep', '0 0 1 7 *', 0);
}

/** Opens a world whose generated ids are evenly spread, as in production, instead of consecutive. */
export async function openWorld(): Promise<World> {
  const world = await World.open({ members: 1, trace: false });
  const peer = world.peer.bind(world);
  world.peer = (settings) => {
    const created = peer(settings);
    const id = created.runtime.id.bind(created.runtime);
    created.runtime.id = () => createHash('md5').update(`${id()}`).digest().readBigUInt64BE() >> 1n;
    return created;
  };
  return world;
}
