import { describe, expect, it } from 'vitest';
import { prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { isFullSize } from '../../support/full-size.js';
import { releasesSince, sampleOfReleases } from './released.js';

const tested = isFullSize ? releasesSince() : sampleOfReleases();

describe.each(tested)('%s', (commit) => {
  it('runs every job once and in order while a distant producer pins the floors', async () => {
    await using world = await World.open({ trace: false });
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const old = released.queue('q');
    const distant = await world.client();
    world.latency(distant, { requestMs: 50, replyMs: 50 });
    const queue = distant.queue('q');
    const { store } = world;
    const ran: unknown[] = [];
    let roundsWithPins = 0;

    await world.run(old.enqueue('first', { group: 'a' }));
    const enqueuing = queue.enqueue('distant', { group: 'a' });
    for (let i = 0; i < 100; i++) {
      for (let writes = 0; writes < 20; writes++) await store.put('unrelated', '');
      await world.run(old.enqueue(i, { group: 'a' }));
      const job = await world.run(old.receive());
      ran.push(job.value);
      await world.run(job.ack());
      await world.advance(10);
      if ((await store.get(prefix('conclave/queue/q/pin/'))).count > 0) roundsWithPins++;
    }
    await world.run(enqueuing);
    for (let i = 0; i < 2; i++) {
      const job = await world.run(old.receive());
      ran.push(job.value);
      await world.run(job.ack());
    }

    expect(roundsWithPins).toBeGreaterThan(0);
    expect(ran.filter((value) => value !== 'distant')).toEqual(['first', ...Array(100).keys()]);
    expect(ran).toHaveLength(102);
    await world.run(released.close());
  });
});
