import { inspect } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import type { JobsByState, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';
import { byFormat } from '../../support/queue-format.js';

const hourMs = 3_600_000;

/** Gives a group a job in every state, and a pending next run. Each id is the group and the state. */
async function populate(world: World, queue: Queue, groups: readonly string[]): Promise<void> {
  const add = (group: string, state: string, options = {}): Promise<unknown> =>
    queue.enqueue(state, { id: `${group} ${state}`, group, ...options });
  for (const group of groups) {
    await add(group, 'completed');
    await (await world.run(queue.receive())).ack('result');
    await add(group, 'dead');
    await (await world.run(queue.receive())).fail('no');
    await add(group, 'running');
    await world.run(queue.receive());
    await add(group, 'running', { replace: true });
  }
  for (const group of groups) {
    for (const state of ['ready', 'grouped', 'cancelled']) await add(group, state);
    await queue.cancel(`${group} cancelled`);
    await queue.enqueueFlow([
      { id: `${group} delayed`, value: 0, group, delayMs: hourMs },
      { id: `${group} held`, value: 0, group, after: [`${group} delayed`] },
    ]);
  }
  await world.advance(100);
}

async function twoGroups(world: World): Promise<Queue> {
  const queue = (await world.client()).queue('q', { groupConcurrency: 2 });
  await populate(world, queue, ['a/b', 'a']);
  return queue;
}

const populated = {
  ...byFormat({ ready: 1, grouped: 1 }, { ready: 0, grouped: 2 }),
  delayed: 1,
  held: 2,
  dead: 1,
  running: [{ isOrphan: false }],
};

async function idsIn(queue: Queue, state: keyof JobsByState, limit = 20): Promise<string[]> {
  const ids: string[] = [];
  let after: string | undefined;
  do {
    const page = await queue.jobs({ state, group: 'a', after, limit });
    ids.push(...page.jobs.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  return ids;
}

/** Runs a call once for each of its first requests, and lets another process interfere before that request. */
async function atEachRequest(
  test: (
    world: World,
    queue: Queue,
    race: (call: (slow: Queue) => Promise<unknown>, interfere: () => Promise<unknown>) => Promise<void>,
  ) => Promise<void>,
): Promise<void> {
  for (let step = 0; step < 10; step++) {
    await using world = await World.open();
    const [slow, other] = [await world.client(), await world.client()];
    await test(world, other.queue('q'), async (call, interfere) => {
      world.latency(slow, { replyMs: 100 });
      const calling = call(slow.queue('q'));
      await world.advance(50 + 100 * step);
      await world.run(interfere());
      await world.run(calling);
      world.mend();
      await world.advance(1_000);
    });
  }
}

describe('reading one group', () => {
  it('counts its jobs and lists its running jobs', async () => {
    await using world = await World.open();
    const queue = await twoGroups(world);

    expect(await queue.inspect({ group: 'a' })).toMatchObject({
      ...populated,
      running: [{ id: 'a running' }],
    });
    expect(await queue.inspect({ group: 'c' })).toMatchObject({ ready: 0, held: 0, dead: 0, running: [] });
    expect(await queue.inspect({ group: undefined })).toEqual(await queue.inspect());
  });

  it('reports the pause of the group or of its queue', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const paused = (): Promise<boolean[]> =>
      Promise.all(['a', 'b'].map(async (group) => (await queue.inspect({ group })).isPaused));

    await queue.pause({ group: 'a' });
    expect(await paused()).toEqual([true, false]);
    await queue.pause();
    expect(await paused()).toEqual([true, true]);
  });

  it.each([false, true])('counts a moving job once (compacted: %s)', (isCompacted) =>
    atEachRequest(async (world, queue, race) => {
      await queue.enqueue(0, { id: 'job', group: 'a' });
      const count = async (slow: Queue): Promise<void> => {
        const { ready, grouped, delayed } = await slow.inspect({ group: 'a' });
        expect(ready + grouped + delayed).toBe(1);
      };
      await race(count, async () => {
        await queue.change('job', { delayMs: hourMs });
        if (isCompacted) world.compact();
      });
    }),
  );

  it.each([1, 20])('lists every state in pages of %i', async (limit) => {
    await using world = await World.open();
    const queue = await twoGroups(world);

    expect([await idsIn(queue, 'ready', limit), await idsIn(queue, 'grouped', limit)]).toEqual(
      byFormat([['a ready'], ['a grouped']], [[], ['a ready', 'a grouped']]),
    );
    for (const state of ['delayed', 'running', 'completed', 'cancelled', 'dead'] as const)
      expect(await idsIn(queue, state, limit)).toEqual([`a ${state}`]);
    expect(await idsIn(queue, 'waiting', limit)).toEqual([
      'a ready',
      'a grouped',
      'a delayed',
      'a held',
      'a running',
    ]);
  });

  it('lists its ready jobs in queue order', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { groupConcurrency: 4 });
    for (const [id, priority] of Object.entries({ z: 0, y: 5, x: 0, w: 5 }))
      await queue.enqueue(0, { id, priority, group: 'a' });
    await world.advance(100);

    expect(await idsIn(queue, byFormat('ready', 'grouped'), 1)).toEqual(['y', 'w', 'z', 'x']);
  });

  it('ends a page after about 1,000 jobs of other groups', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueueAll(
      Array.from({ length: 1_600 }, (_, i) => ({
        value: 0,
        id: `${i}`,
        group: i % 750 ? 'b' : 'a',
        delayMs: hourMs + i,
      })),
    );

    expect((await queue.jobs({ state: 'delayed', group: 'c' })).next).toBeDefined();
    expect(await idsIn(queue, 'delayed')).toEqual(['0', '750', '1500']);
  });
});

it('makes etcd visit no ready or grouped job of another group', async () => {
  const costWith = async (others: number): Promise<object> => {
    await using world = await World.open();
    const client = await world.client();
    const groups = ['a', 'a', ...Array.from({ length: others }, (_, i) => `other-${i % 50}`)];
    await (await world.client()).queue('q').enqueueAll(groups.map((group) => ({ value: 0, group })));
    await world.advance(100);
    // The number of slices follows the revision.
    world.allowKeys('padding');
    while (world.revision < 100n) await world.store.put('padding', '');
    const spies = [vi.spyOn(client.store, 'get'), vi.spyOn(client.store, 'txn')];
    const queue = client.queue('q');

    await queue.inspect({ group: 'a' });
    expect(await idsIn(queue, 'waiting')).toHaveLength(2);
    expect(await queue.clear({ group: 'a' })).toBe(2);

    const responses = spies.flatMap(({ mock }) => mock.settledResults.map(({ value }) => value as unknown));
    const counts = [...inspect(responses, { depth: null }).matchAll(/count: (\d+)/g)];
    return { requests: responses.length, keys: counts.reduce((sum, [, count]) => sum + Number(count), 0) };
  };

  expect(await costWith(300)).toEqual(await costWith(1));
});

describe('clearing one group', () => {
  it('removes its waiting jobs and pending next runs, and nothing else', async () => {
    await using world = await World.open();
    const queue = await twoGroups(world);
    await queue.enqueue(0, { id: 'no group' });

    expect(await queue.clear({ group: 'a', olderThanMs: hourMs })).toBe(0);
    expect(await queue.clear({ group: 'a' })).toBe(5);

    expect(await queue.inspect({ group: 'a' })).toMatchObject({
      ...populated,
      ready: 0,
      grouped: 0,
      delayed: 0,
      held: 0,
    });
    expect(await queue.inspect({ group: 'a/b' })).toMatchObject(populated);
    expect(await queue.get('no group')).toMatchObject({ state: 'ready' });
  });

  it.each(['ready', 'grouped', 'delayed', 'next run'])(
    'spares a job that moves to another group: %s',
    (state) =>
      atEachRequest(async (world, queue, race) => {
        const job = { id: 'job', replace: true, group: 'a', ...(state === 'delayed' && { delayMs: hourMs }) };
        if (state === 'grouped') await queue.enqueue(0, { group: 'a' });
        if (state === 'next run') await world.run(Promise.all([queue.enqueue(0, job), queue.receive()]));
        await queue.enqueue(0, job);

        await race(
          (slow) => slow.clear({ group: 'a' }),
          () => queue.enqueue(1, { ...job, group: 'b' }),
        );

        expect((await queue.jobs({ state: 'waiting' })).jobs).toMatchObject([{ id: 'job', group: 'b' }]);
      }),
  );

  it.each([{ group: 'a' }, {}])('removes a job that a pause takes out of its slot: %j', (scope) =>
    atEachRequest(async (_, queue, race) => {
      await queue.enqueue(0, { id: 'job', group: 'a' });

      await race(
        (slow) => slow.clear(scope),
        () => queue.pause({ group: 'a' }),
      );

      expect(await queue.get('job')).toBeUndefined();
    }),
  );
});

describe('the dead letters of one group', () => {
  it.each(['retryAll', 'dropAll'] as const)('are the only ones that list and %s include', async (method) => {
    await using world = await World.open();
    const queue = await twoGroups(world);
    const letters = [];
    for await (const letter of queue.deadLetters.list({ group: 'a' })) letters.push(letter);

    expect(letters).toMatchObject([{ id: 'a dead', group: 'a' }]);
    expect(await queue.deadLetters[method]({ group: 'c' })).toBe(0);
    expect(await queue.deadLetters[method]({ group: 'a' })).toBe(1);
    expect((await queue.jobs({ state: 'dead' })).jobs).toMatchObject([{ id: 'a/b dead' }]);
  });

  it.each(['retryAll', 'dropAll'] as const)('exclude an id that another group reuses during %s', (method) =>
    atEachRequest(async (world, queue, race) => {
      const fail = async (group: string): Promise<void> => {
        await queue.enqueue(0, { id: 'job', replace: true, group });
        await (await queue.receive()).fail('no');
      };
      await world.run(fail('a'));

      await race(
        (slow) => slow.deadLetters[method]({ group: 'a' }),
        () => fail('b'),
      );

      expect(await queue.get('job')).toMatchObject({ state: 'dead', group: 'b' });
    }),
  );
});

it('rejects a missing or misspelled group in a change, before any I/O', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  const calls = world.calls(client).length;
  const mistakes = [
    ...['', undefined, null, 7].map((group) => ({ group })),
    ...['gruop', 'groups', 'Group', 'groupId', 'group_name'].map((name) => ({ [name]: 'a' })),
  ] as never[];

  for (const options of mistakes) {
    await expect(queue.clear(options)).rejects.toThrow(mentioning('group'));
    await expect(queue.deadLetters.retryAll(options)).rejects.toThrow(mentioning('group'));
    await expect(queue.deadLetters.dropAll(options)).rejects.toThrow(mentioning('group'));
  }
  await expect(queue.inspect({ group: '' })).rejects.toThrow(mentioning('group'));
  await expect(queue.deadLetters.list({ group: '' }).next()).rejects.toThrow(mentioning('group'));

  expect(world.calls(client)).toHaveLength(calls);
});
