import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

it.each(releasesSince())(
  '%s runs jobs that reuse an id or were replaced, and ignores turns',
  async (commit) => {
    await using world = await World.open();
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const queue = (await world.client()).queue('q', { reuseId: true });
    const started: unknown[] = [];
    void released
      .queue('q')
      .work(({ value }) => void started.push(value))
      .catch(() => {});
    await world.store.put('conclave/queue/q/turn/doc/1', '');

    for (const value of ['first', 'second']) {
      await queue.enqueue(value, { id: 'doc' });
      await world.advance(1_000);
    }
    for (const value of ['draft', 'final'])
      await world.run(queue.enqueue(value, { id: 'doc', replace: true, delayMs: 5_000 }));
    await world.advance(6_000);

    expect(started).toEqual(['first', 'second', 'final']);
    await world.run(released.close());
  },
);
