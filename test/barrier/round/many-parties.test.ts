import { createRequire } from 'node:module';
import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import type { OpResult } from '../../../src/store/model/results.js';
import { World } from '../../../src/testing/index.js';
import { opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { cyclicAt, doubleAt, isProposal, keysBelow } from '../parties.js';

const ttlMs = 60_000;

const instrument = createRequire(import.meta.url).resolve('../../../bench/size/instrument.js');
const { loadInstrumented } = (await import(instrument)) as {
  loadInstrumented: (
    count: (file: number, steps?: number) => void,
  ) => Promise<{ library: { World: typeof World }; files: string[] }>;
};
const stepsByFile: number[] = [];
const counted = await loadInstrumented((file, steps = 1) => {
  stepsByFile[file] = (stepsByFile[file] ?? 0) + steps;
});

interface Cost {
  /** The number of key-value pairs that transactions returned. */
  readonly read: number;
  /** The function calls, loop iterations and copied items in `src/barrier`. */
  readonly steps: number;
  readonly requests: number;
}

function keysIn(results: readonly OpResult[]): number {
  return results.reduce((sum, result) => {
    if (result.kind === 'get') return sum + result.kvs.length;
    return result.kind === 'txn' ? sum + keysIn(result.responses) : sum;
  }, 0);
}

function all<T>(length: number, start: (i: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length }, (_, i) => start(i)));
}

/** Measures the cost of `count` parties in a single process. */
async function costOf(
  count: number,
  meet: (client: Conclave, count: number, world: World) => Promise<unknown>,
): Promise<Cost> {
  await using world = await counted.library.World.open();
  const client = await opened(world, ttlMs);
  let read = 0;
  const execute = world.engine.execute.bind(world.engine);
  world.engine.execute = ((method, request) => {
    const response = execute(method, request);
    if (method === 'txn') read += keysIn((response as { responses: readonly OpResult[] }).responses);
    return response;
  }) satisfies typeof execute;
  stepsByFile.fill(0);
  const before = world.calls(client).length;
  await meet(client, count, world);
  await world.settle();
  const steps = stepsByFile
    .filter((_, file) => counted.files[file]!.startsWith('barrier'))
    .reduce((sum, each) => sum + each, 0);
  return { read, steps, requests: world.calls(client).length - before };
}

/** Starts each party after the previous party's request and events have been processed. */
async function sequentially<T>(world: World, count: number, start: (i: number) => Promise<T>): Promise<T[]> {
  const started: Promise<T>[] = [];
  for (let i = 0; i < count; i++) {
    started.push(start(i));
    await world.settle();
  }
  return world.run(Promise.all(started));
}

describe('parties in a single process', () => {
  it.each<[string, Parameters<typeof costOf>[1]]>([
    [
      'a cyclic barrier',
      (client, parties, world) =>
        world.run(all(parties, () => client.cyclicBarrier('b', { parties }).wait())),
    ],
    [
      'a cyclic barrier with a backlog',
      (client, count, world) => world.run(all(count, () => client.cyclicBarrier('b', { parties: 2 }).wait())),
    ],
    [
      'a double barrier',
      (client, parties, world) =>
        world.run(all(parties, () => client.doubleBarrier('b', { parties }).run(() => {}))),
    ],
    [
      'a double barrier that they enter and leave sequentially',
      async (client, parties, world) => {
        const entries = await sequentially(world, parties, () =>
          client.doubleBarrier('b', { parties }).enter(),
        );
        await sequentially(world, parties, (i) => entries[i]!.leave());
      },
    ],
  ])('have a constant cost per party at %s', async (_, meet) => {
    const count = 60;

    const { read, steps, requests } = await costOf(count, meet);
    const larger = await costOf(4 * count, meet);

    expect(steps).toBeGreaterThanOrEqual(count);
    expect(steps).toBeLessThanOrEqual(500 * count);
    // Binary searches add up to 30% per party. A pass over all keys or parties per change adds at least 80%.
    expect(larger.steps / 4).toBeLessThan(1.5 * steps);
    expect(read).toBeLessThanOrEqual(4 * count);
    expect(requests).toBeLessThanOrEqual(3 * count);
  });

  it('send one proposal, even if it is slow and more parties arrive', async () => {
    await using world = await World.open();
    const client = await opened(world, ttlMs);
    const other = await opened(world, ttlMs);
    const parties = 20;
    const waiting = all(parties, () => client.cyclicBarrier('b', { parties }).wait());
    world.onProbe('barrier.propose', () => world.latency(client, { requestMs: 50 }), { client });
    await world.advance(10);
    void outcome(other.cyclicBarrier('b', { parties }).wait({ timeoutMs: 1_000 }));

    await world.run(waiting);

    expect(
      world.calls(client).filter(({ method, request }) => method === 'txn' && isProposal(request)),
    ).toHaveLength(1);
    await world.advance(2_000);
  });

  it('learn of the outcome that they wrote even if their watch lags', async () => {
    await using world = await World.open();
    const client = await opened(world, ttlMs);
    const waiting = watched(
      world,
      all(2, () => client.cyclicBarrier('b', { parties: 3 }).wait()),
    );
    await world.settle();
    world.onProbe('barrier.propose', () => world.lagWatches(client, 10_000), { client });

    const last = client.cyclicBarrier('b', { parties: 3 }).wait();
    await world.advance(500);

    expect(waiting.isResolved).toBe(true);
    expect(await last).toMatchObject({ index: 2 });
  });

  it('ignore watch events that a response has overtaken', async () => {
    await using world = await World.open();
    const client = await opened(world, ttlMs);
    const other = await opened(world, ttlMs);
    const wait = (party: Conclave, signal?: AbortSignal): Promise<unknown> =>
      outcome(party.cyclicBarrier('b', { parties: 3 }).wait({ signal }));
    const stop = new AbortController();
    const first = wait(client);
    await world.settle();
    world.delayRequest(other, { method: 'txn', where: isProposal, ms: 1_000, isSilent: true });
    const aborted = all(2, () => wait(other, stop.signal));
    await world.advance(10);
    world.lagWatches(client, 500);
    stop.abort('enough');
    await world.advance(50);

    // The client's proposal fails and lists this ticket. The events from before the ticket arrive later.
    const second = wait(client);
    await world.advance(2_000);

    expect(await aborted).toEqual(['enough', 'enough']);
    const rounds = await world.run(Promise.all([first, second, wait(other)]));
    expect(rounds).toMatchObject([{ index: 0 }, { index: 1 }, { index: 2 }]);
  });

  it('leave a double barrier in a few requests', async () => {
    await using world = await World.open();
    const client = await opened(world, ttlMs);
    const parties = 50;
    const entries = await world.run(all(parties, () => client.doubleBarrier('b', { parties }).enter()));
    const before = world.calls(client).length;

    await world.run(Promise.all(entries.map((entry) => entry.leave())));
    await world.settle();

    expect(world.calls(client).length - before).toBeLessThanOrEqual(10);
    expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  });

  it('leave no keys behind if the first removal is delayed', async () => {
    await using world = await World.open();
    const client = await opened(world, ttlMs);
    const waiting = all(3, () => client.cyclicBarrier('b', { parties: 4 }).wait());
    await world.settle();
    world.latency(client, { requestMs: 500 });
    await world.run((await opened(world, ttlMs)).cyclicBarrier('b', { parties: 4 }).wait());
    await world.run(waiting);
    await world.advance(1);

    world.latency(client, {});
    await world.advance(2_000);

    expect(await keysBelow(world, cyclicAt('b'))).toEqual([]);
  });

  it('do not break a round for a crash that preceded them', async () => {
    await using world = await World.open();
    const [client, crashed, other] = [
      await opened(world, ttlMs),
      await opened(world, ttlMs),
      await opened(world, ttlMs),
    ];
    const wait = (party: Conclave, signal?: AbortSignal): Promise<unknown> =>
      outcome(party.cyclicBarrier('b', { parties: 3 }).wait({ signal }));
    const stop = new AbortController();
    const aborted = wait(client, stop.signal);
    void wait(crashed);
    await world.settle();
    // One party stops waiting, but its watch stays open for the next, whose ticket is still in flight.
    world.latency(client, { requestMs: 1_000 });
    const next = wait(client);
    await world.advance(10);
    stop.abort('enough');
    await world.advance(10);
    world.latency(client, {});
    await world.expireSession(crashed);

    await world.run(aborted);

    const rounds = await world.run(Promise.all([next, wait(other), wait(other)]));
    expect(rounds).toMatchObject([{ index: 0 }, { index: 1 }, { index: 2 }]);
  });

  it('send nothing more in an event loop turn that has taken too long', async () => {
    await using world = await World.open();
    const client = await opened(world, ttlMs);
    const stop = { waiting: new AbortController(), leaving: new AbortController() };
    /** Asserts that the requests that `start` causes wait for the next turn. */
    const inLongTurn = async <T>(start: () => Promise<T>): Promise<T> => {
      const { promise: turning, resolve: endTurn }: PromiseWithResolvers<void> = Promise.withResolvers();
      const { runtime } = client.store;
      const before = world.calls(client).length;
      runtime.untilLoopTurns = () => turning;
      const result = start();
      await world.settle();
      expect(world.calls(client)).toHaveLength(before);
      runtime.untilLoopTurns = () => undefined;
      endTurn();
      const settled = await world.run(result);
      await world.settle();
      return settled;
    };
    const giveUp = (controller: AbortController, call: Promise<unknown>) => (): Promise<unknown> => {
      controller.abort('enough');
      return call;
    };
    const barrier = client.doubleBarrier('b', { parties: 2 });
    const cyclic = (party: Conclave): Promise<unknown> => party.cyclicBarrier('b', { parties: 3 }).wait();

    const waiting = outcome(barrier.enter({ signal: stop.waiting.signal }));
    await world.settle();
    await inLongTurn(giveUp(stop.waiting, waiting));
    const [first, second] = await inLongTurn(() => all(2, () => barrier.enter()));
    const leaving = outcome(first!.leave({ signal: stop.leaving.signal }));
    await world.settle();
    await inLongTurn(giveUp(stop.leaving, leaving));
    await inLongTurn(() => outcome(second!.leave()));
    const other = await opened(world, ttlMs);
    const passing = all(2, () => cyclic(client));
    await world.settle();
    await inLongTurn(() => Promise.all([passing, cyclic(other)]));
  });
});
