import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { type FoundJob, JobSearch, type JobSearchOptions } from '../../../src/queue/read/job-search.js';
import type { GetResult } from '../../../src/store/model/results.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';

const layout = new QueueLayout('conclave', 'q');
const { signal } = new AbortController();
let world: World;
let reader: Conclave;
let queue: Queue;

beforeEach(async () => {
  world = await World.open({ trace: false, members: 1 });
  reader = await world.client();
  queue = (await world.client()).queue('q');
});
afterEach(() => world[Symbol.asyncDispose]());

function searchFor(options: Partial<JobSearchOptions>): JobSearch {
  return new JobSearch(
    reader.store,
    { namespace: 'conclave', name: layout.name },
    {
      states: ['waiting', 'running', 'dead'],
      limit: 100,
      ...options,
    },
  );
}

async function matchesOf(search: JobSearch): Promise<string[]> {
  const found: string[] = [];
  while (!search.isDone)
    for (const { id, state } of (await world.run(search.nextPage(signal))).values())
      found.push(`${id} ${state}`);
  return found;
}

async function fill(length: number, value: unknown = 'x', name = 'job'): Promise<void> {
  await queue.enqueueAll(Array.from({ length }, (_, i) => ({ id: `${name}-${i}`, value })));
}

it.each([
  ['MÜLLER', 'Müller'],
  ['Müller', 'Mu\u0308ller'],
  ['strasse', 'Straße'],
  ['ΟΔΟΣ', 'οδοστρωτήρας'],
  ['東京 🎉', 'in 東京 🎉'],
  ['say "hi"', 'they say "hi"'],
  ['C:\\new\\a', 'C:\\new\\a.txt'],
  ['/a/b?c=1&d', 'https://example.org/a/b?c=1&d'],
  ['a\nb', 'a\nb'],
  ['.*', 'a.*'],
  ['"to":"ann"', 'ann'],
  ['"to": "ann", "n": 1', 'ann'],
  ['"a":"b"', '{"a":"b"}'],
  ['4711', [4711]],
  ['to": "ann', 'ann'],
  ['"to": [1, 2]', [1, 2]],
  ['{\n  "name": "Doe, Ann"\n}', { name: 'Doe, Ann' }],
])('finds %j in %j', async (search, to) => {
  await queue.enqueue({ to, n: 1 }, { id: 'a' });
  await queue.enqueue({ to: 'other', n: 1 });
  expect(await matchesOf(searchFor({ search }))).toEqual(['a ready']);
});

it.each(['a b', '"to": "a b"'])('does not ignore the space in the string of %j', async (search) => {
  await queue.enqueue({ to: 'ab' });
  expect(await matchesOf(searchFor({ search }))).toEqual([]);
});

it.each(['ệ', '각', '\u{1109a}', '\u{16d6a}'])('composes %s at every position', async (search) => {
  const values = Array.from({ length: 100 }, (_, i) => 'x'.repeat(i) + search.normalize('NFD'));
  await queue.enqueueAll(values.map((value) => ({ value })));
  expect(await matchesOf(searchFor({ search }))).toHaveLength(100);
});

// The quadratic work is native and cannot be counted, but it would make the two spellings match.
it.each(['\u0301\u0316', '\u{16d67}'])('does not normalize a long run of %j as a whole', async (marks) => {
  const raw = `"${marks.repeat(2_000)}"`;
  const spellings = Object.entries({ raw, normalized: raw.normalize() });
  for (const [id, json] of spellings) await queue.enqueue(JSON.parse(json), { id });
  for (const [id, search] of spellings)
    expect(await matchesOf(searchFor({ search }))).toEqual([`${id} ready`]);
});

it('finds a long run of marks that was copied from a value', async () => {
  const search = '\u0301\u0316'.repeat(2_000);
  await queue.enqueue({ search }, { id: 'a' });
  expect(await matchesOf(searchFor({ search }))).toEqual(['a ready']);
});

it('matches the exact type, and none of the settings that are stored beside the value', async () => {
  const values = [
    { type: 'mail' },
    { type: 'mails' },
    { type: ['mail'] },
    { a: { type: 'mail' } },
    'mail',
    null,
  ];
  await queue.enqueueAll(values.map((value, i) => ({ value, id: `job-${i}` })));
  expect(await matchesOf(searchFor({ type: 'mail' }))).toEqual(['job-0 ready']);
  expect(await matchesOf(searchFor({ type: 'mail', search: 'mails' }))).toEqual([]);
  expect(await matchesOf(searchFor({ search: 'backoff' }))).toEqual([]);
});

it('searches groups, flows, pending next runs and dead letters, and continues at any cursor', async () => {
  await queue.enqueue('x', { id: 'a', group: 'g' });
  await (await world.run(queue.receive())).fail('no');
  await queue.enqueue('x', { id: 'b' });
  const running = await world.run(queue.receive());
  await queue.enqueue('x new', { id: 'b', replace: true });
  await queue.enqueueAll(['c', 'd'].map((id) => ({ id, value: 'x', group: 'g' })));
  await queue.enqueueFlow([
    { id: 'e', value: 'x', delayMs: 60_000 },
    { id: 'f', value: 'x', after: ['e'] },
  ]);

  const first = byFormat('c ready', 'c grouped');
  let search: JobSearch | undefined;
  for (const match of [first, 'd grouped', 'e delayed', 'b held', 'f held', 'b running', 'a dead']) {
    search = searchFor({ search: 'x', limit: 1, after: search?.cursor });
    expect(await matchesOf(search)).toEqual([match]);
    expect(search).toMatchObject({ searched: 1, isAtEnd: match === 'a dead' });
  }
  expect(await matchesOf(searchFor({ search: 'new' }))).toEqual(['b held']);
  search = searchFor({ search: 'x', group: 'g' });
  expect(await matchesOf(search)).toEqual([first, 'd grouped', 'a dead']);
  expect(search.searched).toBe(3);
  await running.ack();
});

it('finds each unfinished job of one group once, including a retry that blocks it', async () => {
  const ordered = reader.queue('q', { strictGroupOrder: true });
  for (const group of ['g', 'h']) {
    await queue.enqueue('x', { id: `${group}1`, group });
    await world.run((await world.run(ordered.receive())).retry({ delayMs: 60_000 }));
    await queue.enqueueFlow([
      { id: `${group}2`, value: 'x', group },
      { id: `${group}3`, value: 'x', group, delayMs: 90_000 },
      { id: `${group}4`, value: 'x', group, after: [`${group}3`] },
    ]);
  }

  const search = searchFor({ search: 'x', group: 'g' });

  expect((await matchesOf(search)).toSorted()).toEqual(['g1 delayed', 'g2 grouped', 'g3 delayed', 'g4 held']);
  expect(search.searched).toBe(4);
});

it('counts a job of a newer version, and continues', async () => {
  await fill(2);
  await world.store.put(layout.job('job-0'), '{"v":2,"value":"x"}');
  const search = searchFor({ search: 'x' });
  expect(await matchesOf(search)).toEqual(['job-1 ready']);
  expect(search).toMatchObject({ searched: 2, undecided: 1 });
});

it('skips no job after an interruption or a compaction', async () => {
  await fill(30);
  const search = searchFor({ search: 'x' });
  const controller = new AbortController();
  const page = search.nextPage(controller.signal);
  controller.abort(new Error('interrupted'));
  await expect(page).rejects.toThrow('interrupted');
  await world.settle();
  const txn = reader.store.txn.bind(reader.store);
  let hasCompacted = false;
  vi.spyOn(reader.store, 'txn').mockImplementation(async (...args) => {
    const result = await txn(...args);
    if (hasCompacted) return result;
    hasCompacted = true;
    await queue.cancel((await queue.enqueue(0)).id);
    world.compact();
    return result;
  });
  expect(await matchesOf(search)).toHaveLength(30);
});

async function jobsOf(search: JobSearch): Promise<FoundJob[]> {
  const found: FoundJob[] = [];
  while (!search.isDone) found.push(...(await world.run(search.nextPage(signal))).values());
  return found;
}

it('matches the id, and the message, code and causes of every failed attempt, but not a stack', async () => {
  await queue.enqueue('x', { id: 'order/Äb', backoff: { minMs: 0 } });
  const cause = new Error('socket closed');
  const error = Object.assign(new Error('responded 503', { cause }), { code: 'E_UPSTREAM' });
  await (await world.run(queue.receive())).retry({ error });
  await (await world.run(queue.receive())).fail(new Error('gave up'));
  const matchOf = async (search: string) => (await jobsOf(searchFor({ search })))[0]?.match;

  expect(await matchOf('R/ä')).toEqual({ field: 'id', before: 'orde', text: 'r/Ä', after: 'b' });
  expect(await matchOf('503')).toEqual({
    field: 'error',
    before: 'Error: responded ',
    text: '503',
    after: '',
  });
  for (const text of ['gave up', 'socket', 'E_UPSTREAM'])
    expect(await matchOf(text)).toMatchObject({ field: 'error', text });
  expect(await matchOf('job-search.test')).toBeUndefined();
});

describe('recent jobs', () => {
  const recent = ['completed', 'cancelled', 'dead'] as const;

  beforeEach(async () => {
    queue = (await world.client()).queue('q', { keepRecent: 1_000, keepMs: 0 });
  });

  async function complete(result?: unknown): Promise<void> {
    await world.run(queue.work(() => result, { untilEmpty: true, concurrency: 50 }));
  }

  it('are searched last, newest first, and from any cursor', async () => {
    await queue.enqueue('x', { id: 'completed', group: 'g' });
    await complete();
    for (const id of ['retried', 'dead']) {
      await queue.enqueue('x', { id });
      await (await world.run(queue.receive())).fail('no');
    }
    await queue.enqueue('x', { id: 'cancelled' });
    await queue.cancel('cancelled');
    await queue.deadLetters.retry('retried');

    // The dead letter is not listed a second time as a record.
    const all = ['retried ready', 'dead dead', 'cancelled cancelled', 'retried dead', 'completed completed'];
    expect(await matchesOf(searchFor({ search: 'x', recent }))).toEqual(all);
    let search: JobSearch | undefined;
    for (const match of all) {
      search = searchFor({ search: 'x', recent, limit: 1, after: search?.cursor });
      expect(await matchesOf(search)).toEqual([match]);
    }
    expect(search?.isAtEnd).toBe(true);
    const onlyRecords = searchFor({ search: 'x', states: [], recent: ['dead'] });
    expect(await matchesOf(onlyRecords)).toEqual(['dead dead', 'retried dead']);
    search = searchFor({ search: 'x', recent, group: 'g' });
    expect(await matchesOf(search)).toEqual(['completed completed']);
    expect(search).toMatchObject({ searched: 0, searchedRecent: 1 });
    await expect(matchesOf(searchFor({ search: 'x', after: search.cursor }))).rejects.toThrow(RangeError);
  });

  it('are all searched, even if every fifth request is interrupted', async () => {
    await queue.enqueueAll(Array.from({ length: 600 }, (_, i) => ({ value: { order: `n${i}.` } })));
    await complete();
    const search = searchFor({ search: 'n0.', states: [], recent });
    const found: FoundJob[] = [];
    let stop = new AbortController();
    let requests = 0;
    const txn = reader.store.txn.bind(reader.store);
    vi.spyOn(reader.store, 'txn').mockImplementation((...args) => {
      if (++requests % 5 === 0) stop.abort();
      return txn(...args);
    });
    while (!search.isDone) {
      stop = new AbortController();
      const page = await world.run(search.nextPage(stop.signal)).catch(() => undefined);
      found.push(...(page?.values() ?? []));
    }
    expect(found).toMatchObject([{ isRecent: true, value: { order: 'n0.' }, match: { field: 'value' } }]);
    expect(search).toMatchObject({ searchedRecent: 600, omitted: 0, undecided: 0, isAtEnd: true });
  });

  it('match by their result, and count as omitted if the record lacks a part that may match', async () => {
    const large = { type: 'mail', text: 'x'.repeat(40_000) };
    await queue.enqueue(large, { id: 'value' });
    await complete({ invoice: 4711 });
    await queue.enqueue(1, { id: 'result' });
    await complete(large);
    await queue.enqueue(large, { id: 'letter' });
    await (await world.run(queue.receive())).fail('no');

    const byResult = searchFor({ search: '4711', recent });
    expect(await jobsOf(byResult)).toMatchObject([{ id: 'value', match: { field: 'result' } }]);
    expect(byResult.omitted).toBe(1);
    const absent = searchFor({ search: 'absent', recent });
    expect([await matchesOf(absent), absent.omitted]).toEqual([[], 2]);
    const byType = searchFor({ type: 'mail', recent });
    expect([await matchesOf(byType), byType.omitted]).toEqual([['letter dead'], 1]);
  });

  it('are skipped if they are cleared during the search, and counted if they are unreadable', async () => {
    await fill(20);
    await complete();
    const search = searchFor({ search: 'x', states: [], recent });
    await world.run(search.nextPage(signal));
    await world.run(queue.clearFinished());
    expect([await matchesOf(search), search.searchedRecent, search.undecided]).toEqual([[], 4, 0]);
    await world.store.put(`${layout.recentOf('dead')}0-0/newer`, '{"v":2,"value":"x"}');
    const again = searchFor({ search: 'x', recent });
    expect([await matchesOf(again), again.undecided]).toEqual([[], 1]);
  });
});

describe('the cost', () => {
  /** Returns the megabytes of values that each page of a search reads. */
  async function pageSizes(): Promise<number[]> {
    const txn = vi.spyOn(reader.store, 'txn');
    const sizes: number[] = [];
    for (const search = searchFor({ search: 'absent' }); !search.isDone; txn.mockClear()) {
      await world.run(search.nextPage(signal));
      const kvs = txn.mock.settledResults
        .flatMap(({ value }) => (value as { responses: GetResult[] }).responses)
        .flatMap((response) => response.kvs);
      sizes.push(kvs.reduce((sum, { value }) => sum + value.length, 0) / 1e6);
    }
    return sizes;
  }

  it('is fewer than seven requests per 100 jobs', async () => {
    await fill(4_000);
    const [get, txn] = [vi.spyOn(reader.store, 'get'), vi.spyOn(reader.store, 'txn')];
    const search = searchFor({ search: 'absent', states: ['ready'] });
    await matchesOf(search);
    expect(search.searched).toBe(4_000);
    expect(get.mock.calls.length + txn.mock.calls.length).toBeLessThan(7 * 40);
  });

  it('is about 1 MB per page of large values', async () => {
    await fill(40, 'x'.repeat(200_000));
    expect(Math.max(...(await pageSizes()))).toBeLessThan(1.2);
  });

  it('is one page of at most 25 values if large values follow small ones', async () => {
    await fill(84);
    await fill(80, 'x'.repeat(100_000), 'large');
    expect((await pageSizes()).filter((size) => size > 1.2)).toEqual([expect.closeTo(2.5, 1)]);
  });

  it('leaves etcd idle for half of the time', async () => {
    await fill(200);
    const txn = reader.store.txn.bind(reader.store);
    const slow = vi.spyOn(reader.store, 'txn').mockImplementation(async (...args) => {
      await world.sleep(reader, 10);
      return txn(...args);
    });
    const startedAt = world.now();
    await matchesOf(searchFor({ search: 'absent' }));
    expect(world.now() - startedAt).toBeGreaterThanOrEqual(2 * 10 * slow.mock.calls.length);
  });
});
