import { describe, expect, it, vi } from 'vitest';
import { type Conclave, type Hold, type LockOptions, type Op, put, toText } from '../../src/index.js';
import { type RequestTo, World } from '../../src/testing/index.js';
import { isTicketCreation, mutexPrefix, opened, storedTickets, watched } from './wait-queues.js';
import { outcome } from './observe.js';

const sorts = (request: RequestTo<'txn'>): boolean =>
  request.then[0]?.kind === 'put' && request.then.some(isSortedRead);
const isSortedRead = (op: Op): boolean =>
  op.kind === 'txn' ? op.then.some(isSortedRead) : op.kind === 'get' && op.sort !== undefined;

/** Returns the keys of mutex `m` that a client watches. */
const watchedKeys = (world: World, client: Conclave): string[] =>
  world
    .watches(client)
    .map(({ range }) => toText(range.key))
    .filter((key) => key.startsWith(mutexPrefix('m')));

describe('8 processes that take turns on a lock', () => {
  const rounds = 10;

  /** Returns the requests per hand-over, once the order of the processes is established. */
  async function requestsPerHandOver(tasks: number, options: LockOptions = {}): Promise<number> {
    await using world = await World.open({ trace: false });
    const clients: Conclave[] = [];
    for (let i = 0; i < 8; i++) clients.push(await opened(world, 600_000));
    for (const client of clients) world.latency(client, { requestMs: 1, replyMs: 1 });
    /** The number of requests sent so far, at each grant. */
    const sent: number[] = [];
    let holders = 0;
    const takeTurns = async (client: Conclave): Promise<void> => {
      while (sent.length < 8 * (4 + rounds) + 1)
        await client.mutex('m', options).run(async () => {
          expect(++holders).toBe(1);
          sent.push(clients.flatMap((each) => world.calls(each)).length);
          await world.sleep(client, 1);
          holders--;
        });
    };
    const everyTask = clients.flatMap((client) => Array.from({ length: tasks }, () => takeTurns(client)));
    await world.run(Promise.all(everyTask));
    world.mend();
    return (sent[8 * (4 + rounds)]! - sent[8 * 4]!) / (8 * rounds);
  }

  it('send 2 requests per hand-over, and one check per round', async () => {
    expect(await requestsPerHandOver(1)).toBeLessThanOrEqual(2.15);
  });

  it('send 1 less if each release also creates the ticket of another task', async () => {
    expect(await requestsPerHandOver(2)).toBeLessThanOrEqual(1.15);
  });

  it('send 1 more with a lock delay', async () => {
    expect(await requestsPerHandOver(1, { lockDelayMs: 60_000 })).toBeLessThanOrEqual(3.15);
  });
});

describe('a waiter that reuses the watch on its predecessor', () => {
  interface Fixture {
    readonly holder: Conclave;
    readonly waiter: Conclave;
    /** The second hold of `holder`. It has the same key as the first, which `waiter` has waited for. */
    readonly hold: Hold;
    /** Makes the waiter's watches drop all later events for this key. */
    readonly dropEventsOf: (key: string) => void;
  }

  async function secondTurn(world: World, options: LockOptions = {}): Promise<Fixture> {
    const [holder, waiter] = [await opened(world, 60_000), await opened(world, 60_000)];
    const dropped = new Set<string>();
    const listen = waiter.store.listen.bind(waiter.store);
    vi.spyOn(waiter.store, 'listen').mockImplementation((target, watchOptions, listener) =>
      listen(target, watchOptions, {
        created: (revision) => listener.created(revision),
        events: (revision, events) => {
          if (!events.some(({ kv }) => dropped.has(toText(kv.key)))) listener.events(revision, events);
        },
        ended: (error) => listener.ended(error),
      }),
    );
    const first = await holder.mutex('m', options).acquire();
    const waiting = waiter.mutex('m', options).run(() => {});
    await world.settle();
    await first.release();
    await waiting;
    const hold = await holder.mutex('m', options).acquire();
    expect(watchedKeys(world, waiter)).toEqual([hold.key]);
    return { holder, waiter, hold, dropEventsOf: (key) => void dropped.add(key) };
  }

  it('ignores the deletion of an earlier ticket with the same key', async () => {
    await using world = await World.open();
    const { holder, waiter, hold } = await secondTurn(world);
    world.lagWatches(waiter, 50);
    await hold.release();
    const third = await holder.mutex('m').acquire();
    const before = world.calls(waiter).length;

    const waiting = watched(world, waiter.mutex('m').acquire());
    await world.advance(100);

    expect(third.key).toBe(hold.key);
    expect(waiting.isResolved).toBe(false);
    expect(world.calls(waiter).length - before).toBe(1);
    await third.release();
    await world.advance(50);
    expect(waiting.isResolved).toBe(true);
    await (await waiting.promise).release();
  });

  it('notices a deletion that arrives before the response to its take', async () => {
    await using world = await World.open();
    const { waiter, hold } = await secondTurn(world);
    world.delayReply(waiter, { method: 'txn', where: isTicketCreation, ms: 50 });
    const waiting = watched(world, waiter.mutex('m').acquire());
    await world.settle();

    await hold.release();
    await world.advance(50);

    expect(waiting.isResolved).toBe(true);
    await (await waiting.promise).release();
  });

  it('is not granted the lock if its ticket is gone, although no event reports that', async () => {
    await using world = await World.open();
    const { waiter, hold, dropEventsOf } = await secondTurn(world);
    const waiting = outcome(waiter.mutex('m').acquire());
    await world.settle();
    const [, mine] = await storedTickets(world, mutexPrefix('m'));
    dropEventsOf(mine!.key);

    await world.store.remove(mine!.key);
    await hold.release();

    expect(await world.run(waiting)).toMatchObject({ code: 'CONFLICT' });
  });

  it('is granted the lock within 15 s if etcd drops the deletion of the predecessor', async () => {
    await using world = await World.open();
    const { waiter, hold, dropEventsOf } = await secondTurn(world);
    const waiting = watched(world, waiter.mutex('m').acquire());
    await world.settle();
    dropEventsOf(hold.key);

    await hold.release();
    await world.advance(15_000);

    expect(waiting.isResolved).toBe(true);
    await (await waiting.promise).release();
  });

  it('is not granted the lock while another process holds it', async () => {
    await using world = await World.open();
    const { waiter, hold } = await secondTurn(world);

    const error = await world.run(outcome(waiter.mutex('m').acquire({ timeoutMs: 100 })));

    expect(error).toMatchObject({
      code: 'WAIT_TIMEOUT',
      message: expect.stringContaining('held by') as string,
    });
    await hold.release();
  });

  it('waits for the lock delay if the predecessor is removed without a release', async () => {
    await using world = await World.open();
    const { waiter, hold } = await secondTurn(world, { lockDelayMs: 5_000 });
    const waiting = watched(world, waiter.mutex('m', { lockDelayMs: 5_000 }).acquire());
    await world.settle();

    await waiter.forceRelease('mutex', 'm');
    await world.advance(4_900);
    expect(waiting.isResolved).toBe(false);
    await world.advance(200);

    expect(waiting.isResolved).toBe(true);
    await (await waiting.promise).release();
    await outcome(hold.release());
  });

  it('immediately notices a forceRelease that overtakes the response to its take', async () => {
    await using world = await World.open();
    const { holder, waiter, hold } = await secondTurn(world);
    world.delayReply(waiter, { method: 'txn', where: isTicketCreation, ms: 50 });
    const waiting = watched(world, outcome(waiter.mutex('m').acquire()));
    await world.settle();
    const [, mine] = await storedTickets(world, mutexPrefix('m'));

    await holder.forceRelease('mutex', 'm', { ticket: mine!.key });
    await world.advance(50);

    expect(waiting.isResolved).toBe(true);
    expect(await waiting.promise).toMatchObject({ code: 'CONFLICT' });
    await hold.release();
  });

  it('closes the watch after a second without use, and only counts the tickets again', async () => {
    await using world = await World.open();
    const { waiter, hold } = await secondTurn(world);
    await hold.release();

    await world.advance(1_000);

    expect(watchedKeys(world, waiter)).toEqual([]);
    const sorting = world.delayReply(waiter, { method: 'txn', where: sorts, ms: 0 });
    await world.run(waiter.mutex('m').run(() => {}));
    expect(sorting.hasFired).toBe(false);
  });
});

it('creating a ticket sorts the wait queue only if it had at most 64 tickets', async () => {
  expect(await sortsAfterWaitingAmong(64)).toBe(true);
  expect(await sortsAfterWaitingAmong(65)).toBe(false);
});

async function sortsAfterWaitingAmong(tickets: number): Promise<boolean> {
  await using world = await World.open();
  const [holder, waiter] = [await opened(world), await opened(world)];
  const hold = await holder.mutex('m').acquire();
  const waiting = waiter.mutex('m').acquire();
  await world.settle();
  const others = Array.from({ length: tickets - 1 }, (_, i) => `${mutexPrefix('m')}other-${i}`);
  await world.store.txn({ then: others.map((key) => put(key, '')) });
  await hold.release();
  await (await waiting).release();

  const sorting = world.delayReply(waiter, { method: 'txn', where: sorts, ms: 0 });
  await world.run(outcome(waiter.mutex('m').acquire({ timeoutMs: 100 })));

  world.allowKeys(mutexPrefix('m'));
  return sorting.hasFired;
}
