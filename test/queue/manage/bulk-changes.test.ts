import { describe, expect, it } from 'vitest';
import { Conclave, type Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { isRead } from '../requests.js';
import { byFormat } from '../../support/queue-format.js';

const hourMs = 3_600_000;
const roundTripMs = 100;

interface Scene extends AsyncDisposable {
  readonly world: World;
  /** The client of the bulk change, which is a round trip away from etcd. */
  readonly operator: Conclave;
  readonly queue: Queue;
  /** Runs `change`, and `interfere` once etcd has served this many of its requests. */
  during(
    change: (queue: Queue) => Promise<number>,
    interfere: () => unknown,
    requests?: number,
  ): Promise<number>;
}

async function openScene(): Promise<Scene> {
  const world = await World.open({ trace: false });
  const [operator, other] = [await world.client(), await world.client()];
  world.latency(operator, { replyMs: roundTripMs });
  return {
    world,
    operator,
    queue: other.queue('q'),
    async during(change, interfere, requests = 1) {
      await world.settle();
      const changing = change(operator.queue('q'));
      changing.catch(() => {});
      await world.advance((requests - 0.5) * roundTripMs);
      await world.run(Promise.resolve(interfere()));
      return world.run(changing);
    },
    [Symbol.asyncDispose]: () => world[Symbol.asyncDispose](),
  };
}

const jobs = (count: number, options: (i: number) => object = () => ({})): { value: number }[] =>
  Array.from({ length: count }, (_, value) => ({ value, ...options(value) }));

async function failNext(queue: Queue, count = 1): Promise<void> {
  for (let i = 0; i < count; i++) await (await queue.receive()).fail('no');
}

async function countWaiting(queue: Queue): Promise<number> {
  const { ready, grouped, delayed, held } = await queue.inspect();
  return ready + grouped + delayed + held;
}

const job = { id: 'job', group: 'a' };
const replace = { ...job, replace: true };
const enqueue = (queue: Queue): Promise<unknown> => queue.enqueue('old', job);
const delay = (queue: Queue): Promise<unknown> => queue.enqueue('old', { ...job, delayMs: hourMs });

/** What exists before a call, and what happens during it, given the result of the first function. */
type Race = (queue: Queue) => Promise<() => Promise<unknown>>;
const race =
  (before: (queue: Queue) => Promise<unknown>, during: (queue: Queue) => Promise<unknown>): Race =>
  async (queue) => {
    await before(queue);
    return () => during(queue);
  };

const running = async (queue: Queue): ReturnType<Queue['receive']> => {
  await enqueue(queue);
  return queue.receive();
};

const later: Record<string, Race> = {
  enqueued: race(async () => {}, enqueue),
  delayed: race(async () => {}, delay),
  'enqueued again after a cancel': race(enqueue, (queue) => queue.cancel('job').then(() => enqueue(queue))),
  replaced: race(enqueue, (queue) => queue.enqueue('new', replace)),
  'replaced by the same value': race(delay, (queue) => queue.enqueue('old', replace)),
  'retried from the dead-letter queue': race(
    (queue) => enqueue(queue).then(() => failNext(queue)),
    (queue) => queue.deadLetters.retry('job'),
  ),
  'retried by the worker that was running it': async (queue) => {
    const delivery = await running(queue);
    return () => delivery.retry({ delayMs: hourMs });
  },
  'requested as a next run': async (queue) => {
    const delivery = await running(queue);
    await queue.enqueue('old', replace);
    return () => queue.enqueue('new', replace).then(() => delivery.ack());
  },
};

const older: Record<string, Race> = {
  'becomes due': race(delay, (queue) => queue.change('job', { delayMs: 0 })),
  'is delayed': race(enqueue, (queue) => queue.change('job', { delayMs: hourMs })),
  'gets another priority': race(enqueue, (queue) => queue.change('job', { priority: 7 })),
  'gets the same priority': race(enqueue, (queue) => queue.change('job', { priority: 0 })),
  'starts as a pending next run': async (queue) => {
    const delivery = await running(queue);
    await queue.enqueue('next', replace);
    return () => delivery.ack();
  },
};

// guarantees.md: bulk-changes
describe.each([{}, { group: 'a' }])('clear(%j)', (scope) => {
  const clear = (queue: Queue): Promise<number> => queue.clear(scope);

  async function stateAfter(prepare: Race, requests: number, { isCompacted = false } = {}): Promise<unknown> {
    await using scene = await openScene();
    const { world, queue } = scene;
    const interfere = await world.run(prepare(queue));
    await scene.during(clear, () => interfere().then(() => isCompacted && world.compact()), requests);
    await world.advance(1_000);
    return (await queue.get('job'))?.state;
  }

  it.each(Object.entries(later))('keeps a job that is %s after any of its requests', async (_, prepare) => {
    for (let requests = 1; requests <= 9; requests++)
      for (const isCompacted of [false, true])
        if (!isCompacted || prepare !== later['retried by the worker that was running it'])
          expect(await stateAfter(prepare, requests, { isCompacted }), `${requests}`).toMatch(
            /ready|grouped|delayed/,
          );
  });

  it.each(Object.entries(older))('removes a job that %s after any of its requests', async (_, prepare) => {
    for (let requests = 1; requests <= 9; requests++)
      expect((await stateAfter(prepare, requests)) ?? 'completed', `${requests}`).toBe('completed');
  });

  it('removes a job that moves behind the scan during a compaction', async () => {
    await using scene = await openScene();
    const { world, queue } = scene;
    await queue.enqueueAll([
      { value: 0, group: 'a' },
      { value: 1, ...job },
    ]);

    const moveBack = (): Promise<unknown> =>
      queue.change('job', { delayMs: hourMs }).then(() => world.compact());

    expect(await scene.during(clear, moveBack, 2)).toBe(2);
  });
});

// guarantees.md: bulk-changes
describe('clear', () => {
  const clear = (queue: Queue): Promise<number> => queue.clear();

  it('keeps a job that gets a new value during the call', async () => {
    await using scene = await openScene();
    await enqueue(scene.queue);

    expect(await scene.during(clear, () => scene.queue.change('job', { value: 'new' }))).toBe(0);
    expect(await scene.queue.get('job')).toMatchObject({ value: 'new' });
  });

  it('keeps a next run that is requested during the call', async () => {
    await using scene = await openScene();
    const { queue } = scene;
    await running(queue);
    await queue.enqueue('old', replace);

    expect(await scene.during(clear, () => queue.enqueue('new', replace))).toBe(0);
    expect(await queue.inspect()).toMatchObject({ held: 1 });
  });

  it('removes a job that completes a step and returns to the queue during the call', async () => {
    await using scene = await openScene();
    await enqueue(scene.queue);

    const removed = await scene.during(clear, async () => {
      const delivery = await scene.queue.receive();
      await delivery.step('first', () => 1);
      await delivery.retry({ delayMs: hourMs });
    });

    expect(removed).toBe(1);
  });

  it.each([
    ['ready', {}, 0],
    ['delayed', { delayMs: hourMs }, 0],
    ['grouped', { group: 'a' }, 0],
    ['ready', {}, 3],
  ])('ends while a faster producer adds %s jobs (%j, %i compactions)', async (_, options, compactions) => {
    await using scene = await openScene();
    const { world, queue } = scene;
    await queue.enqueueAll(jobs(100, () => options));
    let removed: number | undefined;
    void scene.operator
      .queue('q')
      .clear()
      .then((count) => (removed = count));

    let rounds = 0;
    for (; removed === undefined && rounds < 100; rounds++) {
      await world.advance(roundTripMs / 2);
      await queue.enqueueAll(jobs(30, () => options));
      if (rounds < compactions) world.compact();
    }

    expect([removed, await countWaiting(queue)]).toEqual([100, 30 * rounds]);
  });

  it('follows a job that moved while the response to its removal was lost', async () => {
    await using scene = await openScene();
    const { world, queue, operator } = scene;
    await queue.enqueueAll([{ value: 0 }, { id: 'job', value: 1 }]);
    world.dropReply(operator, { method: 'txn', where: (request) => !isRead(request) });

    // The sixth request reads a body, and the next one removes the jobs.
    expect(await scene.during(clear, () => queue.change('job', { delayMs: hourMs }), 6)).toBe(2);
    expect(await countWaiting(queue)).toBe(0);
  });

  it('stops if etcd is replaced, where later jobs have lower revisions', async () => {
    await using old = await World.open();
    await using replacement = await World.open();
    for (let i = 0; i < 20; i++) await old.store.put('other', '');
    await old.store.remove('other');
    const queue = (await replacement.client()).queue('q');
    await enqueue(queue);
    const [{ transport, runtime }, { transport: next }] = [old.peer(), replacement.peer()];
    const first = transport.unary.bind(transport);
    let requests = 0;
    transport.unary = (...args) => (requests++ === 0 ? first(...args) : next.unary(...args));
    await using operator = Conclave.over(transport, { runtime });

    await expect(old.run(clear(operator.queue('q')))).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('restored') as unknown,
    });
    expect(await countWaiting(queue)).toBe(1);
  });

  it('keeps later jobs while etcd is over quota', async () => {
    await using scene = await openScene();
    const { world, queue } = scene;
    await queue.enqueueAll(jobs(50));

    const fill = (): Promise<unknown> => enqueue(queue).then(() => (world.engine.noSpace = true));

    expect(await scene.during(clear, fill)).toBe(50);
    world.engine.noSpace = false;
    expect(await queue.get('job')).toMatchObject({ state: byFormat('ready', 'grouped') });
  });

  it('removes a chain of jobs without dead-lettering a dependent', async () => {
    await using scene = await openScene();
    const { world, queue } = scene;
    const ids = Array.from({ length: 100 }, (_, i) => `${100 + i}`);
    await queue.enqueueFlow(
      ids.map((id, i) => ({
        id,
        value: 0,
        after: ids.slice(Math.max(0, i - 1), i),
        dependentsIfFailed: 'fail' as const,
      })),
    );
    const kinds: string[] = [];
    const stop = new AbortController();
    const watching = (async () => {
      for await (const { kind } of queue.events({ signal: stop.signal })) kinds.push(kind);
    })().catch(() => {});

    expect(await scene.during(clear, () => {})).toBe(100);

    await world.advance(1_000);
    stop.abort();
    await watching;
    expect(new Set(kinds)).toEqual(new Set(['watching', 'cancelled']));
  });

  it('dead-letters a later dependent of a job that it removes', async () => {
    await using scene = await openScene();
    const { world, queue } = scene;
    await enqueue(queue);
    const flow = [
      { ...job, value: 'old' },
      { id: 'dependent', value: 0, after: ['job'] },
    ];

    expect(await scene.during(clear, () => queue.enqueueFlow(flow))).toBe(1);

    await world.advance(1_000);
    expect(await queue.get('dependent')).toMatchObject({ state: 'dead' });
  });
});

// guarantees.md: bulk-changes
describe.each(['retryAll', 'dropAll'] as const)('%s', (method) => {
  const change = (queue: Queue): Promise<number> => queue.deadLetters[method]();
  const addDead = async (queue: Queue, ids: readonly string[]): Promise<void> => {
    await queue.enqueueAll(ids.map((id) => ({ id, value: 0, reuseId: true, priority: 9 })));
    await failNext(queue, ids.length);
  };
  const ids = Array.from({ length: 40 }, (_, i) => `job-${100 + i}`);

  it.each([false, true])('leaves jobs that die during the call (compacted: %s)', async (isCompacted) => {
    await using scene = await openScene();
    const { world, queue } = scene;
    await world.run(addDead(queue, ids));
    const again = ['job-100', 'job-139', 'later'];

    const count = await scene.during(change, () =>
      addDead(queue, again).then(() => isCompacted && world.compact()),
    );

    expect(count).toBe(38);
    expect((await queue.jobs({ state: 'dead' })).jobs.map(({ id }) => id)).toEqual(again);
  });

  it('ends while jobs die faster than it handles them', async () => {
    await using scene = await openScene();
    const { world, queue } = scene;
    await world.run(addDead(queue, ids));
    let count: number | undefined;
    void change(scene.operator.queue('q')).then((changed) => (count = changed));

    for (let round = 100; count === undefined && round < 130; round++) {
      await world.advance(roundTripMs / 2);
      await addDead(
        queue,
        ids.slice(0, 10).map((id) => `later-${round}-${id}`),
      );
    }

    expect(count).toBe(40);
  });
});

it('dropAll keeps a later dead letter that it reads after a compaction', async () => {
  await using scene = await openScene();
  const { world, queue } = scene;
  await queue.enqueueAll(jobs(20, (i) => ({ id: i })));
  await world.run(failNext(queue, 20));
  const failLater = (): Promise<unknown> =>
    enqueue(queue)
      .then(() => failNext(queue))
      .then(() => world.compact());

  expect(await scene.during((slow) => slow.deadLetters.dropAll(), failLater)).toBe(20);
});

it('retryAll leaves a job that it has read and that has died again', async () => {
  await using scene = await openScene();
  const { world, queue } = scene;
  await world.run(enqueue(queue).then(() => failNext(queue)));
  const failAgain = (): Promise<void> => queue.deadLetters.retry('job').then(() => failNext(queue));

  expect(await scene.during((slow) => slow.deadLetters.retryAll(), failAgain)).toBe(0);
});
