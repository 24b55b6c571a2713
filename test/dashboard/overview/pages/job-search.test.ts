import { describe, expect, it } from 'vitest';
import { openOverview } from '../../../../src/dashboard/overview/open-overview.js';
import type { QueueRequest } from '../../../../src/dashboard/overview/views.js';
import { prefix, toText } from '../../../../src/index.js';
import { listKeysOf } from '../../../../src/queue/lists/keys.js';
import { formatReads } from '../../../../src/queue/lists/stored-format.js';
import { snapshotReads } from '../../../../src/queue/lists/read/snapshot.js';
import { QueueLayout } from '../../../../src/queue/model/keys.js';
import { toRange } from '../../../../src/store/model/operations.js';
import { fixtureForEach, mails, times } from '../fixture.js';

const fixture = fixtureForEach();
const request = { view: 'queue', thing: mails } as const;

async function find(filter: Partial<QueueRequest>) {
  const { jobs, search } = await fixture.read({ ...request, ...filter });
  return { ids: jobs.rows.map(({ id }) => id), next: jobs.next, ...search };
}

it.each([10, 90_000])('pages through the matches among values of %i characters', async (length) => {
  const text = 'x'.repeat(length);
  await fixture.api
    .queue('mails')
    .enqueueAll(times(50, (i) => ({ id: `${i}`, value: { type: `t${i % 2}`, text } })));
  let page = await find({ type: 't0' });
  const { ids } = page;
  while (page.next !== undefined) ids.push(...(page = await find({ type: 't0', after: page.next })).ids);
  expect(ids).toEqual(times(25, (i) => `${2 * i}`));
});

it('pages through all states, and searches only ready jobs for a request without a state', async () => {
  const queue = fixture.api.queue('mails');
  await queue.enqueue('ada', { id: 'dead', group: 'g' });
  await (await fixture.world.run(queue.receive())).fail('no');
  await queue.enqueueAll(['running', 'grouped'].map((id) => ({ id, value: 'ada', group: 'g' })));
  const running = await fixture.world.run(queue.receive());
  await queue.enqueueAll(times(19, (i) => ({ id: `${i}`, value: 'ada' })));
  await queue.enqueueFlow([
    { id: 'delayed', value: 'ada', delayMs: 3_600_000 },
    { id: 'held', value: 'ada', after: ['delayed'] },
  ]);
  const all = { ...request, state: 'all', search: 'ada' } as const;
  const ready = times(19, (i) => `${i}`);

  const { ids, next = '' } = await find(all);
  expect(ids).toEqual([...ready, 'grouped']);
  expect((await find({ ...all, after: next })).ids).toEqual(['delayed', 'held', 'running', 'dead']);
  expect((await fixture.read(all)).jobs.count).toBe(24);
  expect((await fixture.read({ ...all, group: 'g' })).jobs).toMatchObject({
    count: 3,
    rows: [{ id: 'grouped' }, { id: 'running' }, { id: 'dead' }],
  });
  expect((await find({ search: 'ada' })).ids).toEqual(ready);
  await running.ack();
});

it('finds a job that arrives later', async () => {
  await fixture.enqueue('mails', 1);
  expect(await find({ search: 'ada' })).toMatchObject({ ids: [], searched: 1 });
  await fixture.api.queue('mails').enqueue('ada', { id: 'a' });
  await fixture.world.advance(2_000);
  expect(await find({ search: 'ada' })).toMatchObject({ ids: ['a'], searched: 2 });
});

it('finds dead letters, and delayed jobs whose record lacks their group', async () => {
  const queue = fixture.api.queue('mails');
  const value = { type: 'welcome', to: 'ada' };
  await queue.enqueue(value, { id: 'dead', group: 'g' });
  await (await fixture.world.run(queue.receive())).fail('no');
  await queue.enqueue(value, { id: 'delayed', group: 'g', delayMs: 3_600_000 });
  const { store } = fixture.world;
  // Only format 1 has such records.
  for (const { key } of (await store.get(prefix('conclave/queue/mails/delayed/'))).kvs)
    await store.put(key, JSON.stringify({ v: 1, failures: 0, crashes: 0 }));
  for (const state of ['dead', 'delayed'] as const)
    expect((await find({ state, type: 'welcome', search: 'ada', group: 'g' })).ids).toEqual([state]);
});

it.each([
  { type: 1 },
  { search: [] },
  { isStopped: 'yes' },
  { state: 'all' },
  { state: 'completed', search: 'a' },
])('rejects %j before any I/O', async (filter) => {
  const calls = fixture.world.calls(fixture.viewer).length;
  await expect(find(filter as never)).rejects.toThrow(Object.keys(filter)[0]);
  expect(fixture.world.calls(fixture.viewer)).toHaveLength(calls);
});

describe('a search reveals nothing about', () => {
  it('the part of a value that no page shows', async () => {
    await fixture.api.queue('mails').enqueue(`${'x'.repeat(99_994)}shownhidden`, { id: 'a' });
    await fixture.putKeys(['conclave/queue/mails/dead/a2'], `${'x'.repeat(1_994)}shownhidden`);
    expect((await fixture.read({ view: 'job', thing: mails, id: 'a' })).job?.value).toMatch(/shown…$/);
    for (const state of ['ready', 'dead'] as const) {
      expect((await find({ state, search: 'shown' })).ids).toHaveLength(1);
      for (const search of ['shownh', 'wrong'])
        expect(await find({ state, search })).toMatchObject({ ids: [], searched: 1, undecided: 1 });
    }
  });

  it('a namespace that is not shown, even with a cursor into it', async () => {
    await fixture.enqueue('mails', 1);
    const hidden = (await fixture.world.client({ namespace: 'billing' })).queue('mails');
    await hidden.enqueueAll(times(2, () => ({ value: 'secret' })));
    fixture.overview = openOverview(fixture.viewer, { namespaces: ['conclave'] });
    for (const name of ['mails', 'absent'])
      expect(await find({ thing: { ...mails, namespace: 'billing', name }, search: 'secret' })).toEqual({
        ids: [],
      });
    const { next: after = '' } = await hidden.jobs({ limit: 1 });
    await expect(find({ search: 'secret', after })).rejects.toThrow(RangeError);
  });
});

describe('a long search', () => {
  const listingsPerSearch = 9;

  /** Makes each page take about a second, and counts the pages, each of which starts by reading the floors or the runs. */
  async function slowQueue(): Promise<{ started: number; mostInFlight: number }> {
    await fixture.enqueue('mails', 600);
    const { world, viewer } = fixture;
    const [get, txn] = [viewer.store.get.bind(viewer.store), viewer.store.txn.bind(viewer.store)];
    const listings = { started: 0, mostInFlight: 0 };
    let inFlight = 0;
    const startListing = async (): Promise<void> => {
      listings.started++;
      listings.mostInFlight = Math.max(listings.mostInFlight, ++inFlight);
      await world.sleep(viewer, 450); // the search then rests for as long
      inFlight--;
    };
    viewer.store.get = async (range, options) => {
      if (toText(toRange(range).key).endsWith('/mails/floor/ready/')) await startListing();
      return get(range, options);
    };
    viewer.store.txn = async (parts, options) => {
      const reads = parts.then ?? [];
      const layout = new QueueLayout('conclave', 'mails');
      const [first, ...rest] = reads.slice(formatReads(layout).length);
      // A page of matches reads their lists in the same request.
      const isAlone = rest.length + 1 === snapshotReads(listKeysOf(layout)).length;
      if (isAlone && first?.kind === 'get' && toText(first.range.key).endsWith('/assigned/'))
        await startListing();
      return txn(parts, options);
    };
    return listings;
  }

  it('stops with its last viewer, keeps its matches current, and continues where it stopped', async () => {
    const listings = await slowQueue();
    const queue = fixture.api.queue('mails');
    for (const id of ['0', '1', '2', '599']) await queue.change(id, { value: 'ada' });
    const leaving = new AbortController();
    fixture.watch({ ...request, search: 'ada' }, leaving.signal);
    await fixture.world.advance(3_000);
    leaving.abort();
    const { started } = listings;
    await queue.cancel('0');
    await queue.change('1', { value: 'bob' });
    await fixture.world.advance(30_000);
    const stopped = await find({ search: 'ada', isStopped: true });
    expect([stopped.ids, stopped.finishedAt, listings.started]).toEqual([['2'], undefined, started]);

    fixture.watch({ ...request, search: 'ada' });
    await fixture.world.advance(60_000);
    expect(await find({ search: 'ada' })).toMatchObject({ ids: ['2', '599'], searched: 600 });
    expect(listings.started).toBe(listingsPerSearch);
  });

  it.each([3_000, 30_000])('starts over long after a viewer watched it for %i ms', async (ms) => {
    await slowQueue();
    fixture.watch({ view: 'queues' }); // keeps the caches alive
    const leaving = new AbortController();
    fixture.watch({ ...request, search: 'ada' }, leaving.signal);
    await fixture.world.advance(ms);
    leaving.abort();
    await fixture.api.queue('mails').change('0', { value: 'ada' });
    await fixture.world.advance(310_000);
    expect(await find({ search: 'ada' })).toMatchObject({ ids: ['0'], searched: 4 });
  });

  it('is shared by its viewers, and takes turns with other searches', async () => {
    const listings = await slowQueue();
    for (const search of ['a', 'b', 'c'])
      for (const history of [true, false]) fixture.watch({ ...request, search, history });
    await fixture.world.advance(60_000);
    expect(listings).toMatchObject({ started: 3 * listingsPerSearch, mostInFlight: 1 });
  });
});
