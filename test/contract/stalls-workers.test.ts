// Runs workers and maintenance beside a backlog of two sizes. In the larger queue, a write or one range of a read may
// visit twice as many keys, plus 100.
import { expect, it } from 'vitest';
import type { Conclave, Queue, QueueOptions, WorkOptions } from '../../src/index.js';
import type { World } from '../../src/testing/index.js';
import { byFormat } from '../support/queue-format.js';
import { largestVisit, visitsDuring } from '../support/visits.js';
import {
  areaOf,
  type Backlog,
  backlogStates,
  fill,
  maintain,
  maxKeysAtHead,
  openWorld,
  queueName,
  sizes,
} from './backlogs.js';
import { runsOnQueueFormat } from './queue-formats.js';

const minute = 60_000;
const day = 86_400_000;
const jobsPerActivity = 10;

interface Exemption {
  /** Matches `state, kind of ids, activity: read|write area`. */
  readonly stalls: RegExp;
  /** The most keys that the reason explains. */
  readonly upTo?: number;
  readonly reason: string;
}

const exemptions: readonly Exemption[] = [
  {
    stalls: /named ids, .*: read (active|job|dead|result|cancelled)$|^held, .*: read (held|job)$/,
    reason: 'Callers choose these ids, which include those of all jobs in a flow.',
  },
  {
    stalls: /^in a group each, .*: read (floor|slot)$/,
    reason: 'Callers choose the names of groups.',
  },
  {
    stalls: /: read (active|job|dead|result|cancelled)$/,
    upTo: sizes[1] / 25,
    reason:
      'Generated ids have a fixed number of slices, because etcd does not report the deleted keys that it visits.',
  },
  {
    stalls: /^(ready|in a group each), .*: read ready$|^in one group, .*: read group$/,
    upTo: 1_400,
    reason: 'A first search covers 64 revisions of a lane, which is more than the smaller backlog has.',
  },
  {
    stalls: /moving the floor: (read|write) ready$/,
    upTo: maxKeysAtHead,
    reason:
      'Searches and claims visit the jobs that were claimed since the floor last moved, which it does at random.',
  },
  {
    stalls: /untilEmpty: read /,
    reason: 'A worker with `untilEmpty` calls `inspect` when it starts, and while it has no job.',
  },
  {
    stalls: /removing an idle group: read delayed$/,
    reason: 'Only the records of delayed jobs name their groups, and the first read of them knows no slices.',
  },
  {
    stalls: /^completed after a delay, .*(starting maintenance|polling|resyncs): read delayed$/,
    reason: 'A search for overdue jobs cannot know the due times of jobs that another process has promoted.',
  },
  ...byFormat(
    [],
    [
      {
        stalls: /: read job$/,
        upTo: sizes[1] / 12,
        reason: 'Jobs that were enqueued together share a slice.',
      },
      { stalls: /: read live$/, reason: 'The first read of a mirror has no floor to start from.' },
      { stalls: /^in (one group|a group each), .*: read group$/, reason: 'A mirror has all grouped jobs.' },
    ],
  ),
];

/** A queue with a backlog. The requests of `operator`, which enqueues and pauses, are not counted. */
class Scene {
  readonly world: World;
  readonly operatorClient: Conclave;
  readonly operator: Queue;
  readonly #clients: Conclave[] = [];

  constructor(world: World, operatorClient: Conclave) {
    this.world = world;
    this.operatorClient = operatorClient;
    this.operator = operatorClient.queue(queueName);
  }

  /** Starts a process, which lasts until `closeClients`. */
  async client(): Promise<Conclave> {
    const client = await this.world.client();
    this.#clients.push(client);
    return client;
  }

  async queue(options?: QueueOptions): Promise<Queue> {
    return (await this.client()).queue(queueName, options);
  }

  async closeClients(): Promise<void> {
    await this.world.run(Promise.all(this.#clients.splice(0).map((client) => client.close())));
  }

  async enqueue(options: { group?: string } = {}): Promise<void> {
    for (let i = 0; i < jobsPerActivity; i++) await this.world.run(this.operator.enqueue(i, options));
  }

  /** Runs as many jobs as `enqueue` adds, so that most of a backlog remains. */
  async work(queues: readonly Queue[], options: WorkOptions = {}, handler = (): unknown => 0): Promise<void> {
    const stop = new AbortController();
    let left = jobsPerActivity;
    const counting = (): unknown => {
      if (--left === 0) stop.abort();
      return handler();
    };
    const settings = { ...options, signal: stop.signal, drain: true, onError: () => {} };
    await this.world.run(Promise.all(queues.map((queue) => queue.work(counting, settings))));
  }
}

const working =
  (queueOptions?: QueueOptions, options?: WorkOptions, jobOptions?: { group: string }) =>
  async (scene: Scene) => {
    await scene.enqueue(jobOptions);
    await scene.work([await scene.queue(queueOptions)], options);
  };

/** These run in order, in one world. A process of its own runs maintenance from the first one on. */
const activities: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  'starting maintenance': async ({ world }) => {
    await world.run(maintain((await world.client()).queue(queueName)));
    await world.advance(40_000);
  },
  // Otherwise, a floor moves at random, once per 128 claims.
  'moving the floor': async (scene) => {
    await scene.world.run(scene.operator.enqueue(0));
    const client = await scene.client();
    client.store.runtime.random = () => 0;
    await (await scene.world.run(client.queue(queueName).receive())).ack();
  },
  work: working(),
  prefetch: working({}, { prefetch: 4 }),
  keepRecent: working({ keepRecent: 2 }),
  maxRunning: working({ maxRunning: 2 }, { concurrency: 3 }),
  rate: working({}, { rate: { max: 5, perMs: 1_000 } }),
  workBatches: async (scene) => {
    await scene.enqueue();
    const stop = new AbortController();
    const options = { maxBatchSize: jobsPerActivity, signal: stop.signal, drain: true };
    await scene.world.run((await scene.queue()).workBatches(() => stop.abort(), options));
  },
  contention: async (scene) => {
    await scene.enqueue();
    await scene.work([await scene.queue(), await scene.queue(), await scene.queue()]);
  },
  receive: async (scene) => {
    await scene.enqueue();
    const queue = await scene.queue();
    for (let i = 0; i < jobsPerActivity; i++) await (await scene.world.run(queue.receive())).ack('result');
  },
  polling: async (scene) => {
    await scene.enqueue();
    const queue = await scene.queue();
    const poll = () => queue.receive({ timeoutMs: 0 }).then((job) => job.ack());
    for (let i = 0; i <= jobsPerActivity; i++) await scene.world.run(Promise.allSettled([poll()]));
    await scene.world.advance(2 * minute); // The process checks whether it may leave maintenance.
  },
  retries: async (scene) => {
    await scene.enqueue();
    const queue = await scene.queue();
    for (const delayMs of [0, 100]) await (await scene.world.run(queue.receive())).retry({ delayMs });
    await (await scene.world.run(queue.receive()))[Symbol.asyncDispose]();
    await (await scene.world.run(queue.receive())).fail('failed');
    await scene.world.advance(1_000);
    await scene.world.run(scene.operator.enqueue(0));
    await scene.work([queue]);
  },
  crash: async (scene) => {
    const { world } = scene;
    await scene.enqueue();
    const crashed = await world.client();
    await world.run(crashed.queue(queueName).receive());
    world.crash(crashed);
    await world.advance(20_000);
    await scene.work([await scene.queue()]);
  },
  untilEmpty: async (scene) => {
    await scene.enqueue();
    const queue = await scene.queue();
    await scene.work([queue], { untilEmpty: true }, () => scene.world.sleep(scene.operatorClient, 300));
  },
  waiting: async (scene) => {
    const queue = await scene.queue();
    await scene.world.run(
      Promise.allSettled([queue.receive({ timeoutMs: 40_000 }).then((job) => job.ack())]),
    );
  },
  groups: working({}, {}, { group: 'g' }),
  'group limits': working({ groupConcurrency: 2, groupRate: { max: 5, perMs: 1_000 } }, {}, { group: 'g' }),
  'removing an idle group': async (scene) => {
    await scene.world.run(scene.operator.enqueue(0, { group: 'brief', priority: 9 }));
    await (await scene.world.run((await scene.queue()).receive())).ack();
    await scene.world.advance(2 * minute);
  },
  'leader change': async ({ world }) => {
    world.leaderChange();
    await world.advance(6 * minute);
  },
  resyncs: async (scene) => {
    const { world, operator } = scene;
    await scene.enqueue();
    await world.run(operator.enqueue(0, { group: 'running', priority: 9 }));
    await world.run((await scene.queue()).receive());
    const flow = [
      { id: 'a', value: 0, delayMs: day },
      { id: 'b', value: 0, after: ['a'] },
    ];
    await world.run(operator.enqueueFlow(flow));
    await world.run(operator.pause());
    const stop = new AbortController();
    const { signal } = stop;
    // Without a pause, the worker keeps its first job, so that the backlog remains.
    const keep = (): Promise<void> => world.sleep(scene.operatorClient, day, { signal }).catch(() => {});
    const idle = (await scene.queue()).work(keep, { signal });
    await world.advance(11 * minute);
    stop.abort();
    await world.run(idle);
  },
};

/** Returns the most keys that one write, or one range of a read, has visited, by `activity: read|write area`. */
async function measure(backlog: Backlog): Promise<ReadonlyMap<string, number>> {
  await using world = await openWorld();
  await fill(world, backlog);
  await world.advance(2 * minute);
  const operator = await world.client();
  const scene = new Scene(world, operator);
  const stalls = new Map<string, number>();
  for (const [name, activity] of Object.entries(activities)) {
    if (!runsOnQueueFormat(`queue: ${name}`)) continue;
    const requests = await visitsDuring(world, () => activity(scene).then(() => scene.closeClients()));
    const ignored = new Set<unknown>(world.calls(operator).map(({ request }) => request));
    for (const each of requests.filter(({ request }) => !ignored.has(request))) {
      const visits = each.isWrite ? [{ ...largestVisit([each]), keys: each.keys }] : each.visits;
      for (const visit of visits) {
        const stall = `${name}: ${each.isWrite ? 'write' : 'read'} ${areaOf(visit)}`;
        stalls.set(stall, Math.max(stalls.get(stall) ?? 0, visit.keys));
      }
    }
  }
  return stalls;
}

const cases = backlogStates.flatMap((state) =>
  (['generated', 'named'] as const).map((ids) => ({ state, ids })),
);

it.each(cases)('workers and maintenance do not visit a backlog: $state, with $ids ids', async (backlog) => {
  const small = await measure({ ...backlog, size: sizes[0] });
  const large = await measure({ ...backlog, size: sizes[1] });

  const violations = [...large].flatMap(([stall, keys]) => {
    const title = `${backlog.state}, ${backlog.ids} ids, ${stall}`;
    const isExempt = exemptions.some(({ stalls, upTo = Infinity }) => stalls.test(title) && keys <= upTo);
    const before = small.get(stall) ?? 0;
    return keys <= 2 * before + 100 || isExempt ? [] : [`${stall}: ${before} keys, and then ${keys}`];
  });
  expect(violations).toEqual([]);
});
