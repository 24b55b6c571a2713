import { describe, expect, it } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { isFullSize } from '../../support/full-size.js';
import { isRead } from '../requests.js';

interface Deletion {
  /** Creates what `run` deletes. */
  readonly fill: (queue: Queue, ids: readonly string[]) => Promise<unknown>;
  readonly run: (queue: Queue) => Promise<number>;
}

const enqueue = (queue: Queue, ids: readonly string[], options = {}): Promise<unknown> =>
  queue.enqueueAll(ids.map((id) => ({ id, value: id, ...options })));
const finishing = (handler: () => unknown) => async (queue: Queue, ids: readonly string[]) => {
  await enqueue(queue, ids, { attempts: 1 });
  await queue.work(handler, { untilEmpty: true, concurrency: 20, onError: () => {} });
};

const deletions = {
  clear: { fill: enqueue, run: (queue) => queue.clear() },
  'clear of a group': {
    fill: (queue, ids) => enqueue(queue, ids, { group: 'g' }),
    run: (queue) => queue.clear({ group: 'g' }),
  },
  clearFinished: { fill: finishing(() => 'sent'), run: (queue) => queue.clearFinished() },
  dropAll: {
    fill: finishing(() => Promise.reject(new Error('failed'))),
    run: (queue) => queue.deadLetters.dropAll(),
  },
} satisfies Record<string, Deletion>;

const idsOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `job-${i}`);
const ids = idsOf(18); // more than a first page
const deletes = {
  method: 'txn',
  where: (request: RequestTo<'txn'>) => !isRead(request) && isOnQueue(request),
} as const;
const isOnQueue = (request: RequestTo<'txn'>): boolean =>
  request.then.some((op) => op.kind === 'remove' || op.kind === 'txn');

type Quota = 'within quota' | 'over quota' | 'over quota, with a session';
const quotas: readonly Quota[] = ['within quota', 'over quota', 'over quota, with a session'];

interface Scene extends AsyncDisposable {
  readonly world: World;
  readonly queue: Queue;
  readonly operator: Conclave;
  readonly start: () => Promise<number>;
}

async function openScene({ fill, run }: Deletion, quota: Quota, jobs = ids): Promise<Scene> {
  const world = await World.open({ trace: false });
  const [queue, operator] = [(await world.client()).queue('q'), await world.client()];
  await world.run(fill(queue, jobs));
  if (quota === 'over quota, with a session') await operator.mutex('m').run(() => {});
  await world.settle();
  world.engine.noSpace = quota !== 'within quota';
  const close = (): Promise<void> => {
    world.engine.noSpace = false;
    return world[Symbol.asyncDispose]();
  };
  return { world, queue, operator, start: () => run(operator.queue('q')), [Symbol.asyncDispose]: close };
}

async function expectAllDeleted({ world, start }: Scene, label: string): Promise<void> {
  expect(await world.run(start(), { limitMs: 60_000 }), label).toBe(ids.length);
  expect(await world.run(start()), label).toBe(0);
}

describe.each<[string, Deletion]>(Object.entries(deletions))('%s', (_, deletion) => {
  describe.each(quotas)('%s', (quota) => {
    it.each([
      ['dropReply', false],
      ['dropReply', true],
      ...(isFullSize ? [['dropRequest', false] as const, ['dropRequest', true] as const] : []),
    ] as const)(
      'deletes and counts everything after %s of any deletion (silent: %s)',
      async (kind, isSilent) => {
        for (let nth = 1, hasFired = true; hasFired; nth++) {
          await using scene = await openScene(deletion, quota);
          const fault = scene.world[kind](scene.operator, { ...deletes, nth, isSilent });

          await expectAllDeleted(scene, `deletion ${nth}`);

          hasFired = fault.hasFired;
          expect(hasFired || nth > 1).toBe(true);
        }
      },
    );
  });

  describe.each(quotas.slice(0, 2))('%s', (quota) => {
    it('a late duplicate spares later jobs with the same ids', async () => {
      await using scene = await openScene(deletion, quota);
      const { world, queue, operator } = scene;
      const fault = world.repeatRequest(operator, { ...deletes, ms: 10_000 });
      await expectAllDeleted(scene, 'at first');
      world.engine.noSpace = false;

      await world.run(deletion.fill(queue, ids));
      await world.advance(10_000);

      expect(fault.hasFired).toBe(true);
      await expectAllDeleted(scene, 'after the duplicate');
    });

    it('rejects as unknown in an outage that follows a lost response', async () => {
      for (const refuses of [false, true]) {
        await using scene = await openScene(deletion, quota);
        const { world, operator } = scene;
        world.latency(operator, { replyMs: 10 });
        const fault = world.dropReply(operator, deletes);
        const failure = scene.start().catch((error: unknown) => error);
        while (!fault.hasFired) await world.advance(5);

        world.partition(operator, { refuses });

        expect(await world.run(failure, { limitMs: 30_000 })).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
        world.heal(operator);
      }
    });
  });

  it('continues after compactions at any four consecutive requests, and a lost response', async () => {
    for (let first = 0, isReached = true; isReached; first += isFullSize ? 1 : 3) {
      await using scene = await openScene(deletion, 'within quota');
      const { world, operator } = scene;
      world.latency(operator, { replyMs: 10 });
      world.dropReply(operator, deletes);
      let count: unknown;
      const keep = (outcome: unknown): void => void (count = outcome);
      scene.start().then(keep, keep);

      await world.advance(10 * first + 5);
      isReached = count === undefined;
      for (let i = 0; i < 4; i++) {
        await world.store.put('other', '');
        await world.store.remove('other');
        world.compact();
        await world.advance(10);
      }
      await world.advance(5_000);

      expect(count, `from request ${first}`).toBe(ids.length);
    }
  });
});

describe.each(['clearFinished', 'dropAll'] as const)('%s over quota', (name) => {
  it('counts each job once in concurrent calls', async () => {
    await using scene = await openScene(deletions[name], 'over quota');

    const counts = await scene.world.run(Promise.all([scene.start(), deletions[name].run(scene.queue)]));

    expect(counts[0] + counts[1]).toBe(ids.length);
  });

  it('does not count a batch that another process has deleted in part, if its request is lost', async () => {
    await using scene = await openScene(deletions[name], 'over quota');
    const { world, operator } = scene;
    const fault = world.dropRequest(operator, { ...deletes, isSilent: true });
    const count = scene.start();
    await world.advance(100);

    await world.store.remove(`conclave/queue/q/${name === 'dropAll' ? 'dead' : 'result'}/job-0`);

    expect([await world.run(count), fault.hasFired]).toEqual([ids.length - 1, true]);
  });

  it('needs few requests per job, and tries only once to write a receipt', async () => {
    await using scene = await openScene(deletions[name], 'over quota', idsOf(600));
    const { world, operator } = scene;

    expect(await world.run(scene.start())).toBe(600);

    const calls = world.calls(operator);
    expect(calls.filter(({ method }) => method === 'leaseGrant')).toHaveLength(1);
    expect(calls.length).toBeLessThan(60);
  });
});
