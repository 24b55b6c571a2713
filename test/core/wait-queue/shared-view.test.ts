import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/index.js';
import { WaitQueue, type WaitQueueState, unread } from '../../../src/core/wait-queue/wait-queue.js';
import { WaitQueueViews } from '../../../src/core/wait-queue/view.js';
import { prefix, put, remove } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { opened, permitPrefix, storedTickets } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

function times<T>(count: number, start: () => T): T[] {
  return Array.from({ length: count }, start);
}

describe('100 tickets for one wait queue', () => {
  it('are created 32 at a time, in call order, except those whose calls abort', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const observer = await world.client();
    const barrier = client.cyclicBarrier('b', { parties: 99 });
    const stop = new AbortController();
    world.latency(client, { replyMs: 100 });
    const earlier = times(50, () => barrier.wait());
    const aborted = outcome(barrier.wait({ signal: stop.signal }));
    const later = times(49, () => barrier.wait());

    await world.advance(90);
    stop.abort('enough');
    expect(await aborted).toBe('enough');
    const { kvs } = await observer.store.get(prefix('conclave/'));
    expect(kvs.filter(({ key, lease }) => lease !== 0n && toText(key).includes('/b/'))).toHaveLength(32);

    const rounds = await world.run(Promise.all([...earlier, ...later]));
    expect(rounds.map(({ index }) => index)).toEqual([...Array(99).keys()]);
  });
});

describe('a ticket that leaves a long wait queue to the view', () => {
  it('is rejected if the semaphore has another limit', async () => {
    await using world = await World.open();
    world.allowKeys('conclave/semaphore/');
    const client = await opened(world);
    await client.semaphore('s').resize(20);
    const holds = await world.run(
      Promise.all(times(20, () => client.semaphore('s', { limit: 20 }).acquire())),
    );
    const waiting = client.semaphore('s', { limit: 20 }).acquire();
    await world.settle();

    const error = await world.run(outcome(client.semaphore('s', { limit: 30 }).acquire()));

    expect(String(error)).toContain('limit 30 does not match the stored limit 20');
    expect(await storedTickets(world, permitPrefix('s'))).toHaveLength(21);
    await world.run(Promise.all(holds.map((hold) => hold.release())));
    await (await world.run(waiting)).release();
  });

  it('is never used by tryAcquire, which cannot wait for the view', async () => {
    await using world = await World.open();
    const { read } = (await opened(world)).rwLock('r');
    const holds = await world.run(Promise.all(times(20, () => read.acquire())));

    const tried = await world.run(Promise.all(times(2, () => read.tryAcquire())));

    expect(tried).not.toContain(undefined);
    await world.run(Promise.all([...holds, ...tried].map(async (hold) => hold?.release())));
  });
});

describe('a view', () => {
  const waitQueue = new WaitQueue({ prefix: 'line/', ticketPrefix: 'line/t/', title: 'line' });

  it('equals a read after every change', async () => {
    await using world = await World.open();
    const { store } = world;
    let seen = unread;
    const stop = new AbortController();
    const view = new WaitQueueViews(store, store.runtime).view(waitQueue);
    const waiting = outcome(view.until(unread, (state) => (seen = state) === unread, stop.signal));
    const changes = [
      [put('line/t/c', '1')],
      [put('line/t/b', '1'), put('line/t/a', '1'), put('line/limit', '1')],
      [put('line/t/c', '2')],
      [remove('line/t/a'), remove('line/limit')],
      [put('line/t/a', '2')],
      [remove(prefix('line/'))],
    ];

    for (const then of changes) {
      await store.txn({ then });
      await world.settle();
      const { header, kvs } = await store.get(waitQueue.range);
      expect(seen).toMatchObject(waitQueue.stateOf(header.revision, kvs));
    }
    stop.abort();
    await waiting;
  });

  it('reports the events that arrive together once', async () => {
    await using world = await World.open();
    const { store } = world;
    const turns: (() => void)[] = [];
    Object.assign(store.runtime, { afterArrivals: (callback: () => void) => void turns.push(callback) });
    const states: WaitQueueState[] = [];
    const view = new WaitQueueViews(store, store.runtime).view(waitQueue);
    const waiting = view.until(unread, (state) => states.push(state) === 2, new AbortController().signal);
    await world.settle();
    turns.shift()?.();

    for (const name of 'abc') await store.txn({ then: [put(waitQueue.keyOf(name), '')] });
    await world.settle();
    expect(turns).toHaveLength(1);
    turns.shift()?.();
    await waiting;

    const [first, second] = states;
    expect(second?.changes?.since).toBe(first?.revision);
    expect(second?.changes?.events.map(({ kv }) => toText(kv.key))).toEqual(
      ['a', 'b', 'c'].map((name) => waitQueue.keyOf(name)),
    );
    await store.txn({ then: [remove(waitQueue.range)] });
  });
});
