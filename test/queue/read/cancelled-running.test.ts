import { expect, it } from 'vitest';
import type { JobInfo, Queue, RunningJob } from '../../../src/index.js';
import { JobSearch } from '../../../src/queue/read/job-search.js';
import { World } from '../../../src/testing/index.js';
import { visitsDuring } from '../../support/visits.js';
import { byFormat } from '../../support/queue-format.js';

/** The ids fall into different slices, and one of them is encoded in its keys. */
const ids = ['0/first', 'kept', 'last'];

/** Returns the `isCancelled` of each job, or 'absent', as every read of running jobs reports it. */
async function flagsOf(world: World, queue: Queue): Promise<unknown[][]> {
  const { signal } = new AbortController();
  const stateEvent = async (id: string): Promise<unknown> => {
    for await (const event of queue.events({ id })) if (event.kind === 'state') return event.job;
    return undefined;
  };
  const search = new JobSearch(
    world.store,
    { namespace: 'conclave', name: 'q' },
    {
      states: ['running'],
      limit: 9,
    },
  );
  const lists = [
    await Promise.all(ids.map((id) => queue.get(id))),
    await Promise.all(ids.map(stateEvent)),
    (await queue.jobs({ state: 'running' })).jobs,
    (await queue.jobs({ state: 'running', group: 'g' })).jobs,
    [...(await world.run(search.nextPage(signal))).values()],
  ] as JobInfo[][];
  const views: (readonly RunningJob[])[] = [
    ...lists.map((jobs) => jobs.map(({ running }) => running!)),
    (await queue.inspect()).running,
    (await queue.inspect({ group: 'g' })).running,
  ];
  return views.map((jobs) => jobs.map((job) => ('isCancelled' in job ? job.isCancelled : 'absent')));
}

it('every read flags the running jobs that were canceled, including orphans', async () => {
  await using world = await World.open();
  const worker = await world.client();
  const queue = worker.queue('q', { groupConcurrency: 3 });
  await queue.enqueueAll(ids.map((id) => ({ id, value: 1, group: 'g' })));
  for (const _ of ids) await world.run(queue.receive());
  const admin = (await world.client()).queue('q');
  expect(await flagsOf(world, admin)).toEqual(Array(7).fill(['absent', 'absent', 'absent']));

  await admin.cancel('0/first');
  await admin.cancel('last');
  expect(await flagsOf(world, admin)).toEqual(Array(7).fill([true, 'absent', true]));

  world.partition(worker);
  await world.advance(30_000);
  expect((await admin.inspect()).running.map(({ isOrphan }) => isOrphan)).toEqual([true, true, true]);
  expect(await flagsOf(world, admin)).toEqual(Array(7).fill([true, 'absent', true]));
  world.heal(worker);
  world.allowKeys('conclave/queue/q/active/'); // no process runs maintenance
});

it.each([128, 32])('a full page flags its jobs with a limit of %i operations', async (maxTxnOps) => {
  await using world = await World.open({ trace: false });
  world.engine.maxTxnOps = maxTxnOps;
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(Array.from({ length: 100 }, (_, value) => ({ value })));
  for (let i = 0; i < 100; i++) await queue.cancel((await world.run(queue.receive())).id);
  const admin = await world.client();

  const { jobs } = await admin.queue('q').jobs({ state: 'running', limit: 100 });

  expect(jobs.map(({ running }) => running?.isCancelled)).toEqual(Array(100).fill(true));
  // The floors, three reads for the keys of the jobs and their claims, and four for the values.
  // Format 2 reads the runs instead of the floors and the keys.
  if (maxTxnOps === 128) expect(world.calls(admin)).toHaveLength(byFormat(8, 5));
});

it('inspect reads the markers in slices, and needs few requests for a queue with two priorities', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  for (const id of ['1', '2', '5', '6']) {
    await queue.enqueue(0, { id });
    const job = await queue.receive();
    await queue.cancel(id);
    await job.ack();
  }
  for (let i = 0; i < 200; i++) await queue.enqueue(i, { priority: i % 2 });

  const requests = await visitsDuring(world, () => queue.inspect());

  const ofMarkers = requests.flatMap(({ visits }) => visits).filter(({ from }) => from.includes('/cancel/'));
  expect(ofMarkers.map(({ keys }) => keys)).toEqual(byFormat([2, 2], [])); // a run has the marks of its jobs
  expect(requests).toHaveLength(byFormat(2, 3)); // the other counts show where to slice the bodies
});
