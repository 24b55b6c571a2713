import { describe, expect, it } from 'vitest';
import type { Delivery, ScheduleOptions } from '../../../../src/index.js';
import { fixtureForEach, hang, problem } from '../fixture.js';

const fixture = fixtureForEach();

/** Creates a schedule that first fires after a minute. */
async function schedule(options: ScheduleOptions = {}, name = 'report'): Promise<void> {
  await fixture.api.queue('mails').schedule(name, { everyMs: 60_000 }, 0, { overlap: 'skip', ...options });
}

/** Starts a worker, and returns the ids of the jobs that it has started so far. */
async function work(handler: (job: Delivery<number>) => unknown): Promise<readonly string[]> {
  const ids: string[] = [];
  const recording = (job: Delivery<number>): unknown => {
    ids.push(job.id);
    return handler(job);
  };
  await fixture.work(fixture.worker.queue('mails'), recording, { concurrency: 5 });
  return ids;
}

async function causesAfter(seconds: number): Promise<readonly string[]> {
  await fixture.world.advance(seconds * 1_000);
  return fixture.causes();
}

async function firstProblem() {
  return (await fixture.read({ view: 'home' })).summary.problems[0]!;
}

const hung = ['hung-handlers mails > schedule-blocked mails'];

describe('a schedule with overlap: skip', () => {
  it('is blocked by a first run that hangs for five occurrences, until the job is canceled', async () => {
    await schedule({}, 'a/b@c');
    const ids = await work((job) => ids.length > 1 || hang(job));

    expect(await causesAfter(355)).toEqual([]);
    expect(await causesAfter(10)).toEqual(hung);
    expect(await fixture.queues()).toMatchObject([{ causes: ['hung-handlers', 'schedule-blocked'] }]);
    expect((await firstProblem()).consequences[0]!.text).toBe(
      `schedule a/b@c of queue mails last fired 5 m ago, and skips its occurrences while job ${ids[0]} is running`,
    );
    await fixture.api.queue('mails').cancel(ids[0]!);

    expect(await causesAfter(60)).toEqual([]);
    expect(ids).toHaveLength(2);
  });

  it('is blocked on the first read, and no other long job is called hung', async () => {
    await schedule();
    await fixture.enqueue('mails', 1);
    const ids = await work(hang);

    expect(await causesAfter(365)).toEqual(hung);
    expect(await fixture.problems()).toEqual([problem('warning', `job ${ids[1]}`)]);
  });

  it('is not blocked by a long run that reports progress', async () => {
    await schedule();
    await work(async (job) => {
      for (let i = 0; i < 3; i++)
        await job.progress(i).then(() => fixture.world.sleep(fixture.worker, 240_000));
    });

    expect(await causesAfter(530)).toEqual([]);
    await fixture.world.advance(260_000);
  });

  it('counts only the occurrences since the start of a run that had to wait', async () => {
    await schedule();
    await fixture.world.advance(630_000);
    await work(hang);

    expect(await causesAfter(265)).toEqual([]);
    expect(await causesAfter(10)).toEqual(hung);
  });

  it('is a consequence of the lock that its job waits for', async () => {
    await fixture.api.mutex('m').acquire();
    await schedule();
    await work(({ signal }) => fixture.worker.mutex('m').acquire({ signal }));

    expect(await causesAfter(365)).toEqual(['lock-wait m > blocked-by-lock mails > schedule-blocked mails']);
  });

  it.each<[string, (job: Delivery<number>) => unknown]>([
    ['waits for a retry after Error: down', () => Promise.reject(new Error('down'))],
    ['is postponed', (job) => job.postpone({ delayMs: 3_600_000 })],
  ])('is blocked by a job that %s, until the job is canceled', async (text, handler) => {
    await schedule({ backoff: { minMs: 3_600_000 } });
    const ids = await work((job) => ids.length > 1 || handler(job));

    expect(await causesAfter(355)).toEqual([]);
    expect(await causesAfter(10)).toEqual(['schedule-blocked mails']);
    expect(await firstProblem()).toMatchObject({
      text: expect.stringContaining(text) as string,
      advice: expect.stringContaining(`Cancel job ${ids[0]}`) as string,
    });
    await fixture.api.queue('mails').cancel(ids[0]!);

    expect(await causesAfter(60)).toEqual([]);
    expect(ids).toHaveLength(2);
  });

  it('is named with the number of other blocked schedules', async () => {
    for (const name of ['b', 'a', 'c']) {
      await schedule({ backoff: { minMs: 3_600_000 } }, name);
      await fixture.world.advance(1_000);
    }
    await work(() => Promise.reject(new Error('down')));
    await fixture.world.advance(365_000);

    expect(await fixture.problems()).toEqual([problem('warning', 'schedule b', '2 more')]);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['no-worker', async () => {}],
    ['paused', () => fixture.api.queue('mails').pause()],
    ['group-paused', () => fixture.api.queue('mails').pause({ group: 'g' })],
  ])('whose job cannot start is reported as %s', async (cause, prepare) => {
    await schedule({ group: 'g' });
    await prepare();
    if (cause !== 'no-worker') await work(() => {});
    await causesAfter(400);

    expect(await causesAfter(20)).toEqual([`${cause} mails`]);
  });
});

it('a schedule that allows overlaps is not blocked by a job that waits for a retry', async () => {
  await schedule({ overlap: 'allow', backoff: { minMs: 3_600_000 } });
  await work(() => Promise.reject(new Error('down')));

  expect(await causesAfter(400)).toEqual([]);
});
