import { beforeEach, expect, it } from 'vitest';
import type { Queue } from '../../../../src/index.js';
import { fixtureForEach, mails, times } from '../fixture.js';

const fixture = fixtureForEach();
let queue: Queue<number>;

beforeEach(async () => {
  queue = fixture.api.queue('mails');
  await queue.enqueue(0, { id: 'later', delayMs: 3_600_000 });
  fixture.watch({ view: 'home' }).ended.catch(() => {});
  await fixture.world.advance(5_500);
});

/** Waits for the next counts. @returns the number of jobs in the chart, and the rate in the queue's figures */
async function throughput(): Promise<readonly [inChart: number, perMinute: number | undefined]> {
  await fixture.world.advance(15_000);
  const view = await fixture.read({ view: 'queue', thing: mails, history: true });
  const sum = (view.history?.completed ?? []).reduce<number>((total, rate) => total + (rate ?? 0), 0);
  return [Math.round(sum / 12), view.queue.perMinute?.completed];
}

async function fail(count: number, error = 'down'): Promise<void> {
  for (let i = 0; i < count; i++) await (await queue.receive()).fail(error);
}

/** Completes three jobs, within the same second as whatever the test did before. */
async function expectOnlyThreeMore(): Promise<void> {
  await queue.enqueueAll(times(3, (value) => ({ value })));
  for (let i = 0; i < 3; i++) await (await queue.receive()).ack();
  expect(await throughput()).toEqual([3, 9]);
}

it('counts no retried dead letter that dies again, and shows its new error', async () => {
  await fixture.enqueue('mails', 40);
  await fail(40);
  await fixture.world.advance(3_000);
  await queue.deadLetters.retryAll();
  await fail(40, 'still down');
  expect(await throughput()).toEqual([0, 0]);
  const { errorGroups } = await fixture.read({ view: 'queue', thing: mails });
  expect(errorGroups).toMatchObject([{ error: 'still down', count: 40 }]);
});

it('counts no dead letter that is dropped between two counts', async () => {
  await fixture.enqueue('mails', 5);
  await fail(5);
  await queue.deadLetters.dropAll();
  await expectOnlyThreeMore();
});

it('counts no job that dies while other dead letters expire', async () => {
  queue = fixture.api.queue('mails', { keepDeadMs: 2_000 });
  for (let second = 0; second < 10; second++) {
    await queue.enqueue(second);
    await fail(1);
    await fixture.world.advance(1_000);
  }
  expect(await throughput()).toEqual([0, 0]);
});

it('counts no waiting job that is canceled, cleared or replaced', async () => {
  await fixture.enqueue('mails', 5);
  await queue.cancel('0');
  await queue.enqueue(7, { id: '1', replace: true });
  await queue.clear();
  await expectOnlyThreeMore();
});

it('counts a canceled running job only if it completes', async () => {
  await fixture.enqueue('mails', 2);
  const [completes, stops] = [await queue.receive(), await queue.receive()];
  await queue.cancel('0');
  await queue.cancel('1');
  await fixture.world.run(Promise.all([completes.ack(), stops.retry()]));
  expect(await throughput()).toEqual([1, 3]);
});

it('does not subtract the dependents that are dead-lettered without running', async () => {
  await queue.enqueueFlow([
    { id: 'first', value: 0, dependentsIfFailed: 'fail' },
    ...times(2, (value) => ({ id: `${value}`, value, after: ['first'] })),
  ]);
  await fail(1);
  await fixture.world.advance(100);
  expect(await queue.inspect()).toMatchObject({ dead: 3 });
  await expectOnlyThreeMore();
});

it('charts no failed attempt for a dependent that is dead-lettered without running', async () => {
  await queue.enqueueFlow([
    { id: 'first', value: 0, dependentsIfFailed: 'fail' },
    ...times(2, (value) => ({ id: `${value}`, value, after: ['first'] })),
  ]);
  await queue.cancel('first');
  await fixture.world.advance(100);
  await expectOnlyThreeMore();
  const view = await fixture.read({ view: 'queue', thing: mails, history: true });
  expect(view.queue.jobs.dead).toBe(2);
  expect(Math.max(...(view.history?.failed ?? []).map(Number))).toBe(0);
});

it('does not subtract a job that is dead-lettered after a crash', async () => {
  const { world, worker } = fixture;
  await queue.enqueue(0);
  const job = await worker.queue('mails', { maxCrashes: 1 }).receive();
  await queue.enqueue(1, { id: 'next' });
  const next = await world.run(queue.receive());
  world.crash(worker);
  for (let i = 0; i < 300 && (await queue.inspect()).dead === 0; i++) await world.advance(50);
  expect(await queue.get(job.id)).toMatchObject({ state: 'dead' });
  await next.ack();
  expect((await throughput())[0]).toBe(1);
});

it('reports no problem when etcd compacts the revisions at which jobs finished', async () => {
  await fixture.enqueue('mails', 1);
  await fail(1);
  fixture.world.compact();
  const { views, ended } = fixture.watch({ view: 'home' });
  ended.catch(() => {});
  expect(await throughput()).toEqual([0, 0]);
  expect(views.flatMap(({ summary }) => summary.causes.map(({ cause }) => cause))).not.toContain(
    'unreadable',
  );
});
