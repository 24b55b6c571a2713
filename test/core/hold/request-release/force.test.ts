import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  ConflictError,
  ForcedRelease,
  HoldLostError,
  prefix,
  put,
} from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { outcome, ticketsOf } from '../../../lock/observe.js';
import { marks, sendsMessage, two } from './fixture.js';

const forceOptions = { reason: 'stuck' };

/** The expected cause, which names the client that forced the release and its reason. */
const named = {
  name: 'ForcedRelease',
  by: expect.objectContaining({ name: 'requester' }) as unknown,
  reason: 'stuck',
  message: expect.stringMatching(/requester.*stuck/) as unknown,
};

describe('forceRelease', () => {
  // guarantees.md: force-release
  // runbooks.md: runbooks
  it('immediately notifies the holder of the requester and the reason, and passes the lock on', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    const waiting = requester.mutex('m').acquire();
    await world.settle();

    const hit = await requester.forceRelease('mutex', 'm', forceOptions);
    await world.settle();

    expect(hit).toMatchObject({ key: hold.key, fencingToken: hold.fencingToken, holder: { name: 'holder' } });
    expect(hold.isHeld()).toBe(false);
    expect(hold.signal.reason).toBeInstanceOf(HoldLostError);
    expect(hold.signal.reason).toMatchObject({
      cause: named,
      message: expect.stringContaining('requester') as unknown,
    });
    expect((hold.signal.reason as Error).cause).toBeInstanceOf(ForcedRelease);
    expect(hold.releaseRequested.aborted).toBe(false);
    await using next = await waiting;
    expect(next.isHeld()).toBe(true);
    expect(await marks(world, 'forced')).toEqual([]); // read and then deleted
    expect(await outcome(hold.commit([put('x', 'y')]))).toBeInstanceOf(HoldLostError);
  });

  it("does not affect the holder's session or its other holds", async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    await using other = await holder.mutex('other').acquire();
    await requester.forceRelease('mutex', 'm', forceOptions);
    await world.settle();
    expect([hold.isHeld(), other.isHeld()]).toEqual([false, true]);
    await using again = await holder.mutex('m').acquire();
    expect(again.isHeld()).toBe(true);
  });

  it('does nothing and opens no session if the wait queue is empty', async () => {
    await using world = await World.open();
    const requester = await world.client();
    expect(await requester.forceRelease('mutex', 'm', forceOptions)).toBeUndefined();
    expect(world.calls(requester).map(({ method }) => method)).toEqual(['get']);
  });

  it('removes the specified ticket, even that of a waiter, and notifies its owner', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const third = await world.client();
    await using hold = await holder.mutex('m').acquire();
    const waiting = outcome(third.mutex('m').acquire());
    await world.settle();
    const [, waiter] = await ticketsOf(world, 'm');

    const hit = await requester.forceRelease('mutex', 'm', { ...forceOptions, ticket: waiter!.key });
    await requester.close(); // closing deletes the message, but the waiter still receives it
    await world.advance(1_000);

    expect(hit?.key).toBe(waiter!.key);
    expect(await waiting).toBeInstanceOf(ConflictError);
    expect(await waiting).toMatchObject({ code: 'CONFLICT', cause: named });
    expect(hold.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });

  it('does nothing if the specified ticket no longer exists', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    await world.advance(1_000); // long enough for another process to have read the key
    await hold.release();
    await using next = await holder.mutex('m').acquire();
    expect(await requester.forceRelease('mutex', 'm', { ...forceOptions, ticket: hold.key })).toBeUndefined();
    await world.settle();
    expect(next.isHeld()).toBe(true);
  });

  it('does nothing if the specified fencing token is stale, even if the key was reused', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const { key: ticket, fencingToken } = await holder.mutex('m').run((hold) => hold);
    await using next = await holder.mutex('m').acquire();
    expect(next.key).toBe(ticket);

    expect(
      await requester.forceRelease('mutex', 'm', { ...forceOptions, ticket, fencingToken }),
    ).toBeUndefined();
    expect(await requester.forceRelease('mutex', 'm', { ...forceOptions, fencingToken })).toBeUndefined();
    await world.settle();
    expect(next.isHeld()).toBe(true);

    const hit = await requester.forceRelease('mutex', 'm', {
      ...forceOptions,
      ticket,
      fencingToken: next.fencingToken,
    });
    await world.settle();
    expect(hit?.key).toBe(ticket);
    expect(next.isHeld()).toBe(false);
  });

  it('notifies a waiter whose wait queue watch is ahead of its session watch', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const third = await world.client({ sessionTtlMs: 60_000 });
    await using hold = await holder.mutex('m').acquire();
    const waiting = outcome(third.mutex('m').acquire());
    await world.settle();
    const [, waiter] = await ticketsOf(world, 'm');
    // The session's watch starts first. A read recovers the events that it missed.
    world.partition(third, { refuses: true });
    await requester.forceRelease('mutex', 'm', { ...forceOptions, ticket: waiter!.key });
    await world.store.put('elsewhere', 'x');
    world.compact();
    world.heal(third);
    await world.advance(20_000);
    expect(await waiting).toMatchObject({ code: 'CONFLICT', cause: named });
    expect(hold.isHeld()).toBe(true);
  });

  it('is detected by the periodic resync if no watch reports it', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.lagWatches(holder, 300_000);
    await requester.forceRelease('mutex', 'm', forceOptions);
    await world.advance(61_000);
    expect(hold.signal.reason).toMatchObject({ cause: named });
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it('is detected by a holder whose watch was compacted', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.partition(holder, { refuses: true });
    await requester.forceRelease('mutex', 'm', forceOptions);
    await world.store.put('elsewhere', 'x');
    world.compact();
    world.heal(holder);
    await world.advance(5_000);
    expect(hold.signal.reason).toMatchObject({ cause: named });
  });

  it('produces a lost hold if it happens before the acquire response arrives', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    world.delayReply(holder, { method: 'txn', ms: 500 });
    const acquiring = holder.mutex('m').acquire();
    await world.settle();
    await requester.forceRelease('mutex', 'm', forceOptions);
    await world.advance(500);

    const hold = await acquiring;

    expect(hold.isHeld()).toBe(false);
    expect(hold.signal.reason).toMatchObject({ cause: named });
    expect(await outcome(hold.release())).toBeInstanceOf(HoldLostError);
  });

  it("aborts a reader's callback if it happens before the upgrade response arrives", async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const running = holder.rwLock('l').read.run(async (reader) => {
      world.delayReply(holder, { method: 'txn', ms: 500 });
      const upgrading = outcome(reader.tryUpgrade());
      await world.settle();
      await requester.forceRelease('rwLock', 'l', forceOptions);
      await world.advance(500);

      expect(await upgrading).toMatchObject({ code: 'HOLD_LOST', cause: named });
      expect(reader.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: named });
    });
    expect(await outcome(running)).toBeInstanceOf(HoldLostError);
  });

  it('prevents a callback from starting under a lost hold', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    world.delayReply(holder, { method: 'txn', ms: 500 });
    let hasRun = false;
    const running = outcome(holder.rwLock('l').read.run(() => void (hasRun = true)));
    await world.settle();
    await requester.forceRelease('rwLock', 'l', forceOptions);
    await world.advance(500);
    expect(await running).toMatchObject({ code: 'HOLD_LOST', cause: named });
    expect(hasRun).toBe(false);
  });

  it('is reported by a release that precedes the notification', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.lagWatches(holder, 1_000);
    await requester.forceRelease('mutex', 'm', forceOptions);
    expect(await outcome(hold.release())).toBeInstanceOf(HoldLostError);
    await world.advance(2_000);
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it('ends all holds of a reentrant lock', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const mutex = holder.mutex('m', { reentrant: true });
    const observed: unknown[] = [];
    const running = mutex.run((outer) =>
      mutex.run(async (inner) => {
        await requester.forceRelease('mutex', 'm', forceOptions);
        await world.settle();
        observed.push(outer.isHeld(), inner.isHeld(), outer.signal.reason, inner.signal.reason);
      }),
    );
    expect(await outcome(running)).toMatchObject({ code: 'HOLD_LOST', cause: named });
    expect(observed.slice(0, 2)).toEqual([false, false]);
    expect(observed.slice(2)).toMatchObject([{ cause: named }, { cause: named }]);
    await using next = await mutex.acquire();
    expect(next.isHeld()).toBe(true);
  });

  it('removes all tickets of a multi-lock', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.multiLock(['a', 'b', 'c']).acquire();
    expect(await requester.forceRelease('mutex', 'b', forceOptions)).toMatchObject({ key: hold.keys[1] });
    await world.settle();
    expect(hold.signal.reason).toMatchObject({ cause: named });
    for (const name of ['a', 'b', 'c']) expect(await ticketsOf(world, name)).toEqual([]);
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it('removes all tickets of a waiting multi-lock', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const third = await world.client();
    await using hold = await holder.mutex('a').acquire();
    const waiting = outcome(third.multiLock(['a', 'b']).acquire());
    await world.settle();
    await requester.forceRelease('mutex', 'b', forceOptions);
    await world.settle();
    expect(await waiting).toMatchObject({ code: 'CONFLICT', cause: named });
    expect(await ticketsOf(world, 'a')).toHaveLength(1);
    expect(hold.isHeld()).toBe(true);
  });

  it("lets the waiting tasks in the holder's process continue", async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    const second = holder.mutex('m').acquire();
    const third = holder.mutex('m').acquire();
    await world.settle();

    await requester.forceRelease('mutex', 'm', forceOptions);
    await world.settle();

    expect(hold.isHeld()).toBe(false);
    expect((await second).isHeld()).toBe(true);
    await (await second).release();
    await (await third).release();
  });

  it('of a ticket reserved for the next local task rejects only that task', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const other = await world.client();
    const hold = await holder.mutex('m').acquire();
    const between = other.mutex('m').acquire();
    const second = outcome(holder.mutex('m').acquire());
    const third = holder.mutex('m').acquire();
    await world.settle();
    await hold.release(); // the ticket for the next task is queued behind the other process
    await using outsider = await between;
    await world.settle();
    const [, requeued] = await ticketsOf(world, 'm');

    await requester.forceRelease('mutex', 'm', { ...forceOptions, ticket: requeued!.key });
    await world.settle();
    expect(await second).toMatchObject({ code: 'CONFLICT', cause: named });
    await outsider.release();

    await using last = await third;
    expect(last.isHeld()).toBe(true);
  });

  it('during a local handover gives the next task a lost hold', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    const second = holder.mutex('m').acquire();
    const third = holder.mutex('m').acquire();
    await world.settle();
    world.delayReply(holder, { method: 'txn', ms: 500 });
    const releasing = hold.release();
    await world.settle();
    await requester.forceRelease('mutex', 'm', forceOptions); // removes the second task's ticket before that task learns of it
    await world.advance(500);
    await releasing;

    expect((await second).signal.reason).toMatchObject({ cause: named });
    expect((await third).isHeld()).toBe(true);
    await (await third).release();
  });

  it('aborts a wait for the lock delay', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const crashing = await world.client({ sessionTtlMs: 2_000 });
    world.allowKeys('conclave/delay/');
    const options = { lockDelayMs: 5_000 };
    await crashing.mutex('m', options).acquire();
    const waiting = outcome(holder.mutex('m', options).acquire());
    await world.settle();
    world.crash(crashing);
    await world.advance(5_000);
    await requester.forceRelease('mutex', 'm', forceOptions);
    await world.advance(10_000);
    expect(await waiting).toMatchObject({ code: 'CONFLICT', cause: named });
  });

  it.each([
    ['semaphore', (client: Conclave) => client.semaphore('s', { limit: 2 }).acquire(), 's'],
    ['election', (client: Conclave) => client.election('e').campaign('me'), 'e'],
    ['rwLock', (client: Conclave) => client.rwLock('l').write.acquire(), 'l'],
    ['mutex', (client: Conclave) => client.mutex({ path: '/raw' }).acquire(), { path: '/raw' }],
  ] as const)('removes the holder of a %s', async (kind, acquire, location) => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await acquire(holder);
    expect(await requester.forceRelease(kind, location, forceOptions)).toMatchObject({ key: hold.key });
    await world.settle();
    expect(hold.signal.reason).toMatchObject({ cause: named });
  });

  it('removes a foreign ticket without sending a message', async () => {
    await using world = await World.open();
    const { requester } = await two(world);
    await world.store.put('/raw/694d', 'x');
    await world.store.put('/raw/694e', 'x');
    world.allowKeys('/raw');
    const hit = await requester.forceRelease('mutex', { path: '/raw' }, forceOptions);
    expect(hit?.key).toBe('/raw/694d');
    expect(hit?.holder).toBeUndefined();
    expect((await world.store.get(prefix('/raw/'))).count).toBe(1);
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it('removes a candidate by path, regardless of its value', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const outsider = { name: 'x', host: 'x', pid: 1, ns: 'elsewhere' };
    for (const value of [{ v: 2 }, { v: 1, holder: outsider }]) {
      const leadership = await holder.election({ path: 'p' }).campaign(JSON.stringify(value));
      expect(await outcome(requester.requestRelease('election', { path: 'p' }))).toMatchObject({
        code: 'UNSUPPORTED',
      });

      const hit = await requester.forceRelease('election', { path: 'p' });

      expect(hit).toEqual({ key: leadership.key, fencingToken: leadership.fencingToken });
      expect(await outcome(leadership.resign())).toBeInstanceOf(HoldLostError);
    }
    expect((await world.store.get(prefix('elsewhere/'))).kvs).toEqual([]);
  });

  it('removes an ignored release request', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.partition(holder);
    await requester.requestRelease('mutex', 'm', forceOptions);
    await requester.forceRelease('mutex', 'm', forceOptions);
    expect([await marks(world, 'ask'), (await marks(world, 'forced')).length]).toEqual([[], 1]);
    world.heal(holder);
    await world.advance(1_000);
    expect(hold.signal.aborted).toBe(true);
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it('does nothing if its request arrives after the lock was acquired again', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.delayRequest(requester, {
      method: 'txn',
      where: sendsMessage('forced'),
      ms: 1_000,
      isSilent: true,
    });
    const forcing = requester.forceRelease('mutex', 'm', forceOptions);
    await world.settle();
    await hold.release();
    await using next = await holder.mutex('m').acquire();
    await world.advance(2_000);
    expect(await forcing).toBeUndefined();
    expect(next.isHeld()).toBe(true);
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it('reports success if its response is lost, even after its message was deleted', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.dropReply(requester, { method: 'txn', where: sendsMessage('forced') });
    expect(await world.run(requester.forceRelease('mutex', 'm', forceOptions))).toMatchObject({
      key: hold.key,
    });
    await world.settle();
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it('retries a lost request, and does nothing if the holder has released by then', async () => {
    await using world = await World.open();
    const { holder } = await two(world);
    const requester = await world.client({ holder: 'requester', dialTimeoutMs: 20_000 });
    const first = await holder.mutex('m').acquire();
    world.dropRequest(requester, { method: 'txn', where: sendsMessage('forced') });
    expect(await world.run(requester.forceRelease('mutex', 'm', forceOptions))).toMatchObject({
      key: first.key,
    });
    await world.settle();

    const second = await holder.mutex('m').acquire();
    world.dropRequest(requester, { method: 'txn', where: sendsMessage('forced'), isSilent: true });
    const forcing = requester.forceRelease('mutex', 'm', forceOptions);
    await world.settle();
    await second.release();
    expect(await world.run(forcing)).toBeUndefined();
  });

  // guarantees.md: force-release
  it('does not affect a later holder if a duplicate request arrives late', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await holder.mutex('m').acquire();
    world.repeatRequest(requester, { method: 'txn', where: sendsMessage('forced'), ms: 5_000 });
    expect(await world.run(requester.forceRelease('mutex', 'm', forceOptions))).toBeDefined();
    await world.settle();
    await using next = await holder.mutex('m').acquire();
    await world.advance(6_000);
    expect(next.isHeld()).toBe(true);
    expect(await marks(world, 'forced')).toEqual([]);
  });

  it("rejects and has no effect if the caller's session is lost first", async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    world.lagWatches(requester, 60_000); // the client has not noticed the loss yet
    await world.expireSession(requester);
    expect(await outcome(requester.forceRelease('mutex', 'm', forceOptions))).toMatchObject({
      code: 'SESSION_LOST',
    });
    await world.settle();
    expect(hold.isHeld()).toBe(true);
    expect(await requester.forceRelease('mutex', 'm', forceOptions)).toMatchObject({ key: hold.key });
  });
});
