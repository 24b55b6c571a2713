import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { collectEventsUntil } from '../../queue/pair.js';
import { collectWarnings } from '../../support/warnings.js';
import { releasesSince } from './released.js';

function open(world: World, commit: string): Conclave {
  const { transport, runtime } = world.peer({ name: 'released' });
  return libraryOf(commit).open(transport, { runtime });
}

/** Finishes a job in each way. Their ids are the outcome and the suffix. */
async function finishThree(world: World, queue: Queue, suffix: string | number): Promise<void> {
  for (const outcome of ['completed', 'dead', 'cancelled'])
    await world.run(queue.enqueue(0, { id: `${outcome}-${suffix}` }));
  await world.run(queue.cancel(`cancelled-${suffix}`));
  await world.run(queue.receive().then((job) => job.ack()));
  await world.run(queue.receive().then((job) => job.fail('no')));
}

/** Leaves one record and a floor for each outcome. */
async function leaveRecords(world: World): Promise<void> {
  const client = await world.client();
  for (const round of [1, 2, 3]) await finishThree(world, client.queue('q', { keepRecent: 1 }), round);
  await world.run(client.close());
}

async function keysIn(world: World, folder: string): Promise<string[]> {
  const start = `conclave/queue/q/${folder}/`;
  const { kvs } = await world.store.get(prefix(start));
  return kvs.map(({ key }) => toText(key).slice(start.length));
}

const recentKeys = async (world: World) => (await world.store.get(prefix('conclave/queue/q/recent/'))).kvs;

describe.each(releasesSince())('%s', (commit, release) => {
  /** Uses the queue in every way. @returns everything that the release reported */
  async function use(world: World): Promise<unknown[]> {
    const warnings = collectWarnings();
    const released = open(world, commit);
    const old = released.queue('q');
    const isRecent = release.isAtLeast('eed2243');
    const events = await world.run(collectEventsUntil(old, 'dead'));
    await finishThree(world, old, 'old');
    const seen: unknown[] = [
      (await world.run(events())).map((event) => JSON.stringify(event, ['kind', 'id'])),
    ];

    const stop = new AbortController();
    await world.run(old.enqueue(0, { id: 'delayed', delayMs: 1_000 }));
    const options = { signal: stop.signal, onError: (error: unknown) => seen.push(error) };
    const working = old.work(({ id }) => void seen.push(id), options);
    await world.advance(15 * 60_000); // beyond the slowest resync of maintenance
    stop.abort();
    await world.run(working);

    await world.run(old.enqueue(0, { id: 'waiting' }));
    seen.push(JSON.stringify(await world.run(old.inspect()), ['ready', 'delayed', 'running', 'dead']));
    for await (const { kind, name } of released.list()) seen.push(`${kind} ${name}`);
    for await (const { id } of old.deadLetters.list()) seen.push(id);
    if (isRecent) {
      seen.push((await world.run(old.jobs())).jobs.map(({ id }) => id));
      seen.push(await world.run(old.clear()), await world.run(old.deadLetters.dropAll()));
    }
    await world.run(released.close());
    return [...seen, ...warnings];
  }

  it('behaves as without the records, leaves them unchanged, and adds none', async () => {
    await using control = await World.open({ trace: false });
    await leaveRecords(control);
    await control.store.remove(prefix('conclave/queue/q/recent/'));
    await using world = await World.open({ trace: false });
    await leaveRecords(world);
    const before = await recentKeys(world);

    const seen = await use(world);

    expect(before).toHaveLength(6);
    expect(seen).toContain('delayed');
    expect(seen).toEqual(await use(control));
    expect(await recentKeys(world)).toEqual(before);
  });

  // guarantees.md: recent-bounds
  it('runs the maintenance while the records stay bounded', async () => {
    await using world = await World.open({ trace: false });
    const released = open(world, commit);
    await world.run(released.queue('q').enqueue(0));
    await world.run(
      released
        .queue('q')
        .receive()
        .then((job) => job.ack()),
    );
    await world.advance(1_000);
    const leaders = async () => [await keysIn(world, 'keepers'), await keysIn(world, 'upkeep')];
    const before = await leaders();
    const queue = (await world.client()).queue('q', { keepRecent: 4 });

    for (let round = 0; round < 20; round++) await finishThree(world, queue, round);
    await world.advance(2_000);

    expect((await leaders()).flat()).toEqual(expect.arrayContaining(before.flat()));
    expect(before.flat()).not.toEqual([]);
    for (const state of ['completed', 'dead', 'cancelled'] as const) {
      const { jobs, total } = await world.run(queue.recent({ state, limit: 4 }));
      expect(jobs.map(({ id }) => id)).toEqual([19, 18, 17, 16].map((round) => `${state}-${round}`));
      expect(total).toBeLessThanOrEqual(8);
    }
    await world.run(released.close());
  });

  it('leaves outcomes that clearFinished deletes, and can then use their ids', async () => {
    await using world = await World.open({ trace: false });
    const released = open(world, commit);
    const old = released.queue('q');
    await finishThree(world, old, 1);
    const outcomes = async () => [...(await keysIn(world, 'result')), ...(await keysIn(world, 'cancelled'))];
    const before = await outcomes();
    const queue = (await world.client()).queue('q');
    await world.advance(10_000);

    expect(await world.run(queue.clearFinished({ olderThanMs: 20_000 }))).toBe(0);
    expect(await world.run(queue.clearFinished({ olderThanMs: 5_000 }))).toBe(before.length);

    expect(before).toContain('completed-1');
    expect(await outcomes()).toEqual([]);
    expect(await keysIn(world, 'dead')).toEqual(['dead-1']);
    expect(await world.run(old.enqueue(0, { id: 'completed-1' }))).toMatchObject({ created: true });
    await world.run(released.close());
  });
});

describe.each(releasesSince('eed2243'))('%s', (commit, release) => {
  it('shows the same dashboard with and without records', async () => {
    const shown = async (world: World): Promise<string[]> => {
      const released = open(world, commit);
      const ui = release.load('conclave/ui').createUi(released);
      const metrics = await world.run(ui.fetch(new Request('http://localhost/metrics')));
      await world.run(ui.close());
      await world.run(released.close());
      return (await metrics.text()).split('\n').filter((line) => /^conclave_(job|queue|problem)/.test(line));
    };
    await using control = await World.open({ trace: false });
    await leaveRecords(control);
    await control.store.remove(prefix('conclave/queue/q/recent/'));
    await using world = await World.open({ trace: false });
    await leaveRecords(world);

    const lines = await shown(world);

    expect(lines).toContainEqual(expect.stringMatching(/^conclave_jobs\{.*"dead".*\} 3$/));
    expect(lines).toEqual(await shown(control));
  });

  // guarantees.md: clear-finished
  it.each(['hold', 'fail'] as const)(
    'finishes a flow after clearFinished, if a failed dependency has the policy %s',
    async (dependentsIfFailed) => {
      await using world = await World.open({ trace: false });
      const released = open(world, commit);
      const old = released.queue('q');
      await world.run(
        old.enqueueFlow([
          { id: 'other', value: 0 },
          { id: 'charge', value: 0 },
          { id: 'pack', value: 0, dependentsIfFailed },
          { id: 'ship', value: 0, after: ['charge', 'pack'] },
        ]),
      );
      const complete = () => world.run(old.receive().then((job) => job.ack().then(() => job.id)));
      await complete();
      await complete();
      await world.run(old.receive().then((job) => job.fail('no')));
      await world.advance(2_000);
      const queue = (await world.client()).queue('q');
      expect((await queue.get('ship'))?.state).toBe(dependentsIfFailed === 'hold' ? 'held' : 'dead');

      expect(await world.run(queue.clearFinished())).toBe(1);

      expect(await keysIn(world, 'result')).toEqual(['charge']);
      world.compact();
      for (const id of ['pack', 'ship']) await world.run(old.deadLetters.retry(id));
      expect([await complete(), await complete()]).toEqual(['pack', 'ship']);
      await world.run(released.close());
    },
  );
});
