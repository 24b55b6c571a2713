// What the dashboard and the CLI make etcd visit, in two queues whose sizes are ten times apart.
import { expect, it, vi } from 'vitest';
import { commands, findCommand } from '../../src/cli/commands.js';
import { estimateQueues } from '../../src/queue/read/usage.js';
import { Failure } from '../../src/cli/failure.js';
import type { Signals } from '../../src/cli/signals.js';
import type { ViewRequest } from '../../src/dashboard/overview/views.js';
import type { BulkScope } from '../../src/dashboard/ui/action.js';
import { Routes } from '../../src/dashboard/ui/ui.js';
import type { Conclave } from '../../src/index.js';
import { QueueLayout } from '../../src/queue/model/keys.js';
import { positionOf, putRecord } from '../../src/queue/model/recent-list.js';
import { jobVersion } from '../../src/queue/model/version.js';
import { openReader } from '../../src/queue/read/open-reader.js';
import type { World } from '../../src/testing/index.js';
import { isFormat2 } from '../support/queue-format.js';
import { type Visit, type VisitingRequest, visitsDuring } from '../support/visits.js';
import {
  type Backlog,
  backlogStates,
  fill,
  hasOnlyDeletedNames,
  maxKeysAtHead,
  openWorld,
  queueName,
  sizes,
} from './backlogs.js';

const queuePrefix = `conclave/queue/${queueName}/`;
const thing = { namespace: 'conclave', kind: 'queue', name: queueName } as const;
const states = ['ready', 'grouped', 'delayed', 'held', 'running', 'dead', 'completed'] as const;

/** These find a name, which takes one range over the whole queue. Nothing else may send such a range. */
const searches = [
  'dashboard start',
  'doctor',
  'status',
  'queue list',
  'queue stat missing --namespace elsewhere',
  'queue resume missing',
];

/** The largest range of an operation in one folder of the queue, or its largest `write`. */
interface Stall extends Omit<Backlog, 'size'> {
  readonly operation: string;
  readonly area: string;
  readonly keys: number;
}

const keyedById = ['active', 'held', 'dead', 'result', 'cancelled'];

/** The stalls that may grow with the queue, by reason. */
const exemptions: Readonly<Record<string, (stall: Stall) => boolean>> = {
  'an unknown name can only be found by a range over its keys': ({ area, operation }) =>
    area === 'queue' && searches.includes(operation),
  'a count has a fixed number of slices, each with a part of the jobs': ({ area, keys }) =>
    [...keyedById, 'ready'].includes(area) && keys <= sizes[1] / 2,
  'ids that callers choose fall into one slice, and the jobs of a flow have such ids': ({ area, ids }) =>
    keyedById.includes(area) && (ids === 'named' || area === 'held'),
  'format 2 counts the bodies, in a fixed number of slices unless no job shows what their ids are like': (
    stall,
  ) => isFormat2() && stall.area === 'job' && (stall.keys <= sizes[1] / 6 || hasOnlyDeletedNames(stall)),
  'doctor counts the bodies of the jobs in the same slices': ({ area, operation, ids, keys }) =>
    operation === 'doctor' && area === 'job' && (ids === 'named' || keys <= sizes[1] / 4),
  'the jobs that wait for a slot are stored by the name of their group': ({ area }) => area === 'group',
  'jobs that are due at about the same time fall into one slice': ({ area }) => area === 'delayed',
  'a lane is read from its floor, which lags by a few claims or cancellations': ({ area, keys, state }) =>
    area === 'ready' ? keys <= maxKeysAtHead : area === 'write' && state === 'cancelled' && keys <= 300,
  'retryAll and dropAll start with one range': ({ area, operation }) =>
    area === 'dead' && /--all|\* all/.test(operation),
  'retryAll adds its jobs at a few revisions': ({ area, state }) => area === 'ready' && state === 'dead',
};

/** `ID` stands for the id of a job. The commands that remove jobs come last. */
const readingCommands = [
  ...searches.slice(2),
  'ls',
  ...[
    'stat',
    'stat --group g',
    'stat --watch',
    'show ID',
    'dead',
    'recent',
    'recent --state dead',
    'limits',
    'limits --group g',
    'schedules',
  ].map(onQueue),
  ...[...states, 'waiting', 'cancelled'].map((state) => onQueue(`jobs --state ${state}`)),
  ...['jobs --group g', 'jobs --search 7', 'jobs --search absent --state completed'].map(onQueue),
];
const changingCommands = [
  ...['push value', 'push value --group g', 'push value --delay 1h', 'push value --id new'],
  ...['pause', 'resume', 'pause --group g', 'resume --group g', 'set-limits --concurrency 5'],
  ...['unschedule missing', 'retry ID', 'cancel ID', 'drop ID'],
].map(onQueue);
const bulkCommands = [
  'clear-finished --older-than 1d',
  'clear-finished',
  'drop --all --group g',
  'retry --all',
  'clear --group g',
  'clear',
].map(onQueue);

function onQueue(line: string): string {
  const [verb, ...rest] = line.split(' ');
  return ['queue', verb, queueName, ...rest].join(' ');
}

function viewsOf(id: string): readonly ViewRequest[] {
  const lists = [
    'locks',
    'elections',
    'queues',
    'groups',
    'gates',
    'barriers',
    'rateLimiters',
    'processes',
  ] as const;
  return [
    { view: 'home', history: true },
    { view: 'home', search: id },
    ...lists.map((view) => ({ view })),
    ...states.map((state) => ({ view: 'queue', thing, state }) as const),
    { view: 'queue', thing, state: 'dead', order: 'newest' },
    { view: 'queue', thing, state: 'all', search: '7' },
    { view: 'queue', thing, state: 'recent', search: 'absent' },
    { view: 'queue', thing, state: 'auto', group: 'g' },
    { view: 'job', thing, id },
    { view: 'line', thing: { ...thing, kind: 'mutex' } },
    { view: 'group', thing: { ...thing, kind: 'group' } },
    { view: 'barrier', thing: { ...thing, kind: 'latch' } },
    { view: 'rateLimiter', thing: { ...thing, kind: 'rateLimiter' } },
    { view: 'process', process: { name: 'worker', host: 'host', pid: 1 } },
  ];
}

function actionsOf(id: string): readonly object[] {
  return [
    ...['pause', 'resume'].map((verb) => ({ do: verb })),
    ...['run', 'retry', 'cancel', 'drop'].map((verb) => ({ do: verb, id })),
    ...['retry', 'drop', 'cancel'].map((verb) => ({ do: verb, id: '*', scope: 'all', group: 'other' })),
  ];
}

async function runCommand(world: World, client: Conclave, line: string): Promise<void> {
  const { command, args } = findCommand(line.split(' '));
  const stop = new AbortController();
  const signals = {
    interruption: () => stop.signal,
    untilStopped: (work: (signal: AbortSignal) => Promise<void>) => work(stop.signal).catch(() => {}),
  };
  const running = command!.run(args, async ({ namespace = 'conclave' }, _, use) => {
    await using own = client.inNamespace(namespace);
    return await use(own, signals as unknown as Signals, { options: {} });
  });
  if (line.includes('--watch')) await world.advance(5_000).then(() => stop.abort());
  await world.run(running, { limitMs: 600_000 }).catch((error: unknown) => {
    if (!(error instanceof Failure && error.status === 66)) throw error; // 66 means "not found"
  });
}

/** Fills a queue and runs every operation on it. Returns the requests of each. */
async function measure(backlog: Backlog): Promise<ReadonlyMap<string, readonly VisitingRequest[]>> {
  await using world = await openWorld();
  const ids = await fill(world, backlog);
  const [id = '', otherId = ''] = ids.slice(ids.length / 2);
  const client = await world.client();
  const measured = new Map<string, readonly VisitingRequest[]>();
  const record = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    measured.set(name, await visitsDuring(world, work));
  };
  const recordCommands = async (lines: readonly string[]): Promise<void> => {
    using _out = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    using _error = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    for (const line of lines) await record(line, () => runCommand(world, client, line.replace('ID', id)));
  };

  await recordCommands(readingCommands);
  await record('doctor', async () => {
    const queues = await world.run(Array.fromAsync(client.queues(), (name) => ({ ...thing, name })));
    await world.run(estimateQueues(client.store, queues, 2 ** 31));
  });
  {
    await using ui = new Routes(client, { allowChanges: true });
    const send = (path: string, init?: RequestInit): Promise<Response> =>
      world.run(ui.fetch(new Request(`http://localhost/${path}`, init)));
    const scrape = async (): Promise<void> => expect((await send('metrics')).status).toBe(200);
    await record('dashboard start', scrape);
    await record('dashboard metrics', () => world.advance(31_000).then(scrape));
    for (const view of viewsOf(otherId)) {
      const request = JSON.stringify(view);
      const name = Object.values({ ...view, thing: [], process: [] })
        .flat()
        .join(' ')
        .replace(otherId, 'ID');
      await record(`dashboard ${name}`, async () => {
        const events = (await send(`live?request=${encodeURIComponent(request)}`)).body!.getReader();
        let text = '';
        while (!text.includes('data:'))
          text = Buffer.from((await world.run(events.read())).value as Uint8Array).toString();
        expect(text).toMatch(/^data:/);
        await events.cancel();
      });
    }
    const layout = new QueueLayout(thing.namespace, queueName);
    const jobVersionOf = async (jobId: string): Promise<string> =>
      jobVersion((await world.run(openReader(client.store, layout).locate(jobId, client.stopping))).location);
    const pauseVersion = async (): Promise<string> =>
      String((await world.run(client.store.get(layout.pauseOf(undefined)))).kvs[0]?.modRevision ?? 0);
    for (const action of actionsOf(otherId)) {
      const post = (route: string, shown = {}): Promise<Response> =>
        send(route, {
          method: 'POST',
          headers: { 'x-conclave': '1' },
          body: JSON.stringify({ ...action, thing, ...shown }),
        });
      const version = 'id' in action ? await jobVersionOf(otherId) : await pauseVersion();
      await record(`dashboard do ${Object.values(action).join(' ').replace(otherId, 'ID')}`, async () => {
        const scope = 'scope' in action && ((await (await post('count')).json()) as BulkScope);
        const response = await post('do', scope ? { revision: scope.revision } : { version });
        expect([200, 409]).toContain(response.status);
        await world.run(response.text());
      });
    }
  }
  await recordCommands([...changingCommands, ...bulkCommands]);
  return measured;
}

/** Returns the folder of the queue that a range is in, or `queue` if it spans several. */
function areaOf({ from, to = from }: Visit): string {
  const [path = '', area = ''] = /^(?:live\/(?=.))?([^/]*)/.exec(from.slice(queuePrefix.length)) ?? [];
  return from.startsWith(queuePrefix) && to.startsWith(queuePrefix + path) ? area : 'queue';
}

/** Returns the most keys that a write visits, and that a single range visits in each area. */
function stallsOf(requests: readonly VisitingRequest[]): ReadonlyMap<string, number> {
  const stalls = new Map<string, number>();
  const add = (area: string, keys: number): unknown =>
    stalls.set(area, Math.max(stalls.get(area) ?? 0, keys));
  for (const { isWrite, keys, visits } of requests) {
    if (isWrite) add('write', keys);
    else for (const visit of visits) add(areaOf(visit), visit.keys);
  }
  return stalls;
}

const cases = backlogStates.flatMap((state) =>
  (['generated', 'named'] as const).map((ids) => ({ state, ids })),
);

it.each(cases)(
  'ten times as many jobs at most double each stall: $state, $ids ids',
  async ({ state, ids }) => {
    const small = await measure({ state, ids, size: sizes[0] });
    const large = await measure({ state, ids, size: sizes[1] });

    const grown = [...large].flatMap(([operation, requests]) => {
      const before = stallsOf(small.get(operation) ?? []);
      return [...stallsOf(requests)]
        .filter(([area, keys]) => keys > 2 * (before.get(area) ?? 0) + 100)
        .map(([area, keys]) => ({ state, ids, operation, area, keys }));
    });
    expect(grown.filter((stall) => !Object.values(exemptions).some((covers) => covers(stall)))).toEqual([]);

    for (const operation of searches) {
      const visits = large.get(operation)!.flatMap((request) => request.visits);
      const whole = visits.filter((visit) => areaOf(visit) === 'queue' && visit.keys > sizes[0]);
      expect(whole, operation).toHaveLength(1);
    }
  },
);

// A range can cover all records of an outcome, whose number `keepRecent` limits. Pages of `recent` visit each 150 times.
it.each(sizes)(
  'a search of %i recent jobs visits each fewer than ten times, and never writes',
  async (size) => {
    using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    await using world = await openWorld();
    const layout = new QueueLayout('conclave', queueName);
    const record = { state: 'completed', at: 1, startedAt: 1, value: 0 } as const;
    for (let i = 1; i <= size; i++)
      await world.store.txn({ then: [putRecord(layout, positionOf(BigInt(3 * i), i), `${i}`, record)] });
    const client = await world.client();
    const requests = await visitsDuring(world, () =>
      runCommand(world, client, onQueue('jobs --search absent')),
    );
    expect(stderr.mock.calls.join('')).toContain(`${size.toLocaleString('en')} recent jobs`);
    expect(requests.filter(({ isWrite }) => isWrite)).toEqual([]);
    expect(requests.reduce((sum, { keys }) => sum + keys, 0) / size).toBeLessThan(10);
  },
);

it('covers every queue command except the worker, which starts child processes', () => {
  const lines = [...readingCommands, ...changingCommands, ...bulkCommands];
  const used = new Set(lines.map((line) => findCommand(line.split(' ')).command));
  const missing = commands.filter((command) => command.name.startsWith('queue ') && !used.has(command));
  expect(missing.map(({ name }) => name)).toEqual(['queue work']);
});
