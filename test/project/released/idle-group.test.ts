import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

describe.each(releasesSince())('%s', (commit) => {
  it.each([2, 6, 10, 14, 22])(
    'enqueues a job that gets the slot that an ack frees %i ms later',
    async (ms) => {
      await using world = await World.open();
      const peer = world.peer({ name: 'released' });
      const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
      await world.run(released.queue('q').enqueue('opens the session', { delayMs: 60_000 }));
      const queue = (await world.client()).queue('q');
      await queue.enqueue('a', { group: 'ann' });
      const delivery = await queue.receive();
      world.latency(peer, { requestMs: 3, replyMs: 1 });

      const enqueueing = released.queue('q').enqueue('b', { group: 'ann' });
      await world.advance(ms);
      await world.run(Promise.all([delivery.ack(), enqueueing]));
      await world.advance(100); // maintenance would take seconds

      expect(await queue.inspect()).toMatchObject({ ready: 1, grouped: 0 });
      await world.run(released.close());
    },
  );
});
