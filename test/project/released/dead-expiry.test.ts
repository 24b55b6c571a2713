import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue, toText } from '../../../src/index.js';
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

// guarantees.md: job-dependencies
describe.each(releasesSince('eed2243'))('a dead dependent beside %s', (commit, release) => {
  const options = { keepMs: 1_000, keepDeadMs: 3_600_000 };
  const flow = [
    { id: 'pack', value: 0, dependentsIfFailed: 'fail' },
    { id: 'charge', value: 0 },
    { id: 'ship', value: 0, after: ['charge', 'pack'] },
  ] as const;

  /** Under current maintenance, `ship` dies, and a released worker then completes `charge`. */
  async function breakFlow(world: World): Promise<[leader: Conclave, released: Conclave]> {
    const leader = await world.client();
    await leader.queue('q', options).enqueueFlow(flow);
    await failNext(world, leader.queue('q', options));
    await world.advance(1_000);
    const released = open(world, commit);
    const charge = await world.run(released.queue('q', { keepMs: 1_000 }).receive());
    await world.run(charge.ack());
    await world.advance(10_000);
    return [leader, released];
  }

  async function stateAfterRetry(world: World): Promise<string | undefined> {
    const queue = (await world.client()).queue('q', options);
    await world.run(queue.deadLetters.retryAll());
    await world.run(queue.receive().then((job) => job.ack()));
    await world.advance(2_000);
    return (await queue.get('ship'))?.state;
  }

  it('resumes after a completion by its worker', async () => {
    await using world = await World.open();
    const [, released] = await breakFlow(world);
    expect(await stateAfterRetry(world)).toBe('ready');
    await world.run(released.close());
  });

  it('does not start after a later run expires under its maintenance', async () => {
    await using world = await World.open();
    const [leader, released] = await breakFlow(world);
    await world.run(leader.close());
    const queue = (await world.client()).queue('q', { keepDeadMs });
    await queue.enqueue(0, { id: 'charge' });
    await failNext(world, queue);
    await world.advance(15 * 60_000);
    // A release that watches dead dependents keeps the marker. None keeps the note of the earlier run.
    const { kvs } = await world.store.get(prefix('conclave/queue/q/ended/'));
    expect(kvs.map(({ key }) => toText(key))).toEqual(
      release.isAtLeast('12a7474') ? ['conclave/queue/q/ended/ship/'] : [],
    );
    expect(await stateAfterRetry(world)).toBe('dead');
    await world.run(released.close());
  });

  it('does not pass its notes on to a flow that the release enqueues again', async () => {
    await using world = await World.open();
    const [leader, released] = await breakFlow(world);
    const old = released.queue('q');
    world.crash(leader);
    await world.run(old.enqueueFlow(flow.map((job) => ({ ...job, reuseId: true }))));
    await world.run(old.receive().then((job) => job.ack()));
    await world.advance(120_000);
    expect(await world.run(old.inspect())).toMatchObject({ ready: 1, held: 1 });
    await world.run(released.close());
  });

  it.each(['retryAll', 'dropAll'] as const)('leaves no notes after its %s', async (method) => {
    await using world = await World.open();
    const [, released] = await breakFlow(world);
    await world.run(released.queue('q').deadLetters[method]());
    await world.advance(1_000);
    expect((await world.store.get('conclave/queue/q/ended/ship/charge')).count).toBe(0);
    await world.run(released.close());
  });
});
