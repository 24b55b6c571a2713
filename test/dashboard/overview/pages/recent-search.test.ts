import { expect, it } from 'vitest';
import type { QueueRequest } from '../../../../src/dashboard/overview/views.js';
import { fixtureForEach, mails, times } from '../fixture.js';

const fixture = fixtureForEach();
const request = { view: 'queue', thing: mails, state: 'all' } as const;
const find = (filter: Partial<QueueRequest>) => fixture.read({ ...request, ...filter });
const recording = () => fixture.api.queue('mails', { keepRecent: 1_000 });

async function complete(values: readonly unknown[]): Promise<void> {
  const queue = recording();
  await queue.enqueueAll(values.map((value, i) => ({ id: `job-${i}`, value })));
  await fixture.world.run(queue.work(() => {}, { untilEmpty: true, concurrency: 50 }));
}

it('finds one of 600 completed jobs, and shows a match beyond the listed part of its value', async () => {
  await complete(times(600, (i) => ({ note: i === 7 ? 'x'.repeat(5_000) : '', order: 900_000 + i })));
  const { jobs, search } = await find({ search: '900007' });
  expect(jobs.rows).toMatchObject([
    { id: 'job-7', state: 'completed', isRecordOnly: true, match: { field: 'value', text: '900007' } },
  ]);
  expect(search).toMatchObject({ searched: 0, searchedRecent: 600, found: 1, omitted: 0 });
});

it('pages from waiting jobs into recent jobs, or through recent jobs alone', async () => {
  await complete(times(30, () => 'ada'));
  await recording().enqueueAll(times(15, (i) => ({ id: `waiting-${i}`, value: 'ada' })));
  for (const [state, count] of [
    ['all', 45],
    ['recent', 30],
  ] as const) {
    let { jobs } = await find({ state, search: 'ada' });
    const ids = jobs.rows.map(({ id }) => id);
    while (jobs.next !== undefined) {
      ({ jobs } = await find({ state, search: 'ada', after: jobs.next }));
      ids.push(...jobs.rows.map(({ id }) => id));
    }
    expect([ids.length, new Set(ids).size]).toEqual([count, count]);
  }
  await expect(find({ state: 'recent' })).rejects.toThrow('requires search or type');
});

it('reports omitted values, and a match that was cleared after the search', async () => {
  await complete(['ada', 'ada'.repeat(20_000), ...times(300, () => 0)]);
  expect((await find({ search: 'ada' })).search).toMatchObject({ found: 1, omitted: 1 });
  await recording().enqueue(0);
  await fixture.world.run(recording().clearFinished());
  await fixture.world.advance(2_000);
  expect(await find({ search: 'ada' })).toMatchObject({ jobs: { rows: [] }, search: { found: 1 } });
  await fixture.world.advance(5_000);
  expect((await find({ search: 'ada' })).search).toMatchObject({ found: 0, searchedRecent: 0 });
});

it.each([0, 600])(
  'costs an open page little more with %i recent jobs than a search of one state',
  async (count) => {
    await complete(times(count, () => 0));
    await recording().enqueue(0);
    const requestsPerSecond = async (state: 'ready' | 'all'): Promise<number> => {
      const leaving = new AbortController();
      fixture.watch({ ...request, state, search: 'absent' }, leaving.signal);
      await fixture.world.advance(10_000);
      const before = fixture.world.calls(fixture.viewer).length;
      await fixture.world.advance(60_000);
      leaving.abort();
      return (fixture.world.calls(fixture.viewer).length - before) / 60;
    };
    const ready = await requestsPerSecond('ready');
    expect(await requestsPerSecond('all')).toBeLessThan(ready + 3);
  },
);

it('repeats a search only after a change, and reads large records again rarely', async () => {
  await complete(times(20, () => 'x'.repeat(30_000)));
  await fixture.world.advance(60_000); // the writer counts its records until the queue is quiet
  const { views } = fixture.watch({ ...request, search: 'absent' });
  const scans = () =>
    new Set(views.flatMap((view) => ('search' in view && view.search.finishedAt) || [])).size;
  await fixture.world.advance(40_000);
  expect(scans()).toBe(1);
  for (let second = 0; second < 25; second++) {
    await recording().enqueue('absent', { id: `late-${second % 2}`, replace: true });
    await fixture.world.advance(1_000);
  }
  expect(scans()).toBe(2);
  expect(views.at(-1)).toHaveProperty('jobs.rows.0.id', expect.stringContaining('late-'));
});
