import { describe, expect, it } from 'vitest';
import { type Conclave, prefix } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome, ticketsOf } from './observe.js';
import { opened } from './wait-queues.js';

/** Records the order in which the lock is acquired. */
function turns(): { readonly order: string[]; runLocked: (client: Conclave, name: string) => Promise<void> } {
  const order: string[] = [];
  return { order, runLocked: (client, name) => client.mutex('m').run(() => void order.push(name)) };
}

// All tasks of a process share one position in the wait queue.
describe('a task that stops waiting', () => {
  // guarantees.md: lock-fifo
  it('passes the position of its process to the next local task', async () => {
    await using world = await World.open();
    const [holder, client, other] = [await world.client(), await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const { order, runLocked } = turns();
    const first = outcome(client.mutex('m').acquire({ timeoutMs: 1_000 }));
    const all = [runLocked(client, 'second'), runLocked(client, 'third')];
    await world.settle();
    const before = await ticketsOf(world, 'm');
    all.push(runLocked(other, 'later'));

    await world.advance(2_000);
    expect(await first).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect((await ticketsOf(world, 'm')).slice(0, 2)).toEqual(before);
    await hold.release();
    await world.run(Promise.all(all));

    expect(order).toEqual(['second', 'later', 'third']);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('passes the position on even while the request for the ticket is in flight', async () => {
    await using world = await World.open();
    const [holder, client, other] = [await world.client(), await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    await (await client.mutex('warm-up').acquire()).release();
    const { order, runLocked } = turns();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 500 });
    const first = outcome(client.mutex('m').acquire({ timeoutMs: 100 }));
    const all = [runLocked(client, 'second')];
    await world.settle();
    all.push(runLocked(other, 'later'));

    await world.advance(1_000);
    expect(await first).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await hold.release();
    await world.run(Promise.all(all));

    expect(order).toEqual(['second', 'later']);
  });

  it('passes the position on at any point during the handover', async () => {
    for (let moment = 0, grants = 0; grants < 3; moment++) {
      expect(moment).toBeLessThan(200);
      await using world = await World.open();
      const [holder, client, other] = [await world.client(), await world.client(), await world.client()];
      const hold = await holder.mutex('m').acquire();
      const { order, runLocked } = turns();
      const caller = new AbortController();
      const first = outcome(client.mutex('m').acquire({ signal: caller.signal }));
      const second = runLocked(client, 'second');
      await world.settle();
      const later = runLocked(other, 'later');
      await world.settle();

      void hold.release();
      for (let turn = 0; turn < moment; turn++) await Promise.resolve();
      caller.abort('enough');

      const result = await first;
      if (result !== 'enough') {
        grants++;
        await (result as typeof hold).release();
      }
      await world.run(Promise.all([second, later]));
      // After a task has held the lock, its whole process moves to the back of the wait queue.
      expect(order).toEqual(result === 'enough' ? ['second', 'later'] : ['later', 'second']);
      expect(await ticketsOf(world, 'm')).toEqual([]);
    }
  });

  it('does not pass on a deleted ticket, so the next task gets a new one', async () => {
    await using world = await World.open();
    const [holder, client] = [await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const first = outcome(client.mutex('m').acquire());
    const second = client.mutex('m').acquire();
    await world.settle();
    const [, ticket] = await ticketsOf(world, 'm');

    await world.store.remove(ticket?.key ?? '');
    await world.advance(15_000); // there is no notification, so the periodic resync has to detect it
    expect(await first).toMatchObject({ code: 'CONFLICT' });
    await hold.release();

    await using next = await second;
    expect(next.isHeld()).toBe(true);
  });

  it('leaves the wait queue if it is the last local task, and a concurrent caller gets a new ticket', async () => {
    await using world = await World.open();
    const [holder, client] = [await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const caller = new AbortController();
    const first = outcome(client.mutex('m').acquire({ signal: caller.signal }));
    await world.settle();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 300 });
    caller.abort('enough');
    expect(await first).toBe('enough');
    await world.advance(100);

    const second = client.mutex('m').acquire();
    await world.advance(300);
    await hold.release();

    await using next = await world.run(second);
    expect(next.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });
});

describe.each([
  ['mutex', (client: Conclave) => client.mutex('m')],
  ['semaphore', (client: Conclave) => client.semaphore('m', { limit: 1 })],
  ['write lock', (client: Conclave) => client.rwLock('m').write],
])('a %s ticket that was deleted before a call', (_, lockOf) => {
  async function deleteTickets(world: World): Promise<void> {
    const { kvs } = await world.store.get(prefix('conclave/'));
    const tickets = kvs.filter(({ key, lease }) => lease !== 0n && Buffer.from(key).includes('/m/'));
    for (const { key } of tickets) await world.store.remove(key);
  }

  // A process keeps up to 16 tickets in a wait queue, and only a task without a seat can inherit a ticket.
  it('does not admit it, although the response to its creation arrives later', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    await lockOf(client).run(() => {});
    world.latency(client, { requestMs: 0, replyMs: 500 });
    const caller = new AbortController();
    const earlier = Array.from({ length: 16 }, () =>
      outcome(lockOf(client).acquire({ signal: caller.signal })),
    );
    await world.advance(100);
    caller.abort();
    await Promise.all(earlier);
    await deleteTickets(world);
    await using hold = await lockOf(other).acquire();

    const late = outcome(lockOf(client).run(() => hold.fencingToken, { timeoutMs: 3_000 }));

    expect(await world.run(late)).toMatchObject({ code: 'WAIT_TIMEOUT' });
    world.latency(client, { requestMs: 0, replyMs: 0 });
  });
});

it('a task does not inherit the ticket of a release that was sent before its call', async () => {
  await using world = await World.open();
  const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
  const first = await client.mutex('m').acquire();
  const second = outcome(client.mutex('m').acquire({ timeoutMs: 100 }));
  await world.settle();
  world.delayReply(client, { method: 'txn', nth: 1, ms: 500 });
  const released = first.release();
  await world.run(second);
  const [ticket] = await ticketsOf(world, 'm');
  await world.store.remove(ticket!.key);
  await using hold = await other.mutex('m').acquire();

  const late = outcome(client.mutex('m').run(() => hold.fencingToken, { timeoutMs: 3_000 }));

  expect(await world.run(late)).toMatchObject({ code: 'WAIT_TIMEOUT' });
  await released;
});

// The first local waiter is always about to time out, so it has less than a round trip in which to be admitted.
it.each([
  [{}, 48],
  [{ lockDelayMs: 1_000 }, 20],
])('an overloaded process keeps taking turns on a mutex with %o', async (options, expected) => {
  await using world = await World.open({ trace: false });
  const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
  world.latency(client, { requestMs: 5, replyMs: 5 });
  const hold = await other.mutex('m', options).acquire();
  let grants = 0;
  const callFor = async (ms: number): Promise<void> => {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 4) {
      void outcome(client.mutex('m', options).run(() => grants++, { timeoutMs: 200 }));
      await world.advance(4);
    }
  };
  await callFor(400);

  await hold.release();
  await callFor(400);
  const theirs = outcome(other.mutex('m', options).run(() => 'granted', { timeoutMs: 100 }));
  await callFor(100);

  expect(grants).toBe(expected); // in 50 round trips. With a lock delay, a grant takes two.
  expect(await theirs).toBe('granted');
  await world.advance(1_000);
});

it('a process whose calls all time out within a round trip does not block other processes', async () => {
  await using world = await World.open({ trace: false });
  const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
  world.latency(client, { requestMs: 50, replyMs: 50 });
  let theirs: Promise<unknown> | undefined;
  for (let elapsedMs = 0; elapsedMs < 1_000; elapsedMs += 20) {
    void outcome(client.mutex('m').run(() => {}, { timeoutMs: 50 }));
    if (elapsedMs === 100) theirs = outcome(other.mutex('m').run(() => 'granted', { timeoutMs: 300 }));
    await world.advance(20);
  }

  expect(await theirs).toBe('granted');
  await world.advance(1_000);
});

describe('a ticket whose removal is denied does not hide the AuthError', () => {
  it('after its own check was denied', async () => {
    await using world = await World.open();
    const [holder, client] = [await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const calls = [1, 2].map(() => outcome(client.mutex('m').acquire({ timeoutMs: 15_000 })));
    await world.advance(400);

    world.deny(client, 'conclave/lock/');
    await hold.release();

    expect(await world.run(Promise.all(calls))).toMatchObject([{ code: 'AUTH' }, { code: 'AUTH' }]);
  });

  it.each(['permission', 'password'])('after its only task timed out without a %s', async (lacking) => {
    await using world = await World.open();
    const [holder, client] = [await world.client(), await world.client()];
    await using _ = await holder.mutex('m').acquire();
    void outcome(client.mutex('m').acquire({ timeoutMs: 400 }));
    await world.advance(390);
    if (lacking === 'permission') world.deny(client, 'conclave/lock/');
    else world.rotatePassword(client);
    await world.advance(500);

    const calls = [client.mutex('m').tryAcquire(), client.mutex('m').acquire({ timeoutMs: 15_000 })];

    const outcomes = await world.run(Promise.all(calls.map((call) => outcome(call))));
    expect(outcomes).toMatchObject([{ code: 'AUTH' }, { code: 'AUTH' }]);
  });
});

describe('while the ticket of a task that timed out is checked', () => {
  it('a denied permission rejects the next task', async () => {
    await using world = await World.open();
    const [holder, client] = [await world.client(), await world.client()];
    await using _ = await holder.mutex('m').acquire();
    void outcome(client.mutex('m').acquire({ timeoutMs: 400 }));
    const second = outcome(client.mutex('m').acquire({ timeoutMs: 15_000 }));
    await world.advance(390);

    world.deny(client, 'conclave/lock/');

    expect(await world.run(second)).toMatchObject({ code: 'AUTH' });
  });

  it.each([0, 500])('a tryAcquire keeps the position if the lock is released after %i ms', async (heldMs) => {
    await using world = await World.open();
    const [holder, client, other] = [await world.client(), await opened(world, 60_000), await world.client()];
    const { order, runLocked } = turns();
    world.latency(client, { requestMs: 5, replyMs: 5 });
    const hold = await holder.mutex('m').acquire();
    for (const timeoutMs of [400, 406]) void outcome(client.mutex('m').acquire({ timeoutMs }));
    await world.advance(100);
    const theirs = runLocked(other, 'later');
    await world.advance(302);

    const tried = client.mutex('m').tryAcquire();
    await world.advance(1);
    const ours = runLocked(client, 'ours');
    if (heldMs > 0) await world.advance(heldMs);
    await hold.release();
    await world.run(Promise.all([ours, theirs]));

    expect(await tried).toBeUndefined();
    expect(order).toEqual(['ours', 'later']);
  });

  it('a task that calls during an outage inherits the turn', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await world.client()];
    const { order, runLocked } = turns();
    world.latency(client, { requestMs: 5, replyMs: 5 });
    for (const timeoutMs of [7, 500]) void outcome(client.mutex('m').acquire({ timeoutMs }));
    await world.advance(8);
    const theirs = runLocked(other, 'later');
    await world.advance(3);
    world.partition(client, { refuses: true });
    await world.advance(9);

    const ours = runLocked(client, 'ours');
    await world.advance(3_000);
    world.heal(client);
    await world.run(Promise.all([ours, theirs]));

    expect(order).toEqual(['ours', 'later']);
  });
});

it('an overloaded process learns that another process holds the mutex', async () => {
  await using world = await World.open({ trace: false });
  const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
  world.latency(client, { requestMs: 5, replyMs: 5 });
  await using _ = await other.mutex('m').acquire();
  const calls: Promise<unknown>[] = [];
  let tried: unknown = 'pending';
  for (let elapsedMs = 0; elapsedMs < 800; elapsedMs += 4) {
    calls.push(outcome(client.mutex('m').acquire({ timeoutMs: 200 })));
    if (elapsedMs === 760) void outcome(client.mutex('m').tryAcquire()).then((result) => (tried = result));
    await world.advance(4);
  }

  expect(tried).toBeUndefined();
  expect(String(await calls[125])).toContain('another task in this process holds it or is waiting for it');
  await world.advance(1_000);
});

// guarantees.md: lock-fifo
it('tasks that time out together and retry keep the position of their process', async () => {
  await using world = await World.open({ trace: false });
  const [holder, client, other] = [await world.client(), await opened(world, 60_000), await world.client()];
  world.latency(client, { requestMs: 5, replyMs: 5 });
  const hold = await holder.mutex('m').acquire();
  const order: string[] = [];
  const retrying = async (): Promise<void> => {
    const attempt = (): Promise<unknown> =>
      outcome(client.mutex('m').run(() => void order.push('retrying'), { timeoutMs: 400 }));
    while ((await attempt()) !== undefined);
  };
  const all: Promise<unknown>[] = [retrying(), retrying()];
  await world.advance(100);
  all.push(other.mutex('m').run(() => order.push('later')));

  await world.advance(900);
  await hold.release();
  await world.run(Promise.all(all));

  expect(order).toEqual(['retrying', 'later', 'retrying']);
});

// guarantees.md: lock-fifo
it('a process whose tasks have short timeouts still gets a turn in every round', async () => {
  await using world = await World.open({ trace: false });
  const stop = new AbortController();
  let theirs = 0;
  const others = [await world.client(), await world.client(), await world.client()].map(async (other) => {
    while (!stop.signal.aborted) {
      await other.mutex('m').run(() => world.sleep(other, 300));
      theirs++;
    }
  });
  const client = await world.client();
  let mine = 0;
  const requests: Promise<void>[] = [];
  for (let i = 0; i < 40; i++) {
    const request = client.mutex('m').run(() => world.sleep(client, 300), { timeoutMs: 1_500 });
    requests.push(
      request.then(
        () => {
          mine++;
        },
        () => {},
      ),
    );
    await world.advance(500);
  }
  stop.abort();
  await world.run(Promise.all([...requests, ...others]));
  expect(mine).toBeGreaterThanOrEqual(theirs / 3 - 1);
});

// guarantees.md: lock-fifo
it('a task without a ticket does not overtake earlier tasks when an even earlier one gives up', async () => {
  await using world = await World.open();
  const semaphore = (await world.client()).semaphore('s', { limit: 1 });
  const hold = await semaphore.acquire();
  const caller = new AbortController();
  const first = outcome(semaphore.acquire({ signal: caller.signal }));
  const order: number[] = [];
  const tasks = Array.from({ length: 20 }, (_, i) => semaphore.run(() => order.push(i)));
  await world.settle();

  caller.abort();
  await first;
  await world.settle();
  await hold.release();
  await world.run(Promise.all(tasks));

  expect(order).toEqual(tasks.map((_, i) => i));
});
