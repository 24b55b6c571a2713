import { expect, it } from 'vitest';
import type { Page, QueueRequest } from '../../../../src/dashboard/overview/views.js';
import { fixtureForEach, hang, mails, times } from '../fixture.js';

const fixture = fixtureForEach();

async function pageOf(request: Partial<QueueRequest>): Promise<Page<unknown>> {
  const { recent, jobs } = await fixture.read({ view: 'queue', thing: mails, ...request });
  return recent ?? jobs;
}

async function offsetsOf(request: Partial<QueueRequest>): Promise<readonly (number | undefined)[]> {
  const second = await pageOf({ ...request, after: (await pageOf(request)).next! });
  return [second.offset, (await pageOf({ ...request, after: second.next! })).offset];
}

const work = (handler: Parameters<typeof fixture.work>[1]) =>
  fixture.work(fixture.worker.queue('mails', { keepRecent: 100, keepMs: 60_000 }), handler, {
    concurrency: 45,
  });
const fail = () => Promise.reject(new Error('mailbox is full'));

it.each<[Partial<QueueRequest>, Parameters<typeof fixture.enqueue>[2], Parameters<typeof work>[0]?]>([
  [{ state: 'ready' }, {}],
  [{ state: 'delayed' }, { delayMs: 60_000 }],
  [{ state: 'running' }, {}, hang],
  [{ state: 'dead' }, { attempts: 1 }, fail],
  [{ state: 'dead', order: 'newest' }, { attempts: 1 }, fail],
  [{ state: 'completed' }, {}, () => 'sent'],
  [{ recent: 'all' }, {}, () => 'sent'],
  [{ state: 'grouped', group: 'eu' }, { group: 'eu' }],
])('counts the rows before each page of %j', async (request, options, handler) => {
  await fixture.enqueue('mails', 45, options);
  if (handler) await work(handler);
  await fixture.world.advance(1_000);
  expect(await offsetsOf(request)).toEqual([20, 40]);
});

it('follows the jobs that leave or enter before a page, across priorities', async () => {
  const queue = fixture.api.queue('mails');
  await fixture.enqueue('mails', 45);
  const after = (await pageOf({ state: 'ready' })).next!;
  for (const id of ['0', '1', '2']) await queue.cancel(id);
  await queue.enqueue(0, { priority: 5 });
  await fixture.world.advance(2_000);
  expect(await pageOf({ state: 'ready', after })).toMatchObject({ offset: 18, count: 43 });
});

it('has no offset for a list that etcd cannot count', async () => {
  await fixture.enqueue('mails', 45, { group: 'eu', delayMs: 60_000 });
  expect(await offsetsOf({ state: 'delayed', group: 'eu' })).toEqual([undefined, undefined]);
});

it('counts the rows before a page of resources', async () => {
  await Promise.all(times(101, (i) => fixture.api.mutex(`m${i}`).acquire()));
  const after = (await fixture.read({ view: 'locks' })).page.next!;
  expect((await fixture.read({ view: 'locks', after })).page).toMatchObject({ offset: 100, count: 101 });
});
