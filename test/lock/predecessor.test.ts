import { describe, expect, it, vi } from 'vitest';
import { put, remove, txn } from '../../src/index.js';
import { type RequestTo, World } from '../../src/testing/index.js';
import { mutexPrefix, opened, storedTickets, watched } from './wait-queues.js';
import { outcome } from './observe.js';

/** A mutex waiter watches only the ticket immediately ahead of its own. */
describe('the removal of the preceding ticket', () => {
  it('does not grant the lock while an earlier ticket still holds it', async () => {
    await using world = await World.open();
    const [holder, between, last] = [await opened(world), await opened(world), await opened(world)];
    await using hold = await holder.mutex('m').acquire();
    const giveUp = new AbortController();
    const second = outcome(between.mutex('m').acquire({ signal: giveUp.signal }));
    await world.settle();
    const third = watched(world, last.mutex('m').acquire());
    await world.settle();

    giveUp.abort('enough');
    await second;
    await world.advance(1_000);

    expect(hold.isHeld()).toBe(true);
    expect(third.isResolved).toBe(false);
    await hold.release();
    await (await third.promise).release();
  });

  it('is detected even if it happens before the watch starts', async () => {
    await using world = await World.open();
    const [holder, waiter] = [await opened(world), await opened(world)];
    const hold = await holder.mutex('m').acquire();
    world.latency(waiter, { replyMs: 50 });
    const waiting = watched(world, waiter.mutex('m').acquire());
    await world.advance(75); // the ticket is confirmed, and the response that names its predecessor is in flight
    world.engine.execute('remove', remove(hold.key));

    await world.advance(1_000);

    expect(waiting.isResolved).toBe(true);
    await world.run((await waiting.promise).release());
    await outcome(hold.release());
  });

  it('is detected even if another ticket has re-created the key', async () => {
    await using world = await World.open();
    const [holder, waiter] = [await opened(world), await opened(world)];
    const hold = await holder.mutex('m').acquire();
    const waiting = watched(world, waiter.mutex('m').acquire());
    await world.settle();
    world.compactUnderWatches(waiter); // the waiter misses the following events
    world.engine.execute('remove', remove(hold.key));
    world.engine.execute('txn', txn({ then: [put(hold.key, 'of another program')] }));

    await world.advance(1_000);

    expect(waiting.isResolved).toBe(true);
    await (await waiting.promise).release();
    await world.store.remove(hold.key);
    await outcome(hold.release());
  });

  it('is detected by the periodic resync if the watch misses it', async () => {
    await using world = await World.open();
    const [holder, waiter] = [await opened(world, 60_000), await opened(world, 60_000)];
    const hold = await holder.mutex('m').acquire();
    const waiting = watched(world, waiter.mutex('m').acquire());
    await world.settle();
    world.lagWatches(waiter, 600_000);
    await hold.release();

    await world.advance(15_000);

    expect(waiting.isResolved).toBe(true);
    await (await waiting.promise).release();
  });

  it('is checked with a backoff while reads are stale, even if the high-water mark misses that', async () => {
    await using world = await World.open();
    const { engine } = world;
    // As in a `TranslatedWatchStream` from a server without Raft terms, events do not raise the mark.
    const watchStream = engine.watchStream.bind(engine);
    engine.watchStream = (listener) =>
      watchStream({
        ended: (error) => listener.ended(error),
        message: (message) =>
          listener.message(
            message.events.length > 0 ? { ...message, header: { ...message.header, revision: 1n } } : message,
          ),
      });
    const [holder, waiter] = [await opened(world), await opened(world)];
    const hold = await holder.mutex('m').acquire();
    const waiting = waiter.mutex('m').acquire();
    await world.settle();
    const check = world.calls(waiter).findLast(({ method }) => method === 'txn')?.request as RequestTo<'txn'>;
    const stale = engine.execute('txn', check);
    world.latency(waiter, { replyMs: 1 });

    engine.execute('remove', remove(hold.key));
    const execute = vi.spyOn(engine, 'execute').mockReturnValue(stale);
    await world.advance(200);
    const checks = execute.mock.calls.length;
    execute.mockRestore();

    await world.run((await world.run(waiting)).release());
    await outcome(hold.release());
    expect(checks).toBeGreaterThan(1);
    expect(checks).toBeLessThan(20);
  });
});

it('a resync that started before the predecessor was watched does not hide its removal', async () => {
  await using world = await World.open();
  const [holder, waiter] = [await opened(world, 60_000), await opened(world, 60_000)];
  await using other = await holder.mutex('other').acquire();
  const hold = await holder.mutex('m').acquire();
  const stop = new AbortController();
  const elsewhere = outcome(waiter.mutex('other').acquire({ signal: stop.signal })); // causes a resync every 15 s
  await world.advance(14_980);
  world.latency(waiter, { requestMs: 5, replyMs: 5 });
  world.lagWatches(waiter, 50);
  await world.advance(5);
  const waiting = watched(world, waiter.mutex('m').acquire());
  const isRead = ({ if: compares, then }: RequestTo<'txn'>): boolean =>
    compares.length === 0 && then.every((op) => op.kind === 'get' && op.range.end === undefined);
  world.delayRequest(waiter, { method: 'txn', isSilent: true, ms: 100, where: isRead });
  await world.advance(115);
  await hold.release();
  await world.advance(500);

  expect(waiting.isResolved).toBe(true);
  expect(other.isHeld()).toBe(true);
  world.latency(waiter, {});
  await world.run((await waiting.promise).release());
  stop.abort('enough');
  await elsewhere;
});

it('a key that equals the prefix of a wait queue is not a ticket', async () => {
  await using world = await World.open();
  const [one, other] = [await opened(world), await opened(world)];
  await world.store.put('locks/a/', ''); // a directory placeholder
  const place = { path: 'locks/a' };
  const hold = await one.mutex(place).tryAcquire();
  expect(hold?.isHeld()).toBe(true);
  const next = other.multiLock([place]).acquire();
  await world.settle();
  await hold?.release();
  await (await next).release();
  await world.store.remove('locks/a/');
});

describe('a multi-lock', () => {
  it('is not granted its other locks after losing one ticket', async () => {
    await using world = await World.open();
    const [holder, client] = [await opened(world), await opened(world)];
    const hold = await holder.mutex('a').acquire();
    const waiting = outcome(client.multiLock(['a', 'b']).acquire());
    await world.settle();
    const [mine] = await storedTickets(world, mutexPrefix('b'));
    await world.store.remove(mine?.key ?? '');

    await hold.release();
    await world.settle();

    expect(await waiting).toMatchObject({ code: 'CONFLICT' });
    await world.settle();
    expect(await storedTickets(world, mutexPrefix('a'))).toEqual([]);
  });

  it('detects a lost ticket while it waits for another lock', async () => {
    await using world = await World.open();
    const [holder, client] = [await opened(world, 60_000), await opened(world, 60_000)];
    await using hold = await holder.mutex('a').acquire();
    const waiting = outcome(client.multiLock(['a', 'b']).acquire());
    await world.settle();
    const [mine] = await storedTickets(world, mutexPrefix('b'));
    await world.store.remove(mine?.key ?? '');

    await world.advance(15_000);

    expect(await waiting).toMatchObject({ code: 'CONFLICT' });
    expect(hold.isHeld()).toBe(true);
  });
});

it('waiting for 1,000 locks costs a few requests every 15 s', async () => {
  await using world = await World.open();
  const [holder, client] = [await opened(world, 600_000), await opened(world, 600_000)];
  const names = Array.from({ length: 1_000 }, (_, i) => `lock ${i}`);
  const holds = await world.run(Promise.all(names.map((name) => holder.mutex(name).acquire())));
  const stop = new AbortController();
  const waiting = names.map((name) => outcome(client.mutex(name).acquire({ signal: stop.signal })));
  await world.advance(1_000);
  const before = world.calls(client).length;

  await world.advance(60_000);

  // Two keys per lock, 120 keys per request, four resyncs. The session also resyncs its own keys.
  expect(world.calls(client).length - before).toBeLessThan(4 * 17 + 10);
  stop.abort('enough');
  await Promise.all(waiting);
  await world.run(Promise.all(holds.map((hold) => hold.release())));
}, 60_000);

it('a waiter postpones its check and its watch if the event loop turn is already long', async () => {
  await using world = await World.open();
  const [holder, waiter] = [await opened(world), await opened(world)];
  const hold = await holder.mutex('m').acquire();
  const [calls, watches] = [world.calls(waiter).length, world.watches(waiter).length];
  const sent = (): number[] => [world.calls(waiter).length - calls, world.watches(waiter).length - watches];
  const waiting = waiter.mutex('m').acquire();
  let nextTurn = (): void => {};
  waiter.store.runtime.untilLoopTurns = () => new Promise((resume) => (nextTurn = resume));

  await world.settle();
  expect(sent()).toEqual([1, 0]);
  nextTurn();
  await world.settle();
  expect(sent()).toEqual([2, 0]);

  await hold.release(); // happens after the check and before the watch
  delete waiter.store.runtime.untilLoopTurns;
  nextTurn();
  await (await world.run(waiting)).release();
});

it('a contended lock is released immediately, even if its process has other requests in flight', async () => {
  await using world = await World.open();
  const [first, second, third] = [await opened(world), await opened(world), await opened(world)];
  const hold = await first.mutex('wanted').acquire();
  const waiting = second.mutex('wanted').acquire();
  await world.settle();
  const last = watched(world, third.mutex('wanted').acquire());
  await world.settle();
  await hold.release();
  const waitedFor = await waiting;

  world.delayReply(second, { method: 'txn', ms: 15 });
  const other = second.mutex('other').acquire();
  await world.settle();
  const released = waitedFor.release();
  await world.settle();

  expect(last.isResolved).toBe(true);
  await world.advance(15);
  await released;
  await (await other).release();
  await (await last.promise).release();
});
