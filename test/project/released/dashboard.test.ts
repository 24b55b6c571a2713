import { expect, it } from 'vitest';
import { parseMetrics } from '../../dashboard/ui/metrics-text.js';
import { fieldsOf, missingFrom } from './fields.js';
import { current, type Package, type Release, releasesSince } from './released.js';
import { OldStore } from './stored.js';

const resource = (kind: string, name: string): object => ({ namespace: 'conclave', kind, name });
const jobs = resource('queue', 'jobs');

const views: readonly object[] = [
  { view: 'home' },
  { view: 'home', namespace: 'conclave', search: 'living' },
  ...['locks', 'elections', 'queues', 'groups', 'gates'].map((view) => ({ view })),
  { view: 'line', thing: resource('mutex', 'left') },
  { view: 'line', thing: resource('semaphore', 'permits') },
  { view: 'group', thing: resource('group', 'indexers') },
  ...['ready', 'grouped', 'delayed', 'running', 'dead'].map((state) => ({
    view: 'queue',
    thing: jobs,
    state,
  })),
  { view: 'queue', thing: resource('queue', 'flow'), state: 'held' },
];

const actions: readonly object[] = [
  { do: 'ask', thing: resource('mutex', 'a'), reason: 'deploy' },
  { do: 'pause', thing: jobs },
  { do: 'resume', thing: jobs },
  { do: 'retry', thing: jobs, id: 'failed' },
  { do: 'drop', thing: jobs, id: 'crashed' },
  { do: 'run', thing: jobs, id: 'delayed' },
  { do: 'cancel', thing: jobs, id: 'ready' },
  { do: 'open', thing: resource('gate', 'maintenance') },
];

const addedIn5411ad2 = {
  views: [
    { view: 'home', history: true, search: 'failed' },
    ...['barriers', 'rateLimiters', 'processes'].map((view) => ({ view })),
    { view: 'barrier', thing: resource('cyclicBarrier', 'waiting') },
    { view: 'barrier', thing: resource('latch', 'ready') },
    { view: 'rateLimiter', thing: resource('rateLimiter', 'api') },
    { view: 'job', thing: jobs, id: 'failed' },
    { view: 'queue', thing: jobs, state: 'completed' },
  ],
  actions: [
    { do: 'retry', thing: resource('queue', 'failing flow'), id: '*', scope: 'all' },
    { do: 'drop', thing: resource('queue', 'error details'), id: '*', scope: 'all' },
    { do: 'cancel', thing: jobs, id: 'nightly', scope: 'schedule' },
  ],
};

const tenants = resource('queue', 'tenants');
const addedIn26dedad = {
  views: [
    { view: 'queue', thing: tenants },
    ...['throttled', 'timed'].map((group) => ({ view: 'queue', thing: tenants, state: 'grouped', group })),
    { view: 'queue', thing: resource('queue', 'timed pause') },
    { view: 'job', thing: resource('queue', 'outcomes'), id: 'completed' },
  ],
  actions: [
    { do: 'pause', thing: tenants, group: 'throttled' },
    { do: 'resume', thing: tenants, group: 'paused' },
    { do: 'cancel', thing: tenants, id: '*', scope: 'all', group: 'timed' },
  ],
};

const addedIn6248ebd = {
  views: [
    { view: 'queue', thing: resource('queue', 'unknown type'), state: 'ready', type: 'resize' },
    { view: 'queue', thing: resource('queue', 'jobs'), state: 'dead', search: 'nobody' },
    { view: 'job', thing: resource('queue', 'expiring'), id: 'dependency' },
  ],
  actions: [],
};

const addedIn12a7474 = {
  views: [
    { view: 'line', thing: resource('mutex', 'reserved') },
    { view: 'queue', thing: jobs, state: 'all', search: 'ann' },
    { view: 'job', thing: resource('queue', 'options'), id: 'expiring' },
    { view: 'job', thing: resource('queue', 'dead dependent'), id: 'ship' },
  ],
  actions: [],
};

it.each(releasesSince('eed2243'))(
  'the dashboard keeps the routes, status codes, JSON fields and Prometheus series of %s',
  async (_, release) => {
    const before = await responsesOf(release, release);
    const statuses = before.flatMap((line) => /(?<= status )\d+$/.exec(line) ?? []);
    expect(statuses.filter((status) => status !== '200')).toEqual(['307', '404', '405', '400', '403', '409']);
    expect(missingFrom(await responsesOf(current, release), before)).toEqual([]);
  },
);

/** Serves the data that a release stored, and lists the status, content type and fields of each response. */
async function responsesOf(library: Package, release: Release): Promise<string[]> {
  await using old = await OldStore.open(release, library);
  const { world, client } = old;
  await createWaitCycle(old);
  const ui = library.load('conclave/ui').createUi(client, { allowChanges: true });
  const seen: string[] = [];
  const send = async (
    path: string,
    init: { method?: string; headers?: Record<string, string>; body?: string } = {},
  ): Promise<void> => {
    const response = await world.run(ui.fetch(new Request(`http://localhost/admin${path}`, init)));
    const type = response.headers.get('content-type')?.split(';')[0];
    const content = await (type === 'text/event-stream'
      ? world.run(firstEventOf(response))
      : contentOf(response, type));
    const facts = [`status ${response.status}`, `type ${type ?? 'none'}`, ...content];
    seen.push(...facts.map((fact) => `${init.method ?? 'GET'} ${path} ${init.body ?? ''} ${fact}`));
  };
  const post = (action: object, headers: Record<string, string> = { 'x-conclave': '1' }): Promise<void> =>
    send('/do', { method: 'POST', headers, body: JSON.stringify(action) });
  const offered = [
    { views, actions },
    ...(release.isAtLeast('5411ad2') ? [addedIn5411ad2] : []),
    ...(release.isAtLeast('26dedad') ? [addedIn26dedad] : []),
    ...(release.isAtLeast('6248ebd') ? [addedIn6248ebd] : []),
    ...(release.isAtLeast('12a7474') ? [addedIn12a7474] : []),
  ];
  try {
    for (const view of offered.flatMap((each) => each.views))
      await send(`/live?request=${JSON.stringify(view)}`);
    for (const path of ['/metrics', '/', '', '/nothing.js', '/do', '/live']) await send(path);
    for (const action of offered.flatMap((each) => each.actions)) await post(action);
    const { key, fencingToken } = (await client.mutex('held').inspect()).holder!;
    await post({
      do: 'force',
      thing: resource('mutex', 'held'),
      reason: 'stuck',
      key,
      fencingToken: String(fencingToken),
    });
    await post({ do: 'pause', thing: jobs }, {});
    await post({ do: 'retry', thing: jobs, id: 'unknown' });
  } finally {
    await world.run(ui.close());
  }
  return seen;
}

async function createWaitCycle({ world }: OldStore): Promise<void> {
  const [one, other] = [await world.client(), await world.client()];
  await one.mutex('left').acquire();
  await other.mutex('right').acquire();
  void Promise.allSettled([one.mutex('right').acquire(), other.mutex('left').acquire()]);
  await world.advance(20_000);
}

async function firstEventOf({ body }: Response): Promise<string[]> {
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    const text = Buffer.from(chunk).toString();
    if (text.startsWith('data: ')) return fieldsOf(JSON.parse(text.slice('data: '.length)));
  }
  throw new Error('the stream closed without a view');
}

async function contentOf(response: Response, type: string | undefined): Promise<string[]> {
  if (type === 'application/json') return fieldsOf(await response.json());
  if (type !== 'text/plain') return [];
  return [...parseMetrics(await response.text())].flatMap(([name, metric]) => [
    `${name} ${metric.type}`,
    ...metric.samples.map(({ labels, value }) => {
      const series = `${name}{${Object.entries(labels)
        .sort()
        .map((pair) => pair.join('='))
        .join()}}`;
      return name === 'conclave_jobs' ? `${series} ${value}` : series;
    }),
  ]);
}
