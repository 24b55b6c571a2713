import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

// guarantees.md: bulk-changes
it.each(releasesSince('eed2243'))(
  'clear keeps the jobs that %s accepts during the call',
  async (commit, release) => {
    await using world = await World.open({ trace: false });
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const theirs = released.queue('q');
    const operator = await world.client();
    await world.run(theirs.enqueueAll(['retried', 'replaced', 'moved'].map((id) => ({ id, value: 'old' }))));
    await world.run((await world.run(theirs.receive())).fail('no'));
    world.latency(operator, { replyMs: 100 });

    const clearing = operator.queue('q').clear();
    await world.advance(50);
    await world.run(theirs.enqueue('new', { id: 'enqueued' }));
    await world.run(theirs.enqueue('old', { id: 'replaced', replace: true }));
    await world.run(theirs.deadLetters.retry('retried'));
    // In eed2243, this rewrites the body like a replace.
    if (release.isAtLeast('5411ad2')) await world.run(theirs.change('moved', { delayMs: 60_000 }));

    expect(await world.run(clearing)).toBe(1);
    const { jobs } = await world.run(operator.queue('q').jobs({ state: 'waiting' }));
    expect(jobs.map(({ id }) => id).sort()).toEqual(['enqueued', 'replaced', 'retried']);
    await world.run(released.close());
  },
);
