import { describe, expect, it } from 'vitest';
import type { Conclave, Mutex } from '../../src/index.js';
import { Hold } from '../../src/core/hold/hold.js';
import { World } from '../../src/testing/index.js';
import {
  delayOf,
  networkFaults,
  fullAfter,
  isMark,
  isRemoval,
  isTicketCreation,
  mutexPrefix,
  opened,
  storedTickets,
  watched,
} from './wait-queues.js';
import { outcome } from './observe.js';

const lockDelayMs = 4_000;
const mutex = (client: Conclave, name = 'm'): Mutex => client.mutex(name, { lockDelayMs });
/** Returns the ticket key that the lock delay marker names as the last holder. */
const marker = async (world: World, name = 'm'): Promise<string | undefined> => {
  const [kv] = (await world.store.get(delayOf(name))).kvs;
  return kv && Buffer.from(kv.value).toString();
};
const tickets = async (world: World): Promise<string[]> =>
  (await storedTickets(world, mutexPrefix('m'))).map(({ key }) => key);

/** Acquires the lock and then expires the holder's session, to simulate a crash. */
const crashed = async (world: World, name = 'm'): Promise<Hold> => {
  const client = await opened(world);
  const hold = await mutex(client, name).acquire();
  await world.expireSession(client);
  return hold;
};

describe('a lock delay', () => {
  // guarantees.md: lock-delay
  it('delays a waiter by that time after the holder crashes', async () => {
    await using world = await World.open();
    const [holder, client] = [await opened(world, 5_000), await opened(world)];
    const hold = await mutex(holder).acquire();
    const next = watched(world, mutex(client).acquire());
    const shortWait = watched(world, client.mutex('other').acquire());
    await world.settle();
    expect(await marker(world)).toBe(hold.key);

    world.crash(holder);
    while ((await tickets(world)).includes(hold.key)) await world.advance(100);
    const goneAt = world.now();
    await world.advance(lockDelayMs - 100);
    expect(next.isResolved).toBe(false);
    await world.advance(200);

    expect(next.at - goneAt).toBeGreaterThan(lockDelayMs - 200);
    const granted = await next.promise;
    expect(await marker(world)).toBe(granted.key);
    await granted.release();
    expect(await marker(world)).toBeUndefined();
    await (await shortWait.promise).release();
  });

  it('delays a client that arrives after the crash, counting from its arrival', async () => {
    await using world = await World.open();
    await crashed(world);
    await world.advance(60_000);

    const next = watched(world, mutex(await opened(world)).acquire());
    await world.advance(lockDelayMs - 1);
    expect(next.isResolved).toBe(false);
    await world.advance(1);

    expect(next.isResolved).toBe(true);
    await (await next.promise).release();
  });

  it.each([
    ['another process', false],
    ['another task of this process', true],
  ])('does not delay %s after a normal release', async (_, isLocal) => {
    await using world = await World.open();
    const client = await opened(world);
    const other = isLocal ? client : await opened(world);
    const hold = await mutex(client).acquire();
    const next = watched(world, mutex(other).acquire());
    await world.settle();

    await hold.release();
    await world.settle();

    expect(next.at).toBe(world.now());
    const granted = await next.promise;
    expect(await marker(world)).toBe(granted.key);
    await granted.release();
    expect(await marker(world)).toBeUndefined();
    await using after = await mutex(client).acquire();
    expect(after.isHeld()).toBe(true);
  });

  // guarantees.md: lock-delay
  it('also delays the next waiter if a successor crashes during the delay', async () => {
    await using world = await World.open();
    const first = await crashed(world);
    const successor = await opened(world);
    const waiting = outcome(mutex(successor).acquire());
    const next = watched(world, mutex(await opened(world)).acquire());
    await world.advance(lockDelayMs - 1_000);

    await world.expireSession(successor);
    expect(await waiting).toMatchObject({ code: 'SESSION_LOST' });
    expect(await marker(world)).toBe(first.key);
    await world.advance(lockDelayMs - 1);
    expect(next.isResolved).toBe(false);
    await world.advance(1);

    expect(next.isResolved).toBe(true);
    await (await next.promise).release();
  });

  it('does not apply after a waiter crashes without ever holding the lock', async () => {
    await using world = await World.open();
    const [holder, waiter] = [await opened(world), await opened(world)];
    const hold = await holder.mutex('m').acquire(); // writes no marker
    const waiting = outcome(mutex(waiter).acquire());
    await world.settle();
    await world.expireSession(waiter);
    await hold.release();

    await using next = await mutex(await opened(world)).acquire(); // without time passing

    expect(await waiting).toMatchObject({ code: 'SESSION_LOST' });
    expect(next.isHeld()).toBe(true);
  });

  it('counts from the first attempt for a process that times out and retries', async () => {
    await using world = await World.open();
    await crashed(world);
    const client = await opened(world);
    const attempt = (): Promise<unknown> =>
      world.run(outcome(mutex(client).acquire({ timeoutMs: lockDelayMs / 2 - 1 })));
    const startedAt = world.now();
    expect(await attempt()).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await attempt()).toMatchObject({ code: 'WAIT_TIMEOUT' });

    const hold = (await attempt()) as Hold;

    expect(hold.isHeld()).toBe(true);
    expect(world.now() - startedAt).toBe(lockDelayMs);
    await world.expireSession(client);
    expect(await attempt()).toMatchObject({ code: 'WAIT_TIMEOUT' }); // the delay restarts for this new crash
    await (await world.run(mutex(client).acquire())).release();
    expect(await marker(world)).toBeUndefined();
  });

  it('restarts after each crash', async () => {
    await using world = await World.open();
    await crashed(world);
    const second = await opened(world);
    const hold = await world.run(mutex(second).acquire());
    expect(await marker(world)).toBe(hold.key);
    await world.expireSession(second);

    const third = watched(world, mutex(await opened(world)).acquire());
    await world.advance(lockDelayMs - 1);
    expect(third.isResolved).toBe(false);
    await world.advance(1);

    await (await third.promise).release();
  });

  it('is honored only by clients that configure it, and only they remove its marker', async () => {
    await using world = await World.open();
    const { key } = await crashed(world);
    const client = await opened(world);

    await (await client.mutex('m').acquire()).release();
    expect(await mutex(client).tryAcquire()).toBeUndefined();
    const waiting = outcome(mutex(client).acquire({ timeoutMs: 1_000 }));
    await world.advance(1_000);

    expect(await waiting).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await world.settle();
    expect(await marker(world)).toBe(key);
    expect(await tickets(world)).toEqual([]);
    await (await world.run(mutex(client).acquire())).release();
    expect(await marker(world)).toBeUndefined();
  });

  it('counts toward the timeout, and is named in the timeout error', async () => {
    await using world = await World.open();
    const { key } = await crashed(world);
    const client = await opened(world);
    const waiting = outcome(mutex(client).acquire({ timeoutMs: lockDelayMs - 1 }));
    await world.advance(lockDelayMs - 1);

    expect(await waiting).toMatchObject({
      code: 'WAIT_TIMEOUT',
      message: expect.stringMatching(`${key}.* ${lockDelayMs}`) as unknown,
    });
    await world.advance(0);
    expect(await tickets(world)).toEqual([]);
    await (await world.run(mutex(client).acquire())).release();
  });

  it.each(['a signal', 'close', 'the end of the session', 'a removal of the ticket'])(
    'is interrupted by %s, leaving only the crash marker, which then expires',
    async (cause) => {
      await using world = await World.open();
      const { key } = await crashed(world);
      const client = await opened(world);
      const caller = new AbortController();
      const waiting = outcome(mutex(client).acquire({ signal: caller.signal }));
      await world.advance(1_000);
      const [mine] = await tickets(world);

      if (cause === 'a signal') caller.abort({ code: 'enough' });
      if (cause === 'close') await client.close();
      if (cause === 'the end of the session') await world.expireSession(client);
      if (cause === 'a removal of the ticket') await world.store.remove(mine ?? '');
      await world.advance(lockDelayMs - 1_001);
      expect(await marker(world)).toBe(key);
      await world.advance(lockDelayMs);

      const codes = ['enough', 'CLOSED', 'SESSION_LOST', 'CONFLICT'];
      expect(codes).toContain(((await waiting) as { code: string }).code);
      expect(await tickets(world)).toEqual([]);
      expect(await marker(world)).toBeUndefined();
    },
  );

  it('does not grant the lock while the session is in doubt', async () => {
    await using world = await World.open();
    await crashed(world);
    const client = await opened(world, 9_000);
    const next = watched(world, mutex(client).acquire());
    await world.advance(lockDelayMs - 100);
    world.latency(client, { replyMs: 1_000 });
    while ((await marker(world)) !== (await tickets(world))[0]) await world.advance(100);
    await world.advance(500);
    world.jumpWall(client, 60_000);

    await world.advance(700); // the marker write is confirmed, but the renewal sent after the jump is not
    expect(next.isResolved).toBe(false);
    await world.advance(3_000);
    world.latency(client, {});
    await world.advance(1_000);

    expect(next.isResolved).toBe(true);
    await (await next.promise).release();
  });

  it('leaves no ticket or marker if etcd applies the request but responds with NOSPACE', async () => {
    await using world = await World.open();
    const client = await opened(world);
    fullAfter(world, isTicketCreation);

    expect(await outcome(mutex(client).acquire())).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });

    expect(await tickets(world)).toEqual([]);
    expect(await marker(world)).toBeUndefined();
    await using hold = await mutex(client).acquire();
    expect(hold.isHeld()).toBe(true);
  });

  it('fails the wait and removes the ticket if the marker cannot be written over quota', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    const hold = await mutex(other).acquire();
    const waiting = outcome(mutex(client).acquire());
    await world.settle();
    world.engine.noSpace = true;

    await hold.release();

    expect(await world.run(waiting)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    expect(await tickets(world)).toEqual([]);
    world.engine.noSpace = false;
  });

  it('passes the position to the next local task after a quota error for the marker', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    const hold = await mutex(other).acquire();
    const [first, second] = [outcome(mutex(client).acquire()), mutex(client).acquire()];
    await world.settle();
    const position = world.revision;
    fullAfter(world, isMark);

    await hold.release();

    expect(await world.run(first)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    await using next = await world.run(second);
    expect(next.fencingToken).toBe(position);
    expect(await marker(world)).toBe(next.key);
  });
});

describe('a lock delay that no caller waits out', () => {
  const attempts = {
    tryAcquire: (client: Conclave) => mutex(client).tryAcquire(),
    'a timeout of 0': (client: Conclave) => outcome(mutex(client).acquire({ timeoutMs: 0 })),
    'a short timeout': (client: Conclave) => outcome(mutex(client).acquire({ timeoutMs: 10 })),
    'a multi-lock': (client: Conclave) => client.multiLock(['other', 'm'], { lockDelayMs }).tryAcquire(),
  };

  // guarantees.md: lock-delay
  it.each(Object.entries(attempts))(
    'ends on time for a process that uses %s, although elections restart leases',
    async (_, attempt) => {
      await using world = await World.open();
      await crashed(world);
      await world.advance(60_000);
      const client = await opened(world);
      const endsAt = world.now() + lockDelayMs;
      expect(await world.run(attempt(client))).not.toBeInstanceOf(Hold);
      await world.advance(endsAt - world.now() - 20);
      world.leaderChange();
      expect(await world.run(attempt(client))).not.toBeInstanceOf(Hold);
      await world.advance(endsAt - world.now());

      await using hold = (await world.run(attempt(client))) as Hold;

      expect(hold.isHeld()).toBe(true);
      await world.advance(3 * lockDelayMs); // the lease of the old marker expires
      expect(await marker(world)).toContain(mutexPrefix('m'));
    },
  );

  // guarantees.md: lock-delay
  it.each(Object.entries(attempts))(
    'ends for processes that exit after one attempt with %s',
    async (_, attempt) => {
      await using world = await World.open();
      await crashed(world);
      const granted: boolean[] = [];
      for (let run = 0; run < 4; run++) {
        const client = await world.client();
        granted.push((await world.run(attempt(client))) instanceof Hold);
        await world.run(client.close());
        await world.advance(0.4 * lockDelayMs);
      }
      expect(granted).toEqual([false, false, false, true]);
    },
  );

  it('does not start while the holder is alive', async () => {
    await using world = await World.open();
    const [holder, client] = [await opened(world), await opened(world)];
    const hold = await mutex(holder).acquire();
    expect(await mutex(client).tryAcquire()).toBeUndefined();
    await world.advance(2 * lockDelayMs);
    expect(await marker(world)).toBe(hold.key);
    await world.expireSession(holder);

    expect(await mutex(client).tryAcquire()).toBeUndefined();

    await (await world.run(mutex(client).acquire())).release();
  });

  it("leaves the next holder's marker alone if its requests arrive late", async () => {
    await using world = await World.open();
    await crashed(world);
    const [slow, next] = [await opened(world, 60_000), await opened(world, 60_000)];
    const fault = world.repeatRequest(slow, { method: 'txn', where: isMark, ms: lockDelayMs - 100 });
    await world.run(mutex(slow).tryAcquire());

    await using hold = await world.run(next.mutex('m', { lockDelayMs: 100 }).acquire());
    await world.advance(3 * lockDelayMs);

    expect(fault.hasFired).toBe(true);
    expect(await marker(world)).toBe(hold.key);
  });

  it('is reported by inspect until it ends', async () => {
    await using world = await World.open();
    const { key: previousKey } = await crashed(world);
    const client = await opened(world);
    expect((await mutex(client).inspect()).lockDelay).toEqual({ previousKey, isRunning: false });
    const acquiring = mutex(client).acquire();
    await world.advance(100);
    const states = await client.multiLock(['m', 'other'], { lockDelayMs }).inspect();
    expect([...states.values()].map(({ lockDelay }) => lockDelay)).toEqual([
      { previousKey, isRunning: true },
      undefined,
    ]);

    await using hold = await world.run(acquiring);

    expect(await mutex(client).inspect()).toMatchObject({ holder: { key: hold.key } });
    expect(await mutex(client).inspect()).not.toHaveProperty('lockDelay');
  });
});

describe.each(networkFaults)('with a lock delay, a ticket creation %s', (_, inject) => {
  it.each(['acquire', 'tryAcquire'] as const)(
    'succeeds or times out in %s, and never leaves keys behind',
    async (method) => {
      await using world = await World.open();
      const client = await opened(world, 60_000);
      const fault = inject(world, client, { method: 'txn', where: isTicketCreation });

      const hold = await world.run(outcome(mutex(client)[method]()));

      expect(fault.hasFired).toBe(true);
      if (hold instanceof Hold) {
        expect(await tickets(world)).toEqual([hold.key]);
        expect(await marker(world)).toBe(hold.key);
        await hold.release();
      } else {
        expect(hold).toMatchObject({ code: 'UNAVAILABLE' }); // tryAcquire does not wait that long
        expect(method).toBe('tryAcquire');
      }
      await world.advance(30_000);
      expect(await tickets(world)).toEqual([]);
      expect(await marker(world)).toBeUndefined();
    },
  );

  it('does not let tryAcquire succeed after a crash, and leaves no ticket', async () => {
    await using world = await World.open();
    world.allowKeys(delayOf('m'));
    const { key } = await crashed(world);
    const client = await opened(world, 60_000);
    inject(world, client, { method: 'txn', where: isTicketCreation });

    const tried = await world.run(outcome(mutex(client).tryAcquire()));
    if (tried !== undefined) expect(tried).toMatchObject({ code: 'UNAVAILABLE' });

    expect(await marker(world)).toBe(key);
    await world.advance(30_000);
    expect(await tickets(world)).toEqual([]);
  });
});

describe.each(networkFaults)('a marker write %s', (_, inject) => {
  it('grants the lock after a release, and the next release removes the marker', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const hold = await mutex(other).acquire();
    const waiting = mutex(client).acquire();
    await world.settle();
    const fault = inject(world, client, { method: 'txn', where: isMark });
    await hold.release();

    const next = await world.run(waiting);

    expect(fault.hasFired).toBe(true);
    expect(await marker(world)).toBe(next.key);
    await next.release();
    await world.advance(30_000);
    expect(await marker(world)).toBeUndefined();
  });

  it('does not shorten the delay after a crash or overwrite a later marker', async () => {
    await using world = await World.open();
    await crashed(world);
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const startedAt = world.now();
    const waiting = watched(world, mutex(client).acquire());
    await world.advance(lockDelayMs - 1);
    const fault = inject(world, client, { method: 'txn', where: isMark });

    const hold = await world.run(waiting.promise);

    expect(fault.hasFired).toBe(true);
    expect(waiting.at - startedAt).toBeGreaterThanOrEqual(lockDelayMs);
    expect(await marker(world)).toBe(hold.key);
    await hold.release();
    await using next = await world.run(mutex(other).acquire());
    await world.advance(30_000);
    expect(await marker(world)).toBe(next.key);
  });

  it('leaves no keys if it is aborted, even if it arrives late', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const hold = await mutex(other).acquire();
    const caller = new AbortController();
    const waiting = outcome(mutex(client).acquire({ signal: caller.signal }));
    await world.settle();
    const fault = inject(world, client, { method: 'txn', where: isMark });
    world.latency(client, { replyMs: 10 });
    await hold.release();
    await world.advance(22); // the client has seen the release and read the wait queue, and the marker write is in flight

    caller.abort('enough');

    expect(fault.hasFired).toBe(true);
    expect(await waiting).toBe('enough'); // immediately, regardless of the marker write
    await world.advance(30_000);
    expect(await tickets(world)).toEqual([]);
    expect(await marker(world)).toBeUndefined();
  });
});

describe.each(networkFaults)('a release %s', (_, inject) => {
  it('removes its own marker once and does not remove a later one', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    const hold = await mutex(client).acquire();
    inject(world, client, { method: 'txn', where: isRemoval });

    await world.run(hold.release());

    expect(await marker(world)).toBeUndefined();
    await using next = await mutex(other).acquire();
    await world.advance(30_000);
    expect(await marker(world)).toBe(next.key);
  });
});

describe('a multi-lock with a lock delay', () => {
  it('waits only once, however many of its locks a crashed client held', async () => {
    await using world = await World.open();
    const holder = await opened(world);
    await holder.multiLock(['a', 'b', 'c'], { lockDelayMs }).acquire();
    await world.expireSession(holder);
    const client = await opened(world);

    const next = watched(world, client.multiLock(['c', 'd', 'b', 'a'], { lockDelayMs }).acquire());
    await world.advance(lockDelayMs - 1);
    expect(next.isResolved).toBe(false);
    await world.advance(1);

    expect(next.isResolved).toBe(true);
    const hold = await next.promise;
    expect(await Promise.all(['c', 'd', 'b', 'a'].map((name) => marker(world, name)))).toEqual(hold.keys);
    await hold.release();
    expect(await Promise.all(['a', 'b', 'c', 'd'].map((name) => marker(world, name)))).toEqual(
      Array(4).fill(undefined),
    );
  });

  it('waits even if only one of its locks has a crash marker', async () => {
    await using world = await World.open();
    await crashed(world, 'b');
    const client = await opened(world);

    const next = watched(world, client.multiLock(['a', 'b'], { lockDelayMs }).acquire());
    await world.advance(lockDelayMs - 1);
    expect(next.isResolved).toBe(false);
    expect(await client.multiLock(['a', 'x'], { lockDelayMs }).tryAcquire()).toBeUndefined();
    await world.advance(1);

    await (await next.promise).release();
  });

  it('rejects and releases its other tickets if one is deleted during the delay', async () => {
    await using world = await World.open();
    world.allowKeys(delayOf('b'));
    await crashed(world, 'b');
    const client = await opened(world);
    const waiting = outcome(client.multiLock(['a', 'b'], { lockDelayMs }).acquire({ timeoutMs: 60_000 }));
    await world.advance(1_000);
    const [mine] = await storedTickets(world, mutexPrefix('b'));
    await world.store.remove(mine?.key ?? '');
    await world.advance(lockDelayMs);

    expect(await waiting).toMatchObject({ code: 'CONFLICT' });
    expect(await marker(world, 'a')).toBeUndefined();
    expect(await storedTickets(world, mutexPrefix('a'))).toEqual([]);
  });

  it.each(networkFaults)('acquires all locks or none with a request %s', async (_, inject) => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    inject(world, client, { method: 'txn', where: isTicketCreation });

    const hold = await world.run(client.multiLock(['a', 'b'], { lockDelayMs }).acquire());

    expect(await Promise.all(['a', 'b'].map((name) => marker(world, name)))).toEqual(hold.keys);
    await hold.release();
    await world.advance(30_000);
    expect(await storedTickets(world, 'conclave/lock/')).toEqual([]);
    expect(await Promise.all(['a', 'b'].map((name) => marker(world, name)))).toEqual([undefined, undefined]);
  });
});

it('a ticket creation with an unknown outcome is cleaned up once etcd is back under quota', async () => {
  await using world = await World.open();
  const client = await opened(world, 60_000);
  world.repeatRequest(client, { method: 'txn', where: isTicketCreation, isSilent: true, ms: 20_000 });
  const waiting = outcome(mutex(client).acquire({ timeoutMs: 3_000 }));
  await world.settle(); // applied, but with no response
  const [mine] = await tickets(world);
  world.engine.noSpace = true;
  await world.advance(8_000);
  expect(await waiting).toMatchObject({ code: 'WAIT_TIMEOUT' });
  expect(await tickets(world)).toEqual([mine]);

  world.engine.noSpace = false;
  await world.advance(2_000);

  expect(await tickets(world)).toEqual([]);
  expect(await marker(world)).toBeUndefined();
  await world.advance(20_000);
  expect(await tickets(world)).toEqual([]);
});

describe('a task with a lock delay queued behind a local task without one', () => {
  it.each(['gives up', 'releases'])(
    'gets its own ticket if the other task %s, and its crash delays the next holder',
    async (end) => {
      await using world = await World.open();
      const [client, next] = [await opened(world, 3_000), await opened(world, 60_000)];
      const plain = await client.mutex('m').acquire();
      const delayed = mutex(client).acquire();
      await world.settle();
      if (end === 'releases') await plain.release();
      else {
        const shortWait = outcome(client.mutex('m').acquire({ timeoutMs: 100 }));
        await world.advance(200);
        await shortWait;
        await plain.release();
      }
      const hold = await delayed;
      expect(await marker(world)).toBe(hold.key);
      const startedAt = world.now();
      const waiting = watched(world, mutex(next).acquire());
      await world.settle();
      world.crash(client);

      await world.run(waiting.promise);

      expect(waiting.at - startedAt).toBeGreaterThanOrEqual(lockDelayMs);
      await (await waiting.promise).release();
    },
  );
});

// guarantees.md: lock-delay
describe('a multi-lock that loses one name', () => {
  it.each(['force-released', 'deleted'])('keeps the delay of the others if it was %s', async (mode) => {
    await using world = await World.open();
    const [holder, client] = [await opened(world), await opened(world)];
    const hold = await holder.multiLock(['from', 'to'], { lockDelayMs }).acquire();
    const starts = ['from', 'to'].map((name) => mutex(client, name).run(() => world.now()));
    await world.settle();
    const lostAt = world.now();

    if (mode === 'deleted') await world.store.remove(hold.key).then(() => outcome(hold.commit([])));
    else await client.forceRelease('mutex', 'from');

    expect(await world.run(Promise.all(starts))).toEqual([lostAt + lockDelayMs, lostAt + lockDelayMs]);
  });
});
