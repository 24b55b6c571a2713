import { expect, it } from 'vitest';
import { type Delivery, prefix } from '../../../src/index.js';
import { workerProfileIn } from '../../../src/queue/model/worker-profile.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

it.each(releasesSince())(
  '%s shares maxRunning with a worker that writes a profile, and reads its progress',
  async (commit, release) => {
    await using world = await World.open();
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const current = await world.client({ name: 'current' });
    const [one, other] = [released.queue('q', { maxRunning: 2 }), current.queue('q', { maxRunning: 2 })];
    const stop = new AbortController();
    const done: unknown[] = [];
    const handler = async (job: Delivery): Promise<void> => {
      await job.progress('started');
      await world.sleep(current, 1_000);
      done.push(job.value);
    };
    const working: Promise<void>[] = [];
    // If the oldest release started first, it would acquire both permits.
    for (const queue of [other, one]) {
      working.push(queue.work(handler, { concurrency: 3, signal: stop.signal }));
      await world.advance(100);
    }

    await world.run(one.enqueueAll([0, 1, 2, 3, 4, 5].map((value) => ({ value }))));
    await world.advance(500);

    const { running } = await world.run(one.inspect());
    expect(running.map(({ progress }) => progress)).toEqual(['started', 'started']);
    const { kvs } = await world.store.get(prefix('conclave/queue/q/active/'));
    const profile = { concurrency: 3, maxRunning: 2 };
    const withLimits = { ...profile, limits: true };
    const theirs = release.isAtLeast('26dedad') ? withLimits : profile;
    expect(new Set(kvs.flatMap((kv) => workerProfileIn(kv) ?? []))).toEqual(
      new Set([withLimits, ...(release.isAtLeast('5411ad2') ? [{ ...theirs }] : [])]),
    );
    await world.advance(5_000);
    expect(done.toSorted()).toEqual([0, 1, 2, 3, 4, 5]);
    stop.abort();
    await world.run(Promise.all(working));
    await world.run(released.close());
  },
);
