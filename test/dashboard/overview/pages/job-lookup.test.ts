import { describe, expect, it } from 'vitest';
import type { View, ViewRequest } from '../../../../src/dashboard/overview/views.js';
import type { Delivery, Queue, QueueOptions } from '../../../../src/index.js';
import { QueueLayout } from '../../../../src/queue/model/keys.js';
import { positionOf } from '../../../../src/queue/model/recent-list.js';
import { type VisitingRequest, visitsDuring } from '../../../support/visits.js';
import { fixtureForEach, mails, times } from '../fixture.js';

const fixture = fixtureForEach();
const time = expect.stringMatching(/Z$/) as string;

/** Retains no outcomes, unless the options say so. */
function recording(options: QueueOptions = {}): Queue {
  return fixture.api.queue('mails', { keepRecent: 10_000, keepMs: 0, ...options });
}

async function finish(
  id: string,
  settle: (job: Delivery) => Promise<unknown> = (job) => job.ack('sent'),
  queue = recording(),
): Promise<void> {
  await queue.enqueue({ to: id }, { id, group: 'acme' });
  const job = await queue.receive();
  await fixture.world.advance(250);
  await settle(job);
}

/** Writes the records of other jobs, which is much faster than running them. */
async function addRecords(count: number, name = 'mails'): Promise<void> {
  const { revision } = (await fixture.world.store.get('any')).header;
  const list = new QueueLayout('conclave', name).recentOf('completed');
  const keys = times(count, (i) => `${list}${positionOf(revision, 1e6 + i)}/other-${i}`);
  await fixture.putKeys(keys, '{"v":1,"state":"completed","at":1,"attempts":1}');
}

function pageOf(id: string): Promise<View & { readonly view: 'job' }> {
  return fixture.read({ view: 'job', thing: mails, id });
}

/** Opens a page, and returns a function that returns its latest view after some time. */
function open<Name extends 'job' | 'home'>(
  request: ViewRequest & { readonly view: Name },
): (afterMs?: number) => Promise<View & { readonly view: Name }> {
  const { views } = fixture.watch(request);
  return async (afterMs = 3_000) => {
    await fixture.world.advance(afterMs);
    return views.at(-1) as View & { readonly view: Name };
  };
}

function openJob(id: string): ReturnType<typeof open<'job'>> {
  return open({ view: 'job', thing: mails, id });
}

function recordsVisited(requests: readonly VisitingRequest[]): number[] {
  return requests.map(({ visits }) =>
    visits.filter(({ from }) => from.includes('/recent/')).reduce((sum, { keys }) => sum + keys, 0),
  );
}

describe('the page of a job', () => {
  it('shows a record behind several pages of newer ones', async () => {
    await finish('a');
    await addRecords(1_200);
    const { job } = await pageOf('a');
    expect(job).toMatchObject({ state: 'completed', isRecordOnly: true, group: 'acme', attempts: 1 });
    expect(job).toMatchObject({ value: '{"to":"a"}', result: '"sent"', enqueuedAt: time });
    expect(Date.parse(job!.finishedAt!) - Date.parse(job!.startedAt!)).toBe(250);
  });

  it('follows a dead letter with a generated id through its retry', async () => {
    const { id } = await recording().enqueue('value');
    await (await recording().receive()).fail('no such user');
    const latest = openJob(id);
    expect((await latest()).job).toMatchObject({ state: 'dead', startedAt: time, diedAt: time });
    await recording().deadLetters.retry(id);
    await (await recording().receive()).ack();
    expect((await latest()).job).toMatchObject({ state: 'completed', value: '"value"' });
  });

  it('shows the newest of several finishes, and the live job before any record', async () => {
    await finish('a');
    await finish('a', (job) => job.fail('no such user'));
    await recording().deadLetters.drop('a');
    const latest = openJob('a');
    expect((await latest()).job).toMatchObject({ state: 'dead', isRecordOnly: true, error: 'no such user' });
    await recording().enqueue('again', { id: 'a' });
    expect((await latest()).job).toMatchObject({ state: 'ready', value: '"again"' });
    await recording().cancel('a');
    expect((await latest()).job).toMatchObject({ state: 'cancelled', value: '"again"' });
  });

  it('adds the record to an outcome, whose result may be too large for the record', async () => {
    const queue = recording({ keepMs: 60_000 });
    await finish('a', (job) => job.ack('r'.repeat(40_000)), queue);
    await queue.enqueue('never ran', { id: 'b' });
    await queue.cancel('b');
    const { job } = await pageOf('a');
    expect(job).toMatchObject({ value: '{"to":"a"}', startedAt: time, result: `"${'r'.repeat(40_000)}"` });
    expect(job).not.toHaveProperty('isRecordOnly');
    expect((await pageOf('b')).job).toMatchObject({ state: 'cancelled', value: '"never ran"' });
  });

  it('does not add the record of an earlier run to an outcome', async () => {
    await finish('a');
    await finish('a', (job) => job.ack('later'), recording({ keepRecent: 0, keepMs: 60_000 }));
    expect((await pageOf('a')).job).toMatchObject({ value: '', result: '"later"' });
  });

  it('names the schedule of a job', async () => {
    await recording().schedule('hourly', { everyMs: 3_600_000 }, null);
    const job = await fixture.world.run(recording().receive(), { limitMs: 7_200_000 });
    await job.fail('no such user');
    expect((await pageOf(job.id)).job).toMatchObject({ schedule: 'hourly', scheduledAt: time });
  });

  it('does not report a record of a newer version as missing', async () => {
    const list = new QueueLayout('conclave', 'mails').recentOf('dead');
    await fixture.putKeys([`${list}${positionOf(1n, 0)}/a`], '{"v":99}');
    expect(await pageOf('a')).toMatchObject({ isUnread: true, queue: { problem: { cause: 'unreadable' } } });
  });

  it.each([0, 700])('notices a run between two reads, followed by %i other jobs', async (count) => {
    await finish('other');
    const latest = openJob('a');
    expect((await latest()).job).toBeUndefined();
    await recording().enqueue(null, { id: 'a' });
    await (await recording().receive()).ack();
    await addRecords(count);
    expect((await latest()).job?.state).toBe('completed');
  });

  it('does not report a job as missing from a queue that it has not read', async () => {
    const latest = openJob('a');
    expect(await latest(1_000)).toHaveProperty('isUnknownQueue');
    await finish('a');
    expect(await latest(10_000)).not.toHaveProperty('isUnknownQueue');
  });

  it('skips the keys of other applications among the records', async () => {
    await finish('a');
    const list = new QueueLayout('conclave', 'mails').recentOf('completed');
    const binary = Buffer.concat([Buffer.from(`${list}0`), Buffer.of(0xff), Buffer.from('/a')]);
    await fixture.putKeys([list, `${list}0/a`, `${list}0/%/a`, `${list}0/%`, binary], 'a');
    expect((await pageOf('a')).job).toMatchObject({ state: 'completed', result: '"sent"' });
    const { jobs, search } = await fixture.read({ view: 'queue', thing: mails, state: 'all', search: 'a' });
    expect([jobs.rows.length, search?.undecided]).toEqual([1, 4]);
  });

  it('stops showing a record that was cleared', async () => {
    await finish('a');
    const latest = openJob('a');
    expect((await latest()).job).toBeDefined();
    await recording().clearFinished();
    expect((await latest()).job).toBeUndefined();
  });
});

describe('the top bar', () => {
  it('finds a recent job, also one that finishes later', async () => {
    await finish('a');
    await addRecords(600);
    const found = { jobs: [{ queue: mails, state: 'ended' }] };
    expect(await fixture.read({ view: 'home', search: 'a' })).toMatchObject(found);
    const latest = open({ view: 'home', search: 'b' });
    expect((await latest()).jobs).toEqual([]);
    await recording().enqueue(null, { id: 'b' });
    await (await recording().receive()).ack();
    expect(await latest()).toMatchObject(found);
  });

  it('visits one queue at a time, and counts the queues beyond its limit as not searched', async () => {
    for (let i = 0; i < 502; i++) await addRecords(2, `q${i}`);
    await fixture.read({ view: 'home' });
    let view!: View;
    const requests = await visitsDuring(fixture.world, async () => {
      view = await fixture.read({ view: 'home', search: 'a' });
    });
    expect(view).toMatchObject({ jobs: [], unsearchedQueues: 2 });
    expect(view).not.toHaveProperty('isSearching');
    expect(Math.max(...recordsVisited(requests))).toBe(2);
  });
});

describe.each<ViewRequest & { readonly view: 'job' | 'home' }>([
  { view: 'job', thing: mails, id: 'a' },
  { view: 'job', thing: mails, id: 'missing' },
  { view: 'home', search: 'a' },
  { view: 'home', search: 'missing' },
])('an open page: %j', (request) => {
  it('scans the records once, and then sends at most one request per refresh', async () => {
    await finish('a');
    await addRecords(600);
    const latest = open(request);
    await latest(60_000); // the writer counts its records until the queue is quiet
    const requests = await visitsDuring(fixture.world, () => latest(63_000));
    const own = requests.filter(({ visits }) => visits.some(({ from }) => from.includes('/recent/')));
    expect(own.length).toBeLessThanOrEqual(request.view === 'job' ? 70 : 35);
    expect(Math.max(...recordsVisited(own))).toBeLessThanOrEqual(1);
  });

  it('says that it is searching until a slow etcd has returned all records', async () => {
    await finish('a');
    await addRecords(2_000);
    await fixture.read({ view: 'home' });
    fixture.world.latency(fixture.viewer, { replyMs: 200 });
    const latest = open(request);
    const { isSearching } = await latest(1_000);
    expect(isSearching).toBe(true);
    expect(await latest(10_000)).not.toHaveProperty('isSearching');
  });
});
