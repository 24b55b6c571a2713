import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { Search } from '../../../src/queue/model/search.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';

assertsFormat1('floors');

const pins = prefix('conclave/queue/q/pin/');
const roundTripMs = 300;

function moveAway(world: World, client: Conclave, ms = roundTripMs): void {
  world.latency(client, { requestMs: ms / 2, replyMs: ms / 2 });
}

/** Runs the world for this long, and moves the floors of queue `q` and its group every 20 ms, as busy workers do. */
async function keepMovingFloors(world: World, forMs: number, isDone = (): boolean => false): Promise<void> {
  const { store } = await world.client();
  const layout = new QueueLayout('conclave', 'q');
  const searches = [layout.ready, layout.group('ann')].map((lanes) => new Search(store, lanes));
  for (let ms = 0; ms < forMs && !isDone(); ms += 20) {
    for (let i = 0; i < 5; i++) await world.store.put('unrelated', '');
    for (const search of searches) {
      await search.first(1, new AbortController().signal);
      await search.moveFloors();
    }
    await world.advance(20);
  }
}

/** Returns a client, and its empty queue, whose lanes have floors. */
async function openQueue(world: World): Promise<{ client: Conclave; queue: Queue }> {
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue(null, { id: 'first', group: 'ann' });
  await queue.cancel('first');
  return { client, queue };
}

const floorOf = async (world: World): Promise<bigint | undefined> =>
  (await world.store.get('conclave/queue/q/floor/ready/0')).kvs[0]?.modRevision;

describe('floors that move in every round trip', () => {
  const later = { id: 'job', delayMs: 60_000 };
  const receive = async (queue: Queue) => {
    await queue.enqueue(null, { id: 'job' });
    return queue.receive();
  };
  /** Each prepares a call that makes a job of `q` ready. */
  const calls: Record<string, (queue: Queue, client: Conclave) => Promise<() => Promise<unknown>>> = {
    enqueue: async (queue) => () => queue.enqueue(null),
    'enqueue in a group': async (queue) => () => queue.enqueue(null, { group: 'ann' }),
    change: (queue) => queue.enqueue(null, later).then(() => () => queue.change('job', { delayMs: 0 })),
    replace: (queue) =>
      queue.enqueue(null, later).then(() => () => queue.enqueue(1, { id: 'job', replace: true, delayMs: 0 })),
    'retry of a delivery': (queue) => receive(queue).then((job) => () => job.retry({ delayMs: 0 })),
    'release of a delivery': (queue) => receive(queue).then((job) => async () => job[Symbol.asyncDispose]()),
    'ack with a next job': (queue, client) =>
      receive(client.queue('other')).then((job) => () => job.ack(undefined, { next: queue.nextJob(null) })),
    'retry of a dead letter': async (queue) => {
      await (await receive(queue)).fail(new Error('failed'));
      return () => queue.deadLetters.retry('job');
    },
  };

  it.each(Object.entries(calls))('do not starve a distant %s', async (_, prepare) => {
    await using world = await World.open({ trace: false });
    const { client, queue } = await openQueue(world);
    const call = await prepare(queue, client);
    moveAway(world, client);
    await keepMovingFloors(world, 100);
    let isDone = false;

    const calling = call().finally(() => (isDone = true));
    await keepMovingFloors(world, 14 * roundTripMs, () => isDone);

    expect(isDone).toBe(true);
    await calling;
    expect((await world.store.get(prefix('conclave/queue/q/ready/'))).count).toBe(1);
  });

  const background: Record<string, (queue: Queue, signal: AbortSignal) => Promise<unknown>> = {
    'delayed job': (queue) => queue.enqueue(null, { delayMs: 1_000 }),
    schedule: (queue) => queue.schedule('s', { everyMs: 1_000 }, null),
    outbox: async (queue, signal) => {
      const rows = [{ id: 1, value: null }];
      const outbox = { read: () => [...rows], remove: () => void rows.pop() };
      void relayOutbox({ name: 'o', queue, ...outbox, signal, onError: () => {} });
    },
  };

  it.each(Object.entries(background))("do not starve a distant process's %s", async (_, start) => {
    await using world = await World.open({ trace: false });
    const { client, queue } = await openQueue(world);
    const stop = new AbortController();
    let hasRun = false;
    const working = queue.work(() => void (hasRun = true), { signal: stop.signal });
    await world.advance(100);
    moveAway(world, client);

    const starting = start(queue, stop.signal);
    await keepMovingFloors(world, 10_000, () => hasRun);

    expect(hasRun).toBe(true);
    stop.abort();
    await world.run(Promise.all([starting, working]));
  });
});

describe('a pin', () => {
  async function pinned(world: World): Promise<Conclave> {
    const { client, queue } = await openQueue(world);
    moveAway(world, client, 100);
    queue.enqueue(null).catch(() => {});
    await keepMovingFloors(world, 520);
    expect((await world.store.get(pins)).count).toBe(1);
    return client;
  }

  it('ends after a few round trips', async () => {
    await using world = await World.open({ trace: false });
    await pinned(world);

    await world.advance(700);

    expect((await world.store.get(pins)).count).toBe(0);
  });

  it('ends a few seconds after its process has crashed', async () => {
    await using world = await World.open({ trace: false });
    world.crash(await pinned(world));
    const before = await floorOf(world);

    await world.advance(6_000);
    await keepMovingFloors(world, 100);

    expect((await world.store.get(pins)).count).toBe(0);
    expect(await floorOf(world)).not.toBe(before);
  });

  it('is not written after a conflict that no floor caused', async () => {
    await using world = await World.open({ trace: false });
    const { client, queue } = await openQueue(world);
    const near = (await world.client()).queue('q');
    await queue.enqueue(null, { id: 'job' });
    moveAway(world, client, 100);

    const before = world.calls(client).length;

    const changing = queue.change('job', { priority: 0, delayMs: 0 });
    for (let i = 0; i < 30; i++) {
      near.enqueue(i, { id: 'job', replace: true }).catch(() => {});
      await world.advance(20);
    }
    await world.run(changing);
    await world.advance(1_000);

    const methods = world
      .calls(client)
      .slice(before)
      .map(({ method }) => method);
    expect(methods.length).toBeGreaterThan(4);
    expect(methods).not.toContain('leaseGrant');
  });
});
