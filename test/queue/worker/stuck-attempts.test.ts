import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { type Delivery, prefix, type Queue, type QueueOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { RecordingLogger } from '../../client/logging/recording-logger.js';
import { mentioning } from '../../support/mentioning.js';
import { collectWarnings } from '../../support/warnings.js';

const minute = 60_000;
const hour = 60 * minute;
const stops = { drainTimeoutMs: 0, onError: () => {} };
const ignore = (): void => {};
const hang = ({ signal }: Delivery): Promise<unknown> => once(signal, 'abort');
const about = (...parts: string[]): unknown => expect.stringMatching(mentioning(...parts));

/** The long TTL saves the renewals of several hours. */
async function open(world: World, options: QueueOptions = {}) {
  const client = await world.client({ sessionTtlMs: 10 * minute });
  return { client, queue: client.queue('q', options) };
}

async function tickets(world: World): Promise<number> {
  return (await world.store.get(prefix('conclave/queue/q/awaiting/'))).count;
}

/** Returns a handler whose jobs with the value `parent` each await two new jobs. */
function awaitingChildren(queue: Queue, group: string) {
  return async ({ id, value, signal }: Delivery): Promise<void> => {
    if (value !== 'parent') return;
    const children = [1, 2].map((n) => ({ id: `${id}-${n}`, value: n, group, delayMs: 3 * minute }));
    await queue.enqueueAll(children);
    await Promise.all(children.map((child) => queue.waitFor(child.id, { signal })));
  };
}

describe('a job that awaits its own group', () => {
  it.each(['work', 'workBatches'])(
    'causes one warning in %s, and has a ticket until it stops',
    async (method) => {
      const warnings = collectWarnings();
      await using world = await World.open({ trace: false });
      const { client, queue } = await open(world);
      const handler = awaitingChildren(client.queue('q'), 'acme');
      if (method === 'work') queue.work(handler, { ...stops, concurrency: 5 }).catch(ignore);
      else queue.workBatches((jobs) => Promise.all(jobs.map(handler)), stops).catch(ignore);
      await queue.enqueue('parent', { id: 'report', group: 'acme' });

      await world.advance(minute - 1);
      expect([warnings, await tickets(world)]).toEqual([[], 0]);
      await world.advance(hour + minute);
      expect([warnings, await tickets(world)]).toEqual([[about('report', 'acme', 'enqueueFlow')], 1]);
      await queue.cancel('report');
      await world.advance(1_000);
      expect(await tickets(world)).toBe(0);
    },
  );

  it('is a deadlock only once such jobs of any process have all slots', async () => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const [a, b] = [await open(world), await open(world)];
    await a.queue.setLimits({ group: 'acme', concurrency: 2 });
    for (const { queue } of [a, b]) queue.work(awaitingChildren(queue, 'acme'), stops).catch(ignore);
    await a.queue.enqueue('parent', { id: 'alone', group: 'acme' });
    await world.advance(5 * minute);
    expect(await a.queue.get('alone')).toMatchObject({ state: 'completed' });
    expect([warnings, await tickets(world)]).toEqual([[], 0]);

    await a.queue.enqueue('parent', { id: 'first', group: 'acme' });
    await world.advance(1_000);
    await a.queue.enqueue('parent', { id: 'second', group: 'acme' });
    await world.advance(5 * minute);
    expect(warnings).toEqual([about('second', 'acme')]);
  });

  it('is not suspected for a wait on another group, or for a wait outside its handler', async () => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const { queue } = await open(world);
    queue.work(awaitingChildren(queue, 'other'), { ...stops, concurrency: 5 }).catch(ignore);
    await queue.enqueueAll(['parent', 'next'].map((id) => ({ id, value: id, group: 'acme' })));
    const waiting = queue.waitFor('next');

    await world.advance(2 * minute);
    expect([warnings, await tickets(world)]).toEqual([[], 0]);
    expect(await world.run(waiting)).toMatchObject({ state: 'completed' });
  });
});

describe('a job without progress', () => {
  it('causes one warning after an hour', async () => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const { queue } = await open(world);
    queue.work(hang, stops).catch(ignore);
    await queue.enqueue(1, { id: 'stuck' });

    await world.advance(hour - 1);
    expect(warnings).toEqual([]);
    await world.advance(2 * hour);
    expect(warnings).toEqual([about('stuck', 'timeoutMs')]);
  });

  it('is reported an hour after its own start, even if an earlier job was running then', async () => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const { queue } = await open(world);
    await queue.enqueueAll(['early', 'stuck'].map((id) => ({ id, value: id })));
    const early = await queue.receive();
    await world.advance(20 * minute);
    await using _stuck = await queue.receive();
    await early.ack();

    await world.advance(hour - 1);
    expect(warnings).toEqual([]);
    await world.advance(1);
    expect(warnings).toEqual([about('stuck')]);
  });

  it('goes to the logger, in one line for the jobs that receive returned together', async () => {
    await using world = await World.open({ trace: false });
    const logger = new RecordingLogger();
    const queue = (await world.client({ logger, sessionTtlMs: 10 * minute })).queue('q');
    await queue.enqueueAll([1, 2].map((value) => ({ value, id: `job-${value}` })));
    await using _first = await queue.receive();
    await using _second = await queue.receive();

    await world.advance(2 * hour + minute);
    expect(logger.lines).toMatchObject([{ level: 'warn', message: about('job-1') }]);
  });

  it.each<[string, QueueOptions, (job: Delivery) => Promise<unknown>]>([
    ['has a timeoutMs', { timeoutMs: 2 * hour }, async () => {}],
    ['reports progress', {}, (job) => job.progress(1)],
    ['completes a step', {}, (job) => job.step('half', () => 1)],
    ['follows a job of half that time', {}, (job) => job.ack()],
  ])('causes none if it %s', async (_, options, halfway) => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const { queue } = await open(world, options);
    await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
    await using job = await queue.receive();
    await world.advance(40 * minute);
    await halfway(job);
    await using _next = job.isHeld() ? undefined : await queue.receive();

    await world.advance(job.isHeld() ? 40 * minute : 70 * minute);
    expect(warnings).toEqual([]);
  });
});
