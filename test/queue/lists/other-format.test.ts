/* The dashboard, `status` and `queue list` never convert a queue, and show no counts for one in another format. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { withConclave } from '../../../src/cli/args/connection.js';
import { queueList } from '../../../src/cli/commands/queue/list.js';
import { reportOf } from '../../../src/cli/commands/status/report.js';
import { type Resource, warnIfUnknown } from '../../../src/cli/hints/unknown-resource.js';
import { Signals } from '../../../src/cli/signals.js';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import type { ResourceId } from '../../../src/dashboard/overview/views.js';
import { createUi } from '../../../src/dashboard/ui/index.js';
import { Metrics } from '../../../src/dashboard/ui/metrics.js';
import { type Conclave, prefix } from '../../../src/index.js';
import type { World } from '../../../src/testing/index.js';
import { Fixture } from '../../dashboard/overview/fixture.js';
import { OldStore, recordedSince } from '../../project/released/stored.js';
import { mentioning } from '../../support/mentioning.js';
import { visitsDuring } from '../../support/visits.js';

const release = recordedSince('6043595')[0]![1];
const jobs: ResourceId = { namespace: 'conclave', kind: 'queue', name: 'jobs' };
const isOld = mentioning('queue jobs', '0.5');
const fixture = new Fixture();
let old: OldStore;
let world: World;
let client: Conclave;

beforeEach(async () => {
  old = await OldStore.open(release);
  ({ world, client } = old);
  Object.assign(fixture, { world, overview: openOverview(client) });
});
afterEach(async () => {
  await fixture.overview[Symbol.asyncDispose]();
  await old.expireLeases();
  await old[Symbol.asyncDispose]();
});

/** The loaded leases expire, so the revision of the store also advances without a write. */
async function storedQueues(): Promise<readonly string[]> {
  const { kvs } = await world.store.get(prefix('conclave/queue/'), { keysOnly: true });
  return kvs.map(({ key, modRevision }) => `${Buffer.from(key).toString()} ${modRevision}`);
}

async function causesOf(name: string): Promise<readonly string[]> {
  const { problems } = await fixture.read({ view: 'queue', thing: { ...jobs, name } });
  return problems.map(({ cause }) => cause);
}

async function convert(name: string): Promise<void> {
  await old.endOldProcesses();
  await world.run(client.queue(name).inspect());
}

function markAsNewer(name: string): Promise<unknown> {
  return world.store.put(`conclave/queue/${name}/format/3`, '{"v":3}');
}

async function outputOf(work: () => Promise<unknown>): Promise<Record<'stdout' | 'stderr', string>> {
  using stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await world.run(work());
  const textOf = ({ mock }: typeof stdout): string => mock.calls.map(([text]) => String(text)).join('');
  return { stdout: textOf(stdout), stderr: textOf(stderr) };
}

describe('the overview', () => {
  it.each(['running', 'gone'])('only says that old queues wait, if their processes are %s', async (state) => {
    if (state === 'gone') await old.endOldProcesses();
    await world.run(client.queue('new').enqueue(1));
    const before = await storedQueues();
    await fixture.read({ view: 'home' });
    await world.advance(20_000);

    const home = await fixture.read({ view: 'home' });
    const rows = await fixture.queues();
    expect(home.summary.store.isAnswering).toBe(true);
    expect(rows.filter((row) => row.jobs.ready > 0)).toMatchObject([{ name: 'new', jobs: { ready: 1 } }]);
    expect(await causesOf('new')).toEqual(['no-worker']);
    for (const name of ['jobs', 'paused', 'tenants', 'flow'])
      expect(await causesOf(name), name).toEqual(['unreadable']);
    // It has only schedules, which an old producer fires.
    expect(await causesOf('sets')).toEqual([state === 'running' ? 'unreadable' : 'no-worker']);
    const report = reportOf(home, Date.parse(home.summary.at), { width: Infinity, height: Infinity });
    expect(report.join('\n')).toMatch(/warning .*queue alerted .*0\.5.*\n +Upgrade its workers/);

    const metrics = await world.run(new Metrics(fixture.overview).text());
    expect(metrics).toContain('conclave_up 1');
    expect(metrics).toContain('conclave_jobs{namespace="conclave",queue="new",state="ready"} 1');
    expect(metrics).toContain('conclave_problem_causes{namespace="conclave",cause="unreadable"');
    expect(metrics).not.toContain('queue="jobs"');
    expect(before).toEqual(expect.arrayContaining([...(await storedQueues())]));
  });

  it('explains each page of an old queue, and converts nothing', async () => {
    await old.endOldProcesses();
    const before = await storedQueues();
    const problem = { cause: 'unreadable', text: expect.stringMatching(isOld) as string };
    for (const more of [{}, { state: 'dead' }, { group: 'ann' }, { search: 'a' }, { recent: 'all' }] as const)
      expect(await fixture.read({ view: 'queue', thing: jobs, ...more })).toMatchObject({
        hasOtherFormat: true,
        isUnread: true,
        problems: [problem],
      });
    const job = await fixture.read({ view: 'job', thing: jobs, id: 'urgent' });
    expect(job).toMatchObject({ isUnread: true, queue: { problem } });
    const found = await fixture.read({ view: 'home', search: 'urgent' });
    expect(found.jobs).toEqual([]);
    expect(found.unsearchedQueues).toBeGreaterThan(20);
    expect(await storedQueues()).toEqual(before);
  });

  it('does not convert a queue that has got old keys since it was counted', async () => {
    await world.run(client.queue('new').enqueue(1, { group: 'ann' }));
    await fixture.read({ view: 'home' });
    await world.store.put('conclave/queue/new/floor/ready/0', '0000000000000001');
    const before = await storedQueues();
    const page = await fixture.read({ view: 'queue', thing: { ...jobs, name: 'new' }, group: 'ann' });
    expect(page.jobGroup).toBeUndefined();
    expect(await storedQueues()).toEqual(before);

    await world.advance(2_000);
    expect(await causesOf('new')).toEqual(['unreadable']);
    expect((await fixture.queues()).map(({ name }) => name)).not.toContain('new');
  });

  it('does not keep counting the jobs of an old queue', async () => {
    await fixture.read({ view: 'home' });
    const requests = await visitsDuring(world, () => world.advance(3_000));
    const starts = requests.flatMap(({ visits }) => visits).map(({ from }) => from);
    expect(starts).toContain('conclave/queue/jobs/format/1');
    expect(starts).not.toContain('conclave/queue/jobs/dead/');
  });

  it('shows a queue once it is converted, and takes nothing of the seal for a worker', async () => {
    await fixture.read({ view: 'home' });
    await convert('jobs');
    await world.advance(20_000);
    const { ready, grouped, delayed, held, dead, running } = await world.run(client.queue('jobs').inspect());
    const page = await fixture.read({ view: 'queue', thing: jobs });
    expect(page.hasOtherFormat).toBeUndefined();
    expect(page.queue).toMatchObject({ processes: 0, workers: 0, isPaused: false });
    expect(page.queue.jobs).toEqual({ ready, grouped, delayed, held, dead, running: running.length });
    expect(page.jobs.rows).toHaveLength(ready);
    expect(page.jobs.rows[0]?.id).toBe('urgent');
    expect(await causesOf('jobs')).toEqual(['no-worker', 'dead-letters']);
  });

  it('reports a queue that a newer version has converted', async () => {
    await convert('jobs');
    await fixture.read({ view: 'home' });
    await markAsNewer('jobs');
    await world.advance(2_000);
    expect(await fixture.read({ view: 'queue', thing: jobs })).toMatchObject({
      hasOtherFormat: true,
      problems: [{ cause: 'unreadable', title: 'Written by a newer version' }],
    });
    expect((await fixture.causes()).filter((cause) => cause.endsWith(' etcd'))).toEqual([]);
  });
});

it('the dashboard rejects every action on an old queue', async () => {
  await old.endOldProcesses();
  const before = await storedQueues();
  const all = { scope: 'all', id: '*', revision: '1' };
  const bulk = [
    { do: 'retry', ...all },
    { do: 'drop', ...all },
    { do: 'drop', ...all, state: 'finished' },
    { do: 'cancel', ...all, group: 'ann' },
  ];
  const single = [
    { do: 'pause' },
    { do: 'resume', group: 'ann' },
    ...['retry', 'drop', 'run', 'cancel'].map((verb) => ({ do: verb, id: 'failed' })),
    { do: 'cancel', scope: 'schedule', id: 'nightly' },
  ].map((action) => ({ ...action, version: '0' }));
  const ui = createUi(client, { allowChanges: true });
  try {
    for (const [route, actions] of Object.entries({ do: [...single, ...bulk], count: bulk }))
      for (const action of actions) {
        const body = JSON.stringify({ thing: jobs, ...action });
        const init = { method: 'POST', headers: { 'x-conclave': '1' }, body };
        const response = await world.run(ui.fetch(new Request(`http://localhost/${route}`, init)));
        expect(response.status, body).toBe(409);
        expect(await response.text(), body).toMatch(isOld);
      }
  } finally {
    await world.run(ui.close());
  }
  expect(await storedQueues()).toEqual(before);
});

describe('the CLI', () => {
  const withClient: typeof withConclave = (_values, _settings, use) =>
    use(client, new Signals(), { options: {} });
  const warningFor = async (resource: Omit<Resource & { kind: 'queue' }, 'kind'>): Promise<string> =>
    (await outputOf(() => warnIfUnknown(client, { kind: 'queue', ...resource }))).stderr;

  it('lists all queues, without counts for those in another format', async () => {
    await convert('idle group');
    await markAsNewer('future');
    const before = await storedQueues();
    const { stdout, stderr } = await outputOf(() => queueList.run([], withClient));
    expect(stdout).toMatch(/^idle group +0 +0 +1 /m);
    expect(stdout).toMatch(/^jobs( +\?){7}$/m);
    expect(stderr).toMatch(isOld);
    expect(stderr).toMatch(/future .*newer version/);

    const json = (await outputOf(() => queueList.run(['--json'], withClient))).stdout.trim().split('\n');
    expect(json.map((line) => JSON.parse(line) as unknown)).toContainEqual({
      name: 'jobs',
      error: expect.stringMatching(isOld) as string,
    });
    expect(await storedQueues()).toEqual(before);
  });

  it('takes no old or converted queue or group for a typo', async () => {
    const known = [{ name: 'idle' }, { name: 'jobs', group: 'ann', needsJobs: true } as const];
    for (const resource of known) expect(await warningFor(resource)).toBe('');
    expect(await warningFor({ name: 'job' })).toContain('jobs?');

    for (const { name } of known) await convert(name);
    await convert('outcomes');
    for (const resource of [...known.slice(1), { name: 'outcomes' }])
      expect(await warningFor(resource)).toBe('');
    expect(await warningFor({ name: 'jobs', group: 'anne' })).toContain('ann?');
  });

  it('does not store a queue whose name is mistyped', async () => {
    const typo = client.queue('job');
    await world.run(Promise.all([typo.inspect(), typo.clear(), typo.cancel('a'), typo.pause()]));
    expect(await warningFor({ name: 'job' })).toContain('jobs?');
  });
});
