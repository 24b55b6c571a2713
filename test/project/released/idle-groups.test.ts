import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

it.each(releasesSince())(
  '%s shares idle groups and cleared lanes, and every job runs in order',
  async (commit) => {
    await using world = await World.open({ trace: false });
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const [old, current] = [released.queue('q'), (await world.client()).queue('q')];
    const run = async (worker: typeof old, count: number): Promise<unknown[]> => {
      const values = [];
      for (let i = 0; i < count; i++) {
        const job = await world.run(worker.receive());
        values.push(job.value);
        await world.run(job.ack());
      }
      await world.advance(100);
      return values;
    };

    for (const [first, second] of [
      [old, current],
      [current, old],
      [current, current],
    ] as const) {
      for (const worker of [old, current]) {
        await world.run(first.enqueue('finds the group idle', { group: 'a' }));
        await world.run(second.enqueue('waits', { group: 'a' }));
        expect(await run(worker, 2)).toEqual(['finds the group idle', 'waits']);
      }
    }
    for (let i = 0; i < 30; i++) await current.enqueueAll(Array.from({ length: 10 }, () => ({ value: 0 })));
    expect(await current.clear()).toBe(300);
    await world.run(old.enqueue('after the floor has moved'));
    expect(await run(old, 1)).toEqual(['after the floor has moved']);
    await world.run(released.close());
  },
);
