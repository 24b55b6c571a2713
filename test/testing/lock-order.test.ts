import { describe, expect, it, vi } from 'vitest';
import { type Conclave, type Hold, ignoreEnclosingHolds } from '../../src/index.js';
import { DeadlockError, LockOrderError, Random, World } from '../../src/testing/index.js';

type Scenario = (client: Conclave, world: World) => Promise<unknown>;
/** Runs `work` under some hold. */
type Under = (client: Conclave, work: () => Promise<void>) => Promise<unknown>;

/** Returns the message of the LockOrderError, if there is one. */
async function reportOf(scenario: Scenario): Promise<string | undefined> {
  try {
    await using world = await World.open({ checkLockOrder: true, trace: false });
    await world.run(scenario(await world.client(), world));
  } catch (error) {
    if (!(error instanceof LockOrderError)) throw error;
    return error.message;
  }
  return undefined;
}

async function nest(client: Conclave, ...[first, ...rest]: (Under | string)[]): Promise<void> {
  const work = (): Promise<void> => nest(client, ...rest);
  await (typeof first === 'string' ? client.mutex(first).run(work) : first?.(client, work));
}

/** Runs the nestings sequentially. */
const orders =
  (...nestings: (Under | string)[][]): Scenario =>
  async (client) => {
    for (const nesting of nestings) await nest(client, ...nesting);
  };
const holding =
  (acquire: (client: Conclave) => Promise<Hold | undefined>): Under =>
  async (client, work) => {
    await using _ = await acquire(client);
    await work();
  };
const read: Under = (client, work) => client.rwLock('x').read.run(work);
const write: Under = (client, work) => client.rwLock('x').write.run(work);
const permits =
  (count: number): Under =>
  (client, work) =>
    client.semaphore('x', { limit: 3 }).run(work, { permits: count });
const multi =
  (...names: string[]): Under =>
  (client, work) =>
    client.multiLock(names).run(work);
const reentrant: Under = (client, work) => client.mutex('x', { reentrant: true }).run(work);
const tried = holding((client) => client.mutex('x').tryAcquire());
const upgraded: Under = (client, work) => client.rwLock('x').read.run((hold) => hold.tryUpgrade().then(work));
const downgraded = holding(async (client) => (await client.rwLock('x').write.acquire()).downgrade());
const elsewhere: Under = (client, work) => client.inNamespace('other').mutex('x').run(work);

const kinds: Record<string, Under> = {
  run: (client, work) => client.mutex('x').run(work),
  'await using': holding((client) => client.mutex('x').acquire()),
  'a timeout': holding((client) => client.mutex('x').acquire({ timeoutMs: 5 })),
  'a promise chain': (client, work) =>
    client
      .mutex('x')
      .acquire()
      .then((hold) => work().finally(() => hold.release())),
  'a helper that returns a release function': async (client, work) => {
    const lock = async (): Promise<() => Promise<void>> => {
      await client.store.get('before');
      const hold = await client.mutex('x').acquire();
      await client.store.get('after');
      return () => hold.release();
    };
    const unlock = await lock();
    await Promise.all([work(), client.store.get('beside')]);
    await unlock();
  },
  'a helper that returns another acquisition': async (client, work) => {
    let first: Hold | undefined;
    const lockBoth = async (): Promise<Hold> => {
      first = await client.mutex('x').acquire();
      return client.mutex('y').acquire();
    };
    await (await lockBoth()).release();
    await work();
    await first?.release();
  },
  'a child session': async (client, work) => {
    await using child = await client.withSession();
    await child.mutex('x').run(work);
  },
  'another namespace': elsewhere,
  'a write lock': write,
  'two of three permits': permits(2),
  'a semaphore with a stored limit': async (client, work) => {
    await client.semaphore('x').resize(1);
    await client.semaphore('x').run(work);
  },
  'a multi-lock': multi('x', 'y'),
  once: (client, work) => client.once('x', () => work().then(() => 1)),
  campaign: holding((client) => client.election('x').campaign('me')),
  lead: async (client, work) => {
    const stop = new AbortController();
    await client.election('x').lead(() => work().then(() => stop.abort()), { signal: stop.signal });
  },
  shards: async (client, work) => {
    const stop = new AbortController();
    await client
      .group('x')
      .shards(1)
      .run(() => work().then(() => stop.abort()), { signal: stop.signal });
  },
};

describe.each(Object.entries(kinds))('with %s', (name, x) => {
  it('reports opposite orders, each starting with a call site of the application', async () => {
    const report = await reportOf(orders([x, 'a'], ['a', x]));
    expect(report?.match(/(held|requested) .*\n +at .*lock-order\.test\.ts/g)).toHaveLength(
      name === 'shards' ? 2 : 4,
    );
  });

  it('accepts one order, and locks that are not nested', async () => {
    expect(await reportOf(orders(['a', x], [x], ['a'], ['a', x]))).toBeUndefined();
  });
});

it.each<[string, Scenario]>([
  ['a cycle of four', orders(['a', 'b'], ['c', 'd'], ['b', 'c'], ['d', 'a'])],
  ['a reader and a writer', orders([read, 'a'], ['a', write])],
  ['an upgraded reader', orders([upgraded, 'a'], ['a', read])],
  ['an outer tryAcquire', orders([tried, 'a'], ['a', 'x'])],
  ['one name of a multi-lock', orders([multi('x', 'y'), 'a'], ['a', 'y'])],
  ['orders under a shared outer lock', orders([read, 'a', 'b'], [read, 'b', 'a'])],
  ['an order that once lacks the outer lock', orders(['g', 'a', 'b'], ['g', 'b', 'a'], ['a', 'b'])],
  [
    'a cycle beside a protected one',
    orders(['g', 'a', 'b'], ['g', 'b', 'c'], ['a', 'd'], ['d', 'b'], ['c', 'a']),
  ],
  [
    'a real deadlock of two clients whose errors are caught',
    async (client, world) => {
      const hurried = (name: string): Under =>
        holding((each) => each.mutex(name).acquire({ timeoutMs: 100 }));
      const other = await world.client();
      await Promise.allSettled([nest(client, 'a', hurried('b')), nest(other, 'b', hurried('a'))]);
    },
  ],
  [
    'orders after the test has acquired a lock for another client',
    async (client, world) => {
      await (await world.client()).mutex('setup').acquire();
      await nest(client, 'a', 'b');
      await nest(client, 'b', 'a');
    },
  ],
  [
    'an order whose inner lock the test holds on another client',
    async (client, world) => {
      const other = await world.client();
      const hold = await other.mutex('b').acquire();
      await Promise.all([nest(client, 'a', 'b'), world.sleep(other, 1_000).then(() => hold.release())]);
      await nest(client, 'b', 'a');
    },
  ],
  [
    'an order across a client and its child',
    async (client) => {
      await using child = await client.withSession({ ttlMs: 5_000 });
      await client.mutex('a').run(() => nest(child, 'b'));
      await nest(client, 'b', 'a');
    },
  ],
  [
    'the locks of job handlers',
    async (client, world) => {
      const queue = client.queue<string[]>('q');
      void queue.work(({ value }) => nest(client, ...value));
      await queue.enqueue(['a', 'b']);
      await queue.enqueue(['b', 'a']);
      await world.sleep(client, 1_000);
    },
  ],
])('reports %s', async (_, scenario) => {
  expect(await reportOf(scenario)).toContain('in the same order everywhere');
});

it.each<[string, Scenario]>([
  ['the names of multi-locks', orders([multi('a', 'b')], [multi('b', 'a')])],
  ['reentry', orders([reentrant, 'a', reentrant], [reentrant, 'a'])],
  ['an inner tryAcquire', orders(['x', 'a'], ['a', tried])],
  [
    'an inner timeoutMs of 0',
    orders(['x', 'a'], ['a', holding((client) => client.mutex('x').acquire({ timeoutMs: 0 }))]),
  ],
  [
    'a once that cannot wait',
    orders([kinds['once']!, 'a'], ['a', (client) => client.once('x', () => 1, { timeoutMs: 0 })]),
  ],
  ['a common outer lock', orders(['g', 'a', 'b'], ['g', 'b', 'a'])],
  ['an outer lock that two of three orders share', orders(['g', 'a', 'b'], ['g', 'b', 'c'], ['c', 'a'])],
  ['readers', orders([read, 'a'], ['a', read])],
  ['a downgraded writer', orders([downgraded, 'a'], ['a', read])],
  ['permits that fit together', orders([permits(1), 'a'], ['a', permits(2)])],
  ['equal names in different namespaces', orders(['x', 'a'], ['a', elsewhere])],
  ['ignoreEnclosingHolds', orders(['a', 'b'], ['b', (_, work) => ignoreEnclosingHolds(work), 'a'])],
  [
    'tasks that start the holder, start beside it, or are woken by it',
    async (client, world) => {
      await nest(client, 'b', 'a');
      const { promise: woken, resolve: wake }: PromiseWithResolvers<void> = Promise.withResolvers();
      const holder = async (): Promise<void> => {
        await using _ = await client.mutex('a').acquire();
        wake();
        await world.sleep(client, 100);
      };
      const lockAfter = (event: Promise<void>): Promise<void> => event.then(() => nest(client, 'b'));
      const tasks = Promise.all([holder(), lockAfter(woken), lockAfter(world.sleep(client, 10))]);
      await lockAfter(world.sleep(client, 20));
      await tasks;
    },
  ],
  [
    'a handler of a job that a holder enqueued',
    async (client, world) => {
      await nest(client, 'b', 'a');
      void client.queue('q').work(() => nest(client, 'b'));
      await using _ = await client.mutex('a').acquire();
      await client.queue('q').enqueue('job');
      await world.advance(1_000);
    },
  ],
  [
    'the locks that a test holds on another client to make the application wait',
    async (client, world) => {
      const other = await world.client();
      for (const name of ['a', 'b']) {
        const hold = await other.mutex(name).acquire();
        const waiting = nest(client, 'a', 'b');
        await world.sleep(other, 1_000);
        await hold.release();
        await waiting;
      }
    },
  ],
  [
    'the hold of a crashed client',
    async (client, world) => {
      await nest(client, 'b', 'a');
      const other = await world.client();
      await other.mutex('a').acquire();
      world.crash(other);
      await nest(client, 'b');
    },
  ],
  [
    'a lost hold, which still protects the orders under it',
    async (client, world) => {
      await orders(['g', 'a', 'b'], ['c', 'x'])(client, world);
      const other = await world.client();
      await other.multiLock(['g', 'x']).acquire();
      await world.expireSession(other);
      await orders(['b', 'a'], ['c'])(other, world);
    },
  ],
  [
    'many locks in a sorted order',
    async (client) => {
      for (let i = 30; i >= 0; i--) for (let j = 1; j <= 4; j++) await nest(client, `${i}`, `${i + j}`);
    },
  ],
])('does not report %s', async (_, scenario) => {
  expect(await reportOf(scenario)).toBeUndefined();
});

it('sees no order between shards whose requests wait for each other', async () => {
  const report = await reportOf(async (client, world) => {
    // An order from any shard to the last one, which has to wait for a slot, would complete a cycle.
    for (let shard = 0; shard < 64; shard++) await nest(client, 'x/shards/64', `x/shards/${shard}`);
    const work = vi.fn((_: number, { signal }: Pick<Hold, 'signal'>) =>
      world.sleep(client, 1_000, { signal }),
    );
    void client.group('x').shards(65).run(work);
    await world.sleep(client, 900);
    expect(work).toHaveBeenCalledTimes(65);
  });
  expect(report).toBeUndefined();
});

it('keeps worlds apart, and is off by default', async () => {
  const first = await World.open({ checkLockOrder: true });
  const second = await World.open({ checkLockOrder: true });
  await using unchecked = await World.open();
  const [one, two] = [await first.client(), await second.client()];
  await Promise.all([nest(one, 'a', 'b'), nest(two, 'b', 'a')]);
  await nest(one, 'a', () => nest(two, 'b'));
  await orders(['a', 'b'], ['b', 'a'])(await unchecked.client(), unchecked);
  await second[Symbol.asyncDispose]();
  await nest(one, 'b', 'a');
  await expect(first[Symbol.asyncDispose]()).rejects.toThrow(LockOrderError);
});

it('explains a deadlock that is still in progress', async () => {
  const world = await World.open({ checkLockOrder: true });
  const client = await world.client();
  const both = Promise.allSettled([nest(client, 'a', 'b'), nest(client, 'b', 'a')]);
  await expect(world.run(both, { limitMs: 100 })).rejects.toThrow(DeadlockError);
  await expect(world[Symbol.asyncDispose]()).rejects.toThrow(LockOrderError);
});

it('does not change the run', async () => {
  const hashOf = async (checkLockOrder: boolean): Promise<string> => {
    await using world = await World.open({ checkLockOrder });
    const client = await world.client();
    await world.run(Promise.all([read, write, permits(2), reentrant].map((x) => nest(client, x, 'a'))));
    return world.traceHash();
  };
  expect(await hashOf(true)).toBe(await hashOf(false));
});

it('rejects an option that is not a boolean', () => {
  // @ts-expect-error: JavaScript callers can pass anything
  expect(() => World.open({ checkLockOrder: 'false' })).toThrow('checkLockOrder must be true or false');
});

interface Step {
  readonly name: string;
  readonly mode: 'read' | 'write';
  readonly waits: boolean;
}

/** Tries every set of positions in the programs, for tasks that can coexist and are all blocked. */
function canDeadlock(programs: Step[][]): boolean {
  type Task = { held: Step[]; next: Step };
  const blocks = ({ held }: Task, step: Step): boolean =>
    held.some(({ name, mode }) => name === step.name && [mode, step.mode].includes('write'));
  const positions = programs.flatMap((steps) => steps.map((next, i) => ({ held: steps.slice(0, i), next })));
  const states: Task[][] = [[]];
  for (const task of positions.filter(({ held, next }) => held.length > 0 && next.waits)) {
    const possible = states.filter(
      (state) => !state.some((other) => task.held.some((step) => blocks(other, step))),
    );
    states.push(...possible.map((state) => [...state, task]));
  }
  return states.slice(1).some((state) => state.every(({ next }) => state.some((task) => blocks(task, next))));
}

it('agrees with a brute-force search on random programs', async () => {
  const seeds = 100;
  let deadlocks = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const random = new Random(seed);
    const programs = Array.from({ length: 5 }, () =>
      [...new Set(Array.from({ length: 3 }, () => `lock-${random.uint32() % 5}`))].map((name): Step => ({
        name,
        mode: random.next() < 0.3 ? 'read' : 'write',
        waits: random.next() < 0.9,
      })),
    );
    const report = await reportOf(async (client, world) => {
      const under = ({ name, mode, waits }: Step): Under => {
        const lock = client.rwLock(name)[mode];
        if (waits && random.next() < 0.5) return (_, work) => lock.run(work);
        return holding(() => (waits ? lock.acquire() : lock.tryAcquire()));
      };
      await orders(...programs.map((steps) => steps.map(under)))(client, world);
    });
    expect(report !== undefined, `seed ${seed}`).toBe(canDeadlock(programs));
    if (report) deadlocks++;
  }
  expect(Math.min(deadlocks, seeds - deadlocks)).toBeGreaterThan(seeds / 5);
});
