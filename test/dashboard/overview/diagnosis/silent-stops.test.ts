import { expect, it } from 'vitest';
import { collectWarnings } from '../../../support/warnings.js';
import { fixtureForEach, problem } from '../fixture.js';

const fixture = fixtureForEach();
const minute = 60_000;

it('names a job that awaits its own group as the cause of its hung handler, until it is canceled', async () => {
  collectWarnings();
  const queue = fixture.worker.queue<number>('mails');
  await fixture.enqueue('mails', 2, { group: 'acme' });
  await fixture.work(queue, ({ id, signal }) => id === '1' || queue.waitFor('1', { signal }), {
    concurrency: 5,
  });

  await fixture.world.advance(minute + 5_000);
  expect(await fixture.problems()).toEqual([problem('critical', 'job 0', 'job 1', 'acme')]);
  await fixture.world.advance(5 * minute);
  expect(await fixture.causes()).toEqual(['group-deadlock mails > hung-handlers mails']);
  await queue.cancel('0');
  await fixture.world.advance(10_000);
  expect(await fixture.causes()).toEqual([]);
});

it('names a schedule that a wrong clock has advanced, until it is created again', async () => {
  collectWarnings();
  const { world, worker } = fixture;
  const queue = worker.queue<number>('mails');
  await queue.schedule('report', { everyMs: minute }, 0);
  await fixture.work(queue, () => {});
  world.jumpWall(worker, 60 * minute);
  await world.advance(minute);
  world.jumpWall(worker, -60 * minute);

  expect(await fixture.causes()).toEqual(['schedule-ahead mails']);
  expect(await fixture.problems()).toEqual([problem('warning', 'report')]);
  await queue.unschedule('report');
  await queue.schedule('report', { everyMs: minute }, 0);
  await world.advance(10_000);
  expect(await fixture.causes()).toEqual([]);
});
