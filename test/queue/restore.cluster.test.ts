import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, describe, it } from 'vitest';
import { connect, type Queue } from '../../src/index.js';
import { skipWithout } from '../support/rig/etcd-version.js';
import { RestorableEtcd, restoreKinds } from '../support/rig/restore.js';

/** Maintenance finds what an undetected restore has changed within a minute. */
const patiently = { timeout: 90_000, interval: 100 };

beforeEach(skipWithout('3.6'));

// A session of 20 s survives the restore unless its client detects it.
describe.each(restoreKinds)('after a restore (%s)', { concurrent: true, timeout: 180_000 }, (kind) => {
  it('running workers and waits work again or report an error', async ({ expect }) => {
    await using etcd = await RestorableEtcd.start('3.6');
    await using client = await connect({ endpoints: etcd.endpoints, sessionTtlMs: 20_000 });
    await using observer = await connect({ endpoints: etcd.endpoints }); // it has no session
    const stopped: unknown[] = [];
    const work = (name: string, run: () => unknown = () => 'done'): unknown[] => {
      const ran: unknown[] = [];
      const handler = async ({ value }: { readonly value: unknown }): Promise<unknown> => {
        ran.push(value);
        return await run();
      };
      const options = { concurrency: 3, onError: () => {} };
      client
        .queue(name)
        .work(handler, options)
        .catch((error: unknown) => stopped.push(error));
      return ran;
    };
    const queue = (name: string): Queue => client.queue(name);
    const load = { now: 0, peak: 0 };
    const ran = {
      plain: work('plain'),
      groups: work('groups'),
      delayed: work('delayed'),
      flows: work('flows'),
      schedules: work('schedules'),
      paused: work('paused'),
      resumed: work('resumed'),
      limits: work('limits', async () => {
        load.now++;
        load.peak = Math.max(load.peak, load.now);
        await sleep(100);
        load.now--;
      }),
    };

    await queue('plain').enqueue('old');
    await queue('groups').pause({ group: 'g' });
    for (const value of [1, 2]) await queue('groups').enqueue(value, { group: 'g' });
    await queue('delayed').enqueue('due', { id: 'd', delayMs: 3_600_000 });
    await queue('flows').enqueueFlow([
      { id: 'parent', value: 'parent', delayMs: 3_600_000 },
      { id: 'child', value: 'child', after: ['parent'] },
    ]);
    await queue('schedules').schedule('s', { everyMs: 1_000 }, 'tick');
    await queue('limits').setLimits({ concurrency: 1 });
    await queue('paused').pause();
    await queue('unworked').enqueue(1, { id: 'kept' });
    await expect.poll(() => ran.plain).toEqual(['old']);
    await sleep(500);
    await etcd.save();

    for (let i = 0; i < 300; i++) await queue('plain').enqueue('erased'); // so many claims move the floor
    await queue('groups').resume({ group: 'g' });
    await queue('delayed').cancel('d');
    await queue('flows').change('parent', { delayMs: 0 });
    await queue('schedules').schedule('s', { everyMs: 86_400_000 }, 'erased');
    await queue('limits').setLimits({ concurrency: 3 });
    await queue('paused').resume();
    await queue('resumed').pause();
    await queue('unworked').enqueue(2, { id: 'erased' });
    await expect
      .poll(() => [ran.plain.length, ran.groups, ran.flows])
      .toEqual([301, [1, 2], ['parent', 'child']]);
    const observed = observer.queue('unworked');
    const kept = observed.waitFor('kept').catch((error: unknown) => error);
    const erased = observed.waitFor('erased').catch((error: unknown) => error);
    const stream = observed.events({ id: 'erased' });
    await stream.next();
    const event = stream.next();
    await sleep(500);

    await etcd.restore(kind, async (direct) => {
      for (const values of Object.values(ran)) values.length = 0;
      await direct.queue('plain').enqueue('early');
      await direct.queue('delayed').change('d', { delayMs: 500 });
      await direct.queue('flows').change('parent', { delayMs: 0 });
      await direct.queue('groups').resume({ group: 'g' });
    });

    await queue('plain').enqueue('late');
    await queue('groups').enqueue(3, { group: 'g' });
    await queue('limits').enqueueAll([1, 2, 3].map((value) => ({ value })));
    for (const name of ['paused', 'resumed']) await queue(name).enqueue('new');
    await (await queue('unworked').receive()).ack('done');
    await expect
      .poll(() => ({ ...ran, schedules: [...new Set(ran.schedules)] }), patiently)
      .toEqual({
        plain: ['early', 'late'],
        groups: [1, 2, 3],
        delayed: ['due'],
        flows: ['parent', 'child'],
        schedules: ['tick'],
        paused: [],
        resumed: ['new'],
        limits: [1, 2, 3],
      });
    expect(load.peak).toBe(1);
    await queue('paused').resume();
    await expect.poll(() => ran.paused, patiently).toEqual(['new']);
    expect(await kept).toEqual({ state: 'completed', result: 'done' });
    expect(await erased).toMatchObject({
      code: 'NOT_FOUND',
      message: expect.stringContaining('etcd was restored from a snapshot') as unknown,
    });
    expect((await event).value).toMatchObject({ kind: 'state', job: undefined });
    expect(stopped).toEqual([]);
  });
});
