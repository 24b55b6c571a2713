import { describe, expect, it } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

const keepDeadMs = 10_000;

function open(world: World, commit: string): Conclave {
  const { transport, runtime } = world.peer();
  return libraryOf(commit).open(transport, { runtime });
}

function failNext(world: World, queue: Queue): Promise<void> {
  return world.run(queue.receive().then((job) => job.fail('no')));
}

// guarantees.md: dead-letters-kept
describe.each(releasesSince())('%s', (commit, release) => {
  it('revives dead letters, which their expiry then leaves alone', async () => {
    await using world = await World.open();
    const released = open(world, commit);
    const old = released.queue('q');
    const queue = (await world.client()).queue('q', { keepDeadMs });
    const options = release.isAtLeast('eed2243') ? ['reuseId', 'replace'] : [];
    const revived = ['retried', 'dropped', ...options];
    for (const id of ['left', 'twice', ...revived]) {
      await queue.enqueue(0, { id, group: id });
      await failNext(world, queue);
    }
    await world.run(old.deadLetters.retry('twice'));
    await failNext(world, old);
    await world.run(old.deadLetters.retry('retried'));
    await world.run(old.deadLetters.drop('dropped'));
    await world.run(old.enqueue(0, { id: 'dropped' }));
    for (const id of options) await world.run(old.enqueue(0, { id, [id]: true }));

    await world.advance(2 * keepDeadMs);

    expect(await queue.inspect()).toMatchObject({ ready: revived.length, dead: 1 });
    expect(await queue.get('twice')).toMatchObject({ state: 'dead' });
    expect(await world.run(old.enqueue(0, { id: 'left' }))).toMatchObject({ created: true });
    await world.run(released.close());
  });

  it('recovers a job without passing on the setting of its lost worker', async () => {
    await using world = await World.open();
    const lost = await world.client({ sessionTtlMs: 3_000 });
    await lost.queue('q').enqueue(0, { id: 'a' });
    await world.run(lost.queue('q', { keepDeadMs }).receive());
    world.crash(lost);
    const released = open(world, commit);
    await world.run(released.queue('q').receive());

    const { kvs } = await world.store.get('conclave/queue/q/active/a');
    expect(Buffer.from(kvs[0]!.value).toString()).not.toContain('keepDeadMs');
    await world.run(released.close());
  });
});

describe.each(releasesSince('eed2243'))('the maintenance of %s', (commit, release) => {
  it.each([0, keepDeadMs])('dead-letters the dependent of a job that expires after %i ms', async (ms) => {
    await using world = await World.open();
    const released = open(world, commit);
    const old = released.queue('q');
    await world.run(
      old.enqueueFlow([
        { id: 'a', value: 0 },
        { id: 'b', value: 0, after: ['a'] },
      ]),
    );
    const outcomes = Promise.all([old.waitFor('a'), old.waitFor('b')]);
    await world.advance(1_000);
    const worker = await world.client();
    await failNext(world, worker.queue('q', { keepDeadMs: ms }));
    await world.run(worker.close());

    await world.advance(4 * keepDeadMs);

    expect(await outcomes).toMatchObject([{ state: 'dead' }, { state: 'dead' }]);
    // A release that knows keepDeadMs passes it on to the dependent.
    const dead = release.isAtLeast('6248ebd') ? 0 : 1;
    expect(await world.run(old.inspect())).toMatchObject({ ready: 0, held: 0, dead });
    await world.run(released.close());
  });
});
