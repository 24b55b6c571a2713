// These tests share a file because building the library that counts its steps takes longer than they do.
import { createRequire } from 'node:module';
import { describe, expect, it } from 'vitest';
import type { Conclave, Queue } from '../../src/index.js';
import { kvsOf, type OpResult } from '../../src/store/model/results.js';
import type { World } from '../../src/testing/index.js';

const { loadInstrumented } = (await import(
  createRequire(import.meta.url).resolve('../../bench/size/instrument.js')
)) as {
  loadInstrumented: (
    count: (file: number, steps?: number) => void,
  ) => Promise<{ library: { World: typeof World } }>;
};

/** The steps of all clients, and the keys that etcd has returned to them. */
const total = { steps: 0, keys: 0 };
const { library } = await loadInstrumented((_, steps = 1) => void (total.steps += steps));

async function openWorld(): Promise<World> {
  const world = await library.World.open({ trace: false });
  const execute = world.engine.execute.bind(world.engine);
  world.engine.execute = (method, request) => {
    const { steps } = total;
    const response = execute(method, request);
    const { kvs = [], responses = [] } = response as { kvs?: unknown[]; responses?: OpResult[] };
    total.keys += kvs.length + kvsOf(responses).length;
    total.steps = steps; // the engine shares some helpers with the client
    return response;
  };
  return world;
}

async function costOf(work: () => Promise<unknown>): Promise<typeof total> {
  const { steps, keys } = total;
  await work();
  return { steps: total.steps - steps, keys: total.keys - keys };
}

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

describe('the cost per participant in one process hardly grows with their number', () => {
  type AddWaiters = (client: Conclave, count: number, world: World) => Promise<unknown>;

  async function holdTogether(holds: readonly Promise<{ release(): Promise<unknown> }>[]): Promise<void> {
    await Promise.all((await Promise.all(holds)).map((hold) => hold.release()));
  }

  const workloads: Record<string, AddWaiters> = {
    'readers of a read/write lock': (client, count) =>
      holdTogether(times(count, () => client.rwLock('r').read.acquire())),

    'reentrant holds with maxHoldMs': (client, count) => {
      const mutex = client.mutex('m', { reentrant: true });
      return mutex.run(() => holdTogether(times(count, () => mutex.acquire({ maxHoldMs: 60_000 }))));
    },

    'holders of a semaphore': async (client, limit, world) => {
      world.allowKeys('conclave/semaphore/');
      await holdTogether(times(limit, () => client.semaphore('s', { limit }).acquire()));
    },

    'candidates of an election': (client, count) =>
      Promise.all(times(count, async () => (await client.election('e').campaign('candidate')).resign())),

    'tasks that arrive at a latch and wait': async (client, count) => {
      const latch = client.latch('l', { count });
      const waiting: Promise<void>[] = [];
      for (let i = 0; i < count; i++) {
        await latch.arrive();
        waiting.push(latch.wait());
      }
      await Promise.all(waiting);
      await latch.reset();
    },

    'waiters at a gate while other keys change': async (client, count) => {
      await client.gate('g').close();
      const waiting: Promise<void>[] = [];
      for (let i = 0; i < count; i++) {
        await client.mutex('other').run(() => {});
        waiting.push(client.gate('g').wait());
      }
      await client.gate('g').open();
      await Promise.all(waiting);
    },
  };

  async function costWith(count: number, addWaiters: AddWaiters): Promise<typeof total> {
    await using world = await openWorld();
    const client = await world.client();
    await client.mutex('warm-up').run(() => {});
    // Without latency and turns, the number of microtasks on each path would decide which events arrive together.
    world.latency(client, { requestMs: 1, replyMs: 1 });
    const { runtime } = client.store;
    runtime.afterArrivals = (callback) => void runtime.setTimer(1, callback);
    return await costOf(() => world.run(addWaiters(client, count, world)));
  }

  it.each(Object.entries(workloads))('for %s', async (name, addWaiters) => {
    const [few, many] = [await costWith(50, addWaiters), await costWith(150, addWaiters)];

    expect(many.keys).toBeLessThanOrEqual(4 * few.keys);
    // The rule of a lock inspects the older tickets once.
    const stepsPerPair = (many.steps / 150 - few.steps / 50) / 100;
    expect(stepsPerPair).toBeLessThan(/lock|semaphore/.test(name) ? 6 : 1);
  });

  // Every yield compares the ranks of all candidates, so this counts only keys.
  it('in the keys that are read by candidates that yield', async () => {
    const yieldAll: AddWaiters = async (client, count, world) => {
      const election = client.election('e');
      const leadership = await election.campaign('leader');
      const lead = async (priority: number): Promise<void> => {
        await (await election.campaign('candidate', { priority })).resign();
      };
      const leading = times(count, () => lead(0));
      await world.sleep(client, 1_000);
      leading.push(lead(1));
      await world.sleep(client, 1_000);
      await Promise.all([leadership.resign(), ...leading]);
    };

    const [few, many] = [await costWith(50, yieldAll), await costWith(150, yieldAll)];

    expect(many.keys).toBeLessThanOrEqual(4 * few.keys);
  });
});

describe('an unused concurrency costs nothing', () => {
  type Work = (queue: Queue, options: { concurrency: number; signal: AbortSignal }) => Promise<void>;

  it.each<[string, Work]>([
    ['for work', (queue, options) => queue.work(() => {}, options)],
    ['with prefetch', (queue, options) => queue.work(() => {}, { ...options, prefetch: 1 })],
    ['for batches', (queue, options) => queue.workBatches(() => {}, options)],
    [
      'under a stored limit',
      async (queue, options) => {
        await queue.setLimits({ concurrency: options.concurrency });
        await queue.work(() => {}, options);
      },
    ],
  ])('%s', async (name, work) => {
    async function stepsWith(concurrency: number): Promise<{ all: number; toStop: number }> {
      await using world = await openWorld();
      const queue = (await world.client()).queue('q');
      const stop = new AbortController();
      const before = total.steps;
      const working = work(queue, { concurrency, signal: stop.signal });
      // Jobs that arrive sequentially must not add runners either. A prefetch first waits behind all spare runners.
      const jobs = name === 'with prefetch' ? 150 : 20;
      for (let i = 0; i < jobs; i++) await world.run(Promise.all([queue.enqueue(i), world.advance(10)]));
      const { steps: toStop } = await costOf(() => {
        stop.abort();
        return world.run(working);
      });
      return { all: total.steps - before, toStop };
    }

    const [few, many] = [await stepsWith(105), await stepsWith(2_000)];

    expect(many.all).toBeLessThan(1.1 * few.all);
    expect(many.toStop).toBeLessThan(1.1 * few.toStop);
  });
});

it('waiting receivers start and stop in linear time', async () => {
  async function stepsFor(count: number): Promise<number> {
    await using world = await openWorld();
    const queue = (await world.client()).queue('q');
    const stop = new AbortController();
    const receive = (): Promise<unknown> => queue.receive({ signal: stop.signal }).catch(() => {});
    const first = receive();
    await world.advance(100); // the others join a consumer that is idle
    const { steps } = await costOf(async () => {
      const others = times(count, receive);
      await world.settle();
      stop.abort();
      await world.run(Promise.all([first, ...others]));
    });
    return steps;
  }

  expect(await stepsFor(1_000)).toBeLessThan(5.5 * (await stepsFor(200)));
});

it('a change to one setting costs about the same among 100 and 2,000 settings', async () => {
  async function stepsAmong(count: number): Promise<number> {
    await using world = await openWorld();
    const settings = (await world.client()).settings('s');
    for (let i = 0; i < count; i++) await world.store.put(`${settings.prefix}${i}`, '0');
    const changes = settings.changes();
    await world.run(changes.next());
    const { steps } = await costOf(async () => {
      for (let i = 0; i < 10; i++)
        await world.run(Promise.all([world.store.put(`${settings.prefix}${i}`, '1'), changes.next()]));
    });
    await changes.return();
    return steps;
  }

  expect(await stepsAmong(2_000)).toBeLessThan(1.5 * (await stepsAmong(100)));
});

it('a new limit keeper decodes the tokens of a wide group in linear time', async () => {
  async function stepsFor(concurrency: number): Promise<number> {
    await using world = await openWorld();
    const queue = (await world.client()).queue('q');
    await queue.setLimits({ group: 'wide', concurrency, rate: { max: 1_000, perMs: 3_600_000 } });
    await world.run(queue.enqueueAll(times(concurrency, (value) => ({ value, group: 'wide' }))));
    await world.advance(1_000);
    await queue.pause();
    void (await world.client()).queue('q').work(() => {});
    return (await costOf(() => world.advance(1_000))).steps;
  }

  expect(await stepsFor(200)).toBeLessThan(4 * (await stepsFor(50)));
});

it('dependent jobs are applied over several turns when a watch catches up', async () => {
  async function stepsInFirstTurns(count: number): Promise<number> {
    await using world = await openWorld();
    const maintainer = await world.client();
    await maintainer.queue('q').schedule('s', { everyMs: 86_400_000 });
    await world.advance(1_000);
    world.pause(maintainer);
    const dependents = times(count, (i) => ({ id: `${i}`, value: 0, after: ['first'] }));
    await world.run(
      (await world.client()).queue('q').enqueueFlow([{ id: 'first', value: 0 }, ...dependents]),
    );
    maintainer.store.runtime.untilLoopTurns = () => world.sleep(maintainer, 1);
    world.resume(maintainer);
    const { steps } = await costOf(() => world.advance(2));
    await world.advance(2_000);
    return steps;
  }

  expect(await stepsInFirstTurns(400)).toBeLessThan(2 * (await stepsInFirstTurns(100)));
});

describe('cron expressions', () => {
  it('of concurrent schedules are no longer parsed once the event loop is busy', async () => {
    await using world = await openWorld();
    const client = await world.client();
    // An expression that never fires is rejected as soon as it has been parsed.
    const rejected: unknown[] = [];
    const schedule = (i: number) =>
      client
        .queue('q')
        .schedule(`${i}`, '0 0 30 2 *')
        .catch((error: unknown) => rejected.push(error));
    const { steps } = await costOf(() => schedule(0));
    const busyAt = total.steps + 5 * steps;
    const nextTurn = world.sleep(client, 1);
    client.store.runtime.untilLoopTurns = () => (total.steps < busyAt ? undefined : nextTurn);
    rejected.length = 0;

    const calls = Promise.all(times(50, schedule));

    await world.settle();
    expect(rejected.length).toBeGreaterThan(0);
    expect(rejected.length).toBeLessThanOrEqual(5);
    await world.run(calls);
    expect(rejected).toEqual(times(50, (): unknown => expect.any(RangeError)));
  });

  it('that never fire cost a search of 30 years', async () => {
    await using world = await openWorld();
    const queue = (await world.client()).queue('q');

    const { steps } = await costOf(() =>
      expect(queue.schedule('s', '0 0 30 2 *')).rejects.toThrow(RangeError),
    );

    expect(steps).toBeLessThan(40_000);
  });

  it.each([
    ['* * * 1 * *', '2026-10-20T00:00:00Z', '2026-10-01T21:59:59Z'],
    ['* * 2 * * *', '2026-10-25T01:30:00Z', '2026-10-25T00:59:59Z'],
  ])('such as %s cost nothing per missed occurrence', async (cron, now, last) => {
    await using world = await openWorld();
    const [early, late] = [await world.client(), await world.client()];
    world.jumpWall(early, Date.parse('2026-09-15T12:00:00Z') - world.wallNow());
    await early.queue('q').schedule('s', { cron, timeZone: 'Europe/Berlin' });
    await world.run(early.close());
    world.jumpWall(late, Date.parse(now) - world.wallNow());
    const fired: unknown[] = [];

    void late.queue('q').work((job) => void fired.push(job.id));
    const { steps } = await costOf(() => world.advance(1_000));

    expect(fired).toEqual([expect.stringContaining(last.slice(0, -1))]);
    expect(steps).toBeLessThan(30_000);
  });
});
