// Converts backlogs of two sizes, with the bound of the stall contract: in the larger queue, a write or one range of a
// read may visit twice as many keys, plus 100.
import { expect, it } from 'vitest';
import type { Queue } from '../../../../src/index.js';
import { areaOf, maxKeysAtHead, openWorld, queueName, sizes } from '../../../contract/backlogs.js';
import { isFullSize } from '../../../support/full-size.js';
import { largestVisit, visitsDuring } from '../../../support/visits.js';
import { expectConvertedKeys, expectDrains, expectSameJobs } from './expectations.js';
import { fillOldQueue, type OldBacklog, oldBacklogStates } from './old-backlogs.js';
import { keysOf } from './old-jobs.js';
import { checkOneHome } from './one-home.js';

const hour = 3_600_000;

interface Exemption {
  /** Matches `state, kind of ids, activity: area`. */
  readonly stalls: RegExp;
  /** The most keys that the reason explains, in a queue of this size. */
  readonly upTo?: (size: number) => number;
  readonly reason: string;
}

/** The last two are not in the stall contract, which drains no backlog and has at most 10,000 jobs. */
const exemptions: readonly Exemption[] = [
  { stalls: /: ready$/, upTo: () => maxKeysAtHead, reason: 'A lane is read in slices of its revisions.' },
  { stalls: /: group$/, reason: 'The jobs that wait for a slot are stored by the name of their group.' },
  { stalls: /: delayed$/, reason: 'Jobs that are due at about the same time fall into one slice.' },
  { stalls: /conversion: (floor|slot)$/, reason: 'Callers choose the names of groups.' },
  {
    stalls: /: (job|held)$/,
    upTo: (size) => size / 6,
    reason: 'Generated ids have a fixed number of slices.',
  },
  { stalls: /^returned, .*: job$/, upTo: (size) => size / 3, reason: 'As many bodies again are deleted.' },
  { stalls: /^held, named ids, .*: (job|held)$/, reason: 'Ids that callers choose fall into one slice.' },
  { stalls: /^held, .*first worker: held$/, reason: 'Maintenance reads all held records.' },
  { stalls: /first worker: live$/, reason: 'The first read of a mirror has no floor to start from.' },
  { stalls: /drain: write$/, upTo: () => 1_500, reason: 'One transaction releases up to 500 held jobs.' },
  {
    stalls: /first worker: ready$/,
    upTo: () => 256 * 20,
    reason: 'A window visits the lists whose revisions share their first digits.',
  },
];

async function pages(queue: Queue, state: 'ready' | 'grouped' | 'delayed' | 'held'): Promise<void> {
  const { next } = await queue.jobs({ state });
  if (next) await queue.jobs({ state, after: next });
}

/**
 * Converts a backlog, and asserts that it is whole and in order.
 *
 * @returns the most keys that one write, or one range of a read, has visited, by `activity: area`
 */
async function convert(backlog: OldBacklog): Promise<ReadonlyMap<string, number>> {
  await using world = await openWorld();
  fillOldQueue(world, queueName, backlog);
  const before = keysOf(world, queueName);
  await using _ = checkOneHome(world);
  let client = await world.client();
  let queue = client.queue(queueName);
  const stalls = new Map<string, number>();
  const run = <T>(work: Promise<T>): Promise<T> => world.run(work, { limitMs: hour });
  const measure = async (activity: string, work: () => Promise<unknown>): Promise<void> => {
    const note = (area: string, keys: number): unknown =>
      stalls.set(`${activity}: ${area}`, Math.max(stalls.get(`${activity}: ${area}`) ?? 0, keys));
    const requests = await visitsDuring(world, () => run(work()));
    const own = new Set<unknown>(world.calls(client).map(({ request }) => request));
    for (const { isWrite, keys, visits } of requests.filter(({ request }) => own.has(request)))
      if (isWrite) note('write', keys);
      else if (activity !== 'drain') for (const visit of visits) note(areaOf(visit), visit.keys);
  };

  await measure('conversion', () => queue.limits());
  // 40 jobs need a read of their bodies and a transaction. Each slice that has keys needs a read too.
  expect(world.calls(client).length).toBeLessThan(100 + backlog.size / 12);
  expectConvertedKeys(world, queueName, before);
  await measure('inspect', () => queue.inspect());
  for (const state of ['ready', 'grouped', 'delayed', 'held'] as const)
    await measure('jobs', () => pages(queue, state));
  await run(expectSameJobs(queue, queueName, before));
  const receiving = (): Promise<unknown> => queue.receive({ timeoutMs: 1_000 }).then((job) => job.release());
  await measure('first worker', () => Promise.allSettled([receiving()]));
  await run(client.close());
  if (backlog.state === 'delayed') await world.advance(hour); // is faster than a worker that waits for each job
  client = await world.client();
  queue = client.queue(queueName);
  await measure('drain', () => expectDrains(world, queue, { name: queueName, before, concurrency: 50 }));
  return stalls;
}

async function expectWithinContract(backlog: OldBacklog, smallSize: number): Promise<void> {
  const small = await convert({ ...backlog, size: smallSize });
  const large = await convert(backlog);
  const violations = [...large].flatMap(([stall, keys]) => {
    const title = `${backlog.state}, ${backlog.ids} ids, ${stall}`;
    const isExempt = exemptions.some(
      ({ stalls, upTo }) => stalls.test(title) && keys <= (upTo?.(backlog.size) ?? Infinity),
    );
    const before = small.get(stall) ?? 0;
    return keys <= 2 * before + 100 || isExempt ? [] : [`${stall}: ${before} keys, and then ${keys}`];
  });
  expect(violations).toEqual([]);
}

const cases = oldBacklogStates.flatMap((state) =>
  (state === 'ready' || state === 'held' ? (['generated', 'named'] as const) : (['generated'] as const)).map(
    (ids) => ({ state, ids }),
  ),
);

it('a backlog of several pages converts whole and in order', async () => {
  const stalls = await convert({ state: 'mixed', ids: 'generated', size: 1_000 });
  expect(stalls.get('conversion: write')).toBeLessThan(300);
});

if (isFullSize)
  it.each(cases)('a backlog converts within the stall contract: $state, with $ids ids', (backlog) =>
    expectWithinContract({ ...backlog, size: sizes[1] }, sizes[0]),
  );

if (isFullSize)
  it(
    '100,000 jobs convert whole, in order, and within the stall contract',
    () => expectWithinContract({ state: 'mixed', ids: 'generated', size: 100_000 }, sizes[1]),
    600_000,
  );

if (isFullSize)
  it('a lane of 100,000 jobs is read in short slices', async () => {
    await using world = await openWorld();
    fillOldQueue(world, queueName, { state: 'returned', ids: 'generated', size: 100_000 });
    const queue = (await world.client()).queue(queueName);
    const requests = await visitsDuring(world, () => world.run(queue.limits()));
    expect(largestVisit(requests).keys).toBeLessThanOrEqual(maxKeysAtHead);
    expect(await queue.inspect()).toMatchObject({ ready: 100_000 });
  });
