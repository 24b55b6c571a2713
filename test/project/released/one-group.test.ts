import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

describe.each(releasesSince())('%s', (commit, release) => {
  it('stores jobs that the group filter finds', async () => {
    await using world = await World.open();
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const old = released.queue('q', { groupConcurrency: 2 });
    const queue = (await world.client()).queue('q');
    for (const group of ['a', 'b']) {
      await world.run(
        old.enqueueAll([1, 2, 3, 4].map((value) => ({ value, group, id: `${group}${value}` }))),
      );
      await world.run((await world.run(old.receive())).ack('result'));
      await world.run((await world.run(old.receive())).fail('no'));
      await world.run((await world.run(old.receive())).retry({ delayMs: 60_000 }));
      await world.run(old.receive());
    }
    for (const group of ['a', 'b'])
      await world.run(
        old.enqueueAll([{}, {}, { delayMs: 60_000 }].map((due) => ({ value: 0, group, ...due }))),
      );
    await world.advance(1_000);
    const counts = { ready: 1, grouped: 1, delayed: 2, dead: 1 };

    expect(await queue.inspect({ group: 'a' })).toMatchObject({ ...counts, running: [{ id: 'a4' }] });
    expect((await queue.jobs({ state: 'waiting', group: 'a' })).jobs).toHaveLength(4);
    expect(await queue.get('a1', { details: true })).toStrictEqual({
      state: 'completed',
      result: 'result',
      finishedAt: expect.any(Date) as unknown,
      ...(release.isAtLeast('26dedad') && {
        group: 'a',
        attempts: 1,
        attemptsMade: 1,
        enqueuedAt: expect.any(Date) as unknown,
      }),
    });
    expect(await queue.clear({ group: 'a' })).toBe(4);
    expect(await queue.deadLetters.dropAll({ group: 'a' })).toBe(1);
    expect(await queue.inspect()).toMatchObject(counts);
    await world.run(released.close());
  });

  it('waits for an outcome that has a group and details', async () => {
    await using world = await World.open();
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const queue = (await world.client()).queue('q');
    await queue.enqueue(0, { id: 'job', group: 'a' });
    await (await queue.receive()).ack('result');

    expect(await world.run(released.queue('q').waitFor('job'))).toEqual({
      state: 'completed',
      result: 'result',
    });
    await world.run(released.close());
  });
});
