// contract/stopping.test.ts has the times of each call. These callbacks own other holds, or outlive their stop.
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import type { Conclave, Hold } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome, ticketsOf } from '../../lock/observe.js';
import { collectWarnings } from '../../support/warnings.js';

type Callback = () => Promise<unknown>;

const hang = (): Promise<never> => new Promise(() => {});
const longDrain = { drainTimeoutMs: 120_000 };

async function open() {
  const world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  collectWarnings();
  return world;
}

async function durationOf(world: World, stop: () => Promise<unknown>): Promise<number> {
  const start = world.now();
  await world.run(stop(), { limitMs: 130_000 });
  return world.now() - start;
}

/** A closed client keeps the timers that signal the loss of the holds that it left behind. */
const untilLeasesExpire = (world: World): Promise<void> => world.advance(30_000);

async function stoppedWorker(world: World, client: Conclave, callback: Callback, drainTimeoutMs = 10_000) {
  const stop = new AbortController();
  await client.queue('q').enqueue(null, { id: 'a' });
  const working = client.queue('q').work(callback, { signal: stop.signal, drainTimeoutMs });
  await world.advance(1_000);
  stop.abort();
  return { working };
}

/** Each starts a callback that is given up after 11 s. */
const starts: Record<string, (world: World, client: Conclave, callback: Callback) => Promise<unknown>> = {
  'exceeded maxHoldMs': async (_, client, callback) =>
    void outcome(client.mutex('outer').run(callback, { maxHoldMs: 1_000 })),
  'timed out': async (_, client, callback) => {
    await client.queue('q').enqueue(null, { timeoutMs: 1_000, attempts: 1 });
    void client.queue('q').work(callback, { onError() {} });
  },
  'outlasted the stop of its worker': stoppedWorker,
};

// client.md: stop-sequence
describe.each(Object.entries(starts))('a callback that %s', (_, start) => {
  const owners: Record<
    string,
    (client: Conclave, use: (hold: Hold) => Promise<unknown>) => Promise<unknown>
  > = {
    acquire: async (client, use) => {
      await using hold = await client.mutex('m').acquire();
      await use(hold);
    },
    run: (client, use) => client.mutex('m').run(use),
    'run on a child client': async (client, use) => (await client.withSession()).mutex('m').run(use),
  };

  describe.each(Object.entries(owners))('and owns a lock from %s', (_, own) => {
    it('delays no drain, and keeps the lock until it has lost it', async () => {
      await using world = await open();
      const [client, other] = [await world.client(), await world.client()];
      let hold: Hold | undefined;
      await start(world, client, () => own(client, (each) => ((hold = each), hang())));
      await world.advance(60_000);
      const next = other.mutex('m').run(() => hold?.isHeld());

      expect(await durationOf(world, () => client.shutdown(longDrain))).toBe(5_000);

      expect([hold?.isHeld(), (await ticketsOf(world, 'm')).length]).toEqual([true, 2]);
      expect(await world.run(next)).toBe(false);
    });

    it("can still clean up when close aborts that lock's signal", async () => {
      await using world = await open();
      const client = await world.client();
      const cleanUp = ({ signal }: Hold) => once(signal, 'abort').then(() => world.sleep(client, 1_000));
      await start(world, client, () => own(client, cleanUp).then(() => world.sleep(client, 0)));
      await world.advance(60_000);

      expect(await durationOf(world, () => client.shutdown(longDrain))).toBe(1_000);

      expect(await ticketsOf(world, 'm')).toEqual([]);
    });
  });

  it.each(['shutdown', 'close'] as const)(
    'does not delay %s, which releases the holds of others',
    async (stop) => {
      await using world = await open();
      const client = await world.client();
      await client.election('e').campaign('me');
      await start(world, client, hang);
      await world.advance(60_000);

      expect(await durationOf(world, () => client[stop](longDrain))).toBe(0);

      expect(await (await world.client()).election('e').candidates()).toEqual([]);
      await untilLeasesExpire(world);
    },
  );

  it('has a later run drained like any other', async () => {
    await using world = await open();
    const client = await world.client();
    let wasAborted: boolean | undefined;
    await start(world, client, async () => {
      await world.sleep(client, 50_000);
      await client.mutex('m').run(async ({ signal }) => {
        await world.sleep(client, 40_000);
        wasAborted = signal.aborted;
      });
    });
    await world.advance(60_000 - world.now());

    expect(await durationOf(world, () => client.shutdown(longDrain))).toBe(30_000);

    expect(wasAborted).toBe(false);
  });

  it('has the jobs of a worker that it started drained like any other', async () => {
    await using world = await open();
    const client = await world.client();
    await client.queue('inner').enqueue(null, { id: 'a' });
    await start(world, client, () =>
      client
        .queue('inner')
        .work(() => world.sleep(client, 90_000))
        .then(hang),
    );
    await world.advance(60_000 - world.now());

    expect(await durationOf(world, () => client.shutdown(longDrain))).toBe(30_000);

    expect(await (await world.client()).queue('inner').get('a')).toMatchObject({ state: 'completed' });
    await untilLeasesExpire(world);
  });
});

describe('a handler that outlasts the stop of its worker', () => {
  const jobIn = async (world: World) => (await world.client()).queue('q').get('a');

  it('keeps its job through a shutdown, and counts no crash', async () => {
    await using world = await open();
    const client = await world.client();
    await world.run((await stoppedWorker(world, client, hang)).working);

    await world.run(client.shutdown());

    const start = world.now();
    const job = await world.run((await world.client()).queue('q', { maxCrashes: 1 }).receive());
    expect(job.id).toBe('a');
    expect(world.now() - start).toBeGreaterThanOrEqual(10_000);
  });

  it('has its job completed if it returns just before the shutdown', async () => {
    await using world = await open();
    const client = await world.client();
    await stoppedWorker(world, client, () => world.sleep(client, 20_000));
    world.latency(client, { requestMs: 100, replyMs: 100 });
    world.dropRequest(client, {
      method: 'txn',
      where: ({ then }) => then.some(({ kind }) => kind === 'remove'),
    });
    await world.advance(19_050);

    await world.run(client.close());

    expect(await jobIn(world)).toMatchObject({ state: 'completed' });
  });

  it('has its job completed if it closes the client itself', async () => {
    await using world = await open();
    const client = await world.client();
    await stoppedWorker(world, client, async () => {
      await world.sleep(client, 20_000);
      await client.close();
      await world.sleep(client, 1_000);
    });

    await world.advance(21_000);

    expect(await jobIn(world)).toMatchObject({ state: 'completed' });
  });

  it('keeps the time of a shutdown that started before it was given up', async () => {
    await using world = await open();
    const client = await world.client();
    await stoppedWorker(world, client, () => world.sleep(client, 31_000));

    expect(await durationOf(world, () => client.shutdown(longDrain))).toBe(30_000);

    expect(await jobIn(world)).toMatchObject({ state: 'completed' });
  });

  it('does not cut short the handlers of another worker that were aborted later', async () => {
    await using world = await open();
    const client = await world.client();
    const { working } = await stoppedWorker(world, client, hang, 2_000);
    await client.queue('other').enqueue(null);
    const stop = new AbortController();
    void client.queue('other').work(() => world.sleep(client, 6_000), { signal: stop.signal });
    await world.advance(1_000);
    stop.abort();
    await world.run(working);

    expect(await durationOf(world, () => client.shutdown())).toBe(4_000);
    await untilLeasesExpire(world);
  });

  it('is not a leak of its World if it is merely slow', async () => {
    const world = await World.open();
    const client = await world.client();
    await world.run((await stoppedWorker(world, client, () => world.sleep(client, 5_000), 1_000)).working);

    await expect(world[Symbol.asyncDispose]()).resolves.toBeUndefined();
  });
});

it('a batch that only lost one job, and then returned, gives up nothing that it started', async () => {
  await using world = await open();
  const client = await world.client();
  const queue = client.queue('q', { attempts: 1 });
  await queue.enqueueAll([{ value: 1, timeoutMs: 1_000 }, { value: 2 }]);
  const handler = async () => {
    void client.mutex('m').run(() => world.sleep(client, 30_000));
    await world.sleep(client, 5_000);
  };
  void queue.workBatches(handler, { drainTimeoutMs: 1_000, onError() {} });
  await world.advance(10_000);

  expect(await durationOf(world, () => client.shutdown(longDrain))).toBe(20_000);
});

it('a holder with a long TTL is not given up within its safety margin', async () => {
  await using world = await open();
  const client = await world.client({ sessionTtlMs: 100_000 });
  void outcome(client.mutex('m').run(hang, { maxHoldMs: 1_000 }));
  await world.advance(1_000);

  expect(await durationOf(world, () => client.shutdown(longDrain))).toBe(20_000);
});

it.each(['lead', 'shards.run'])('%s does not wait again for a callback that lost its hold', async (call) => {
  await using world = await open();
  const client = await world.client();
  const stop = new AbortController();
  const options = { signal: stop.signal };
  const running =
    call === 'lead'
      ? client.election('e').lead(hang, options)
      : client.group('g').shards(1).run(hang, options);
  await world.advance(2_000);
  await world.expireSession(client);
  await world.advance(60_000);

  expect(await durationOf(world, () => (stop.abort(), running))).toBe(0);
});

it.each([
  ['needs 50 ms to clean up', 50, 50],
  ['hangs', Infinity, 1_000],
])(
  'after a stop with drainTimeoutMs: 0, a shutdown waits briefly for a handler that %s',
  async (_, ms, waitMs) => {
    await using world = await open();
    const client = await world.client();
    const handler = () => (ms === Infinity ? hang() : world.sleep(client, 1_000 + ms));
    await world.run((await stoppedWorker(world, client, handler, 0)).working);

    expect(await durationOf(world, () => client.shutdown())).toBe(waitMs);

    await untilLeasesExpire(world);
  },
);

it.each(['lead', 'work'])(
  '%s adds no time for cleanup if an outage delays only its release',
  async (call) => {
    await using world = await open();
    const client = await world.client();
    const stop = new AbortController();
    const options = { signal: stop.signal, drain: true, drainTimeoutMs: 3_000 };
    const callback = ({ stopping }: Hold) => once(stopping, 'abort');
    await client.queue('q').enqueue(null);
    const running =
      call === 'lead'
        ? client.election('e').lead(callback, options)
        : client.queue('q').work(callback, options);
    await world.advance(100);
    world.partition(client);

    expect(await durationOf(world, () => (stop.abort(), running))).toBe(3_000);
  },
);
