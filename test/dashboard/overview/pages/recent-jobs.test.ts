import { expect, it } from 'vitest';
import { openOverview } from '../../../../src/dashboard/overview/open-overview.js';
import type { Delivery, Queue } from '../../../../src/index.js';
import { mentioning } from '../../../support/mentioning.js';
import { largestVisit, type VisitingRequest, visitsDuring } from '../../../support/visits.js';
import { fixtureForEach, mails, times } from '../fixture.js';

const fixture = fixtureForEach();
const all = { view: 'queue', thing: mails, recent: 'all' } as const;

function recording(keepRecent = 1_000): Queue {
  return fixture.api.queue('mails', { keepRecent });
}

async function finish(
  id: string,
  value: unknown,
  settle: (job: Delivery) => Promise<unknown>,
): Promise<void> {
  await recording().enqueue(value, { id });
  const job = await recording().receive();
  await fixture.world.advance(250);
  await settle(job);
}

async function complete(count: number, queue = recording()): Promise<void> {
  await queue.enqueueAll(times(count, (value) => ({ value })));
  for (let i = 0; i < count; i++) await (await queue.receive()).ack();
}

/** Returns the requests that visit records while the clock advances by 10 s. */
async function recordReads(): Promise<readonly VisitingRequest[]> {
  const start = 'conclave/queue/mails/recent/';
  const requests = await visitsDuring(fixture.world, () => fixture.world.advance(10_000));
  return requests.filter(({ visits }) =>
    visits.some(({ from, to = from }) => from.startsWith(start) || (from < start && to > start)),
  );
}

it('lists each finish, newest first, with whole values, because an id has only one page', async () => {
  await finish('a', { to: 'ann' }, (job) => job.fail('no such user'));
  await recording().deadLetters.drop('a');
  await finish('a', 'v'.repeat(3_000), (job) => job.ack('r'.repeat(3_000)));
  await finish('large', 'v'.repeat(40_000), (job) => job.ack('r'.repeat(40_000)));
  await recording().enqueue(null, { id: 'c' });
  await recording().cancel('c');

  const finishedAt = expect.stringMatching(/Z$/) as string;
  const ran = { attempts: 1, durationMs: 250, finishedAt };
  const whole = (letter: string): string => `"${letter.repeat(3_000)}"`;
  const dead = { ...ran, id: 'a', state: 'dead', value: '{"to":"ann"}', error: 'no such user' };
  expect((await fixture.read(all)).recent).toEqual({
    count: 4,
    rows: [
      { id: 'c', state: 'cancelled', value: 'null', attempts: 0, finishedAt },
      { ...ran, id: 'large', state: 'completed', value: '', isValueOmitted: true, isResultOmitted: true },
      { ...ran, id: 'a', state: 'completed', value: whole('v'), result: whole('r') },
      dead,
    ],
  });
  expect((await fixture.read({ ...all, recent: 'dead' })).recent).toEqual({ count: 1, rows: [dead] });
});

it('pages through the records', async () => {
  await complete(22);
  const first = (await fixture.read(all)).recent!;
  const second = (await fixture.read({ ...all, after: first.next! })).recent!;
  expect([...first.rows, ...second.rows].map(({ value }) => value)).toEqual(times(22, (i) => `${21 - i}`));
  expect([first.rows.length, second.count, second.next]).toEqual([20, 22, undefined]);
});

it('shows no records of a queue that is unknown, or in another namespace', async () => {
  await complete(1);
  const none = { rows: [], count: 0 };
  expect((await fixture.read({ ...all, thing: { ...mails, name: 'other' } })).recent).toEqual(none);
  await using restricted = openOverview(fixture.viewer, { namespaces: ['billing'] });
  expect(await fixture.world.run(restricted.read(all))).toHaveProperty('recent', none);
});

it('keeps the last page while etcd is unavailable, and does not report an unread page as empty', async () => {
  await complete(1);
  const { recent } = await fixture.read(all);
  fixture.world.partition(fixture.viewer);
  await fixture.world.advance(10_000);
  expect((await fixture.read(all)).recent).toEqual(recent);
  expect(await fixture.read({ ...all, recent: 'dead' })).not.toHaveProperty('recent');
});

it.each<[object, string]>([
  [{ recent: 'ready' }, 'recent'],
  [{ group: 'acme' }, 'group'],
  [{ search: 'ann' }, 'search'],
  [{ after: 'nonsense' }, 'after'],
])('rejects %j', async (fields, name) => {
  await complete(1);
  await expect(fixture.read({ ...all, ...fields })).rejects.toThrow(mentioning(name));
});

it('reads records only while they are viewed, and once for all viewers', async () => {
  await complete(100);
  fixture.watch({ view: 'queue', thing: mails, state: 'auto' });
  await fixture.world.advance(60_000);
  expect(await recordReads()).toEqual([]);

  const leaving = new AbortController();
  for (let i = 0; i < 3; i++) fixture.watch(all, leaving.signal);
  await fixture.world.advance(1_000);
  const reads = await recordReads();
  expect(reads).toHaveLength(20);
  expect(largestVisit(reads).keys).toBe(100);

  leaving.abort();
  expect(await recordReads()).toEqual([]);
});

it.each([50, 500])('visits only the retained records after %i jobs', async (count) => {
  await complete(count, recording(10));
  await fixture.world.advance(5_000);
  fixture.watch(all);
  await fixture.world.advance(1_000);
  const { total } = await recording(10).recent();
  expect(total).toBeLessThanOrEqual(20);
  expect(largestVisit(await recordReads()).keys).toBe(total);
});

it('does not visit the records of a queue whose jobs were all canceled before they were due', async () => {
  await recording().enqueue(null, { id: 'a', delayMs: 3_600_000 });
  await recording().cancel('a');
  await fixture.read({ view: 'home' });
  await fixture.world.advance(60_000);
  expect(await recordReads()).toEqual([]);
  expect((await fixture.read(all)).recent?.count).toBe(1);
});

it('does not count written or deleted records as jobs', async () => {
  await complete(1);
  fixture.watch({ view: 'home' });
  await fixture.world.advance(1_000);
  await complete(30);
  await recording().clearFinished();
  await fixture.world.advance(59_500);
  expect(await fixture.queues()).toMatchObject([{ perMinute: { enqueued: 30, ended: 30 } }]);
  expect(await fixture.problems()).toEqual([]);
});
