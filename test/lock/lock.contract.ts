import { describe, expect, it } from 'vitest';
import type { Conclave, Hold, NameOrPath, WaitOptions } from '../../src/index.js';
import { put } from '../../src/index.js';
import { outcome } from './observe.js';
import { Order, places, type Harness, until } from './harness.js';

/** Any lock with one holder at a time: a mutex, a writer, a semaphore with one permit, or a multi-lock. */
export interface Exclusive {
  acquire(options?: WaitOptions): Promise<Hold>;
  tryAcquire(options?: { signal?: AbortSignal }): Promise<Hold | undefined>;
  run<T>(work: (hold: Hold) => T | Promise<T>, options?: WaitOptions): Promise<T>;
}

export interface Subject {
  readonly of: (conclave: Conclave, place: NameOrPath) => Exclusive;
  /** Returns the number of tickets in its wait queue, including those of holders. */
  readonly ticketCount: (conclave: Conclave, place: NameOrPath) => Promise<number>;
}

/** Defines the tests that every lock must pass on every backend. */
export function lockContract(harness: Harness, { of, ticketCount }: Subject): void {
  describe.each(places)('as a lock, %s,', (_, newPlace) => {
    const at = (
      place = newPlace(),
    ): { one: Exclusive; other: Exclusive; untilTickets: (count: number) => Promise<void> } => ({
      one: of(harness.one, place),
      other: of(harness.other, place),
      untilTickets: (count) => until(() => ticketCount(harness.one, place), count),
    });

    it('is granted in order of arrival', async () => {
      const place = newPlace();
      const { one, other, untilTickets } = at(place);
      const third = of(harness.another(), place);
      const order = new Order();
      const first = await one.acquire();
      const second = order.record('second', other.acquire());
      await untilTickets(2);
      const last = order.record('last', third.acquire());
      await untilTickets(3);

      await first.release();
      const next = await second;
      expect(order.seen).toEqual(['second']);
      await next.release();
      const lastHold = await last;
      await lastHold.release();

      const tokens = [first, next, lastHold].map(({ fencingToken }) => fencingToken);
      expect(tokens).toEqual([...tokens].sort((a, b) => (a < b ? -1 : 1)));
      expect(new Set(tokens).size).toBe(3);
      await untilTickets(0);
    });

    it('is held until it is released, according to both the hold and etcd', async () => {
      const { one, other } = at();
      const hold = await one.acquire();
      expect(hold.isHeld()).toBe(true);
      expect(await harness.other.store.txn({ if: hold.guard() })).toMatchObject({ succeeded: true });

      await hold.release();

      expect(hold.isHeld()).toBe(false);
      expect(hold.signal.aborted).toBe(false);
      expect(await harness.other.store.txn({ if: hold.guard() })).toMatchObject({ succeeded: false });
      expect(await outcome(hold.commit([]))).toMatchObject({ code: 'HOLD_LOST' });
      await hold.release();
      const next = await other.tryAcquire();
      expect(next?.isHeld()).toBe(true);
      await next?.release();
    });

    it('is not granted to tryAcquire while held, and the attempt leaves no ticket', async () => {
      const { one, other, untilTickets } = at();
      await using hold = await one.acquire();

      expect(await other.tryAcquire()).toBeUndefined();
      expect(await one.tryAcquire()).toBeUndefined();

      await untilTickets(1);
      expect(hold.isHeld()).toBe(true);
    });

    it('does not let tryAcquire overtake waiters', async () => {
      const { one, other, untilTickets } = at();
      const hold = await one.acquire();
      const waiting = other.acquire();
      await untilTickets(2);

      await hold.release();

      expect(await one.tryAcquire()).toBeUndefined();
      await (await waiting).release();
    });

    it('times out a wait and leaves no ticket', async () => {
      const { one, other, untilTickets } = at();
      await using hold = await one.acquire();

      expect(await outcome(other.acquire({ timeoutMs: 50 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
      expect(await outcome(other.acquire({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });

      await untilTickets(1);
      expect(hold.isHeld()).toBe(true);
    });

    it('rejects an aborted wait with the abort reason, and later waiters continue', async () => {
      const place = newPlace();
      const { one, other, untilTickets } = at(place);
      const third = of(harness.another(), place);
      const caller = new AbortController();
      const hold = await one.acquire();
      const waiting = outcome(other.acquire({ signal: caller.signal }));
      await untilTickets(2);
      const behind = third.acquire();
      await untilTickets(3);

      caller.abort('enough');
      expect(await waiting).toBe('enough');
      await hold.release();

      await (await behind).release();
      await untilTickets(0);
    });

    it('is granted with timeoutMs 0 if it is free', async () => {
      const { one } = at();
      await using hold = await one.acquire({ timeoutMs: 0 });
      expect(hold.isHeld()).toBe(true);
    });

    it('runs a callback, returns its result and releases', async () => {
      const { one, untilTickets } = at();
      const result = await one.run(async (hold) => {
        expect(hold.isHeld()).toBe(true);
        return 42;
      });
      expect(result).toBe(42);
      await untilTickets(0);
    });

    it('rejects with the error of the callback and releases', async () => {
      const { one, untilTickets } = at();
      const failing = one.run(() => {
        throw new Error('from the body');
      });
      expect(await outcome(failing)).toMatchObject({ message: 'from the body' });
      await untilTickets(0);
    });

    it('rejects a guarded write after the ticket is deleted, and marks the hold as lost', async () => {
      const { one } = at();
      const hold = await one.acquire();
      await harness.other.store.remove(hold.key);

      expect(await outcome(hold.commit([put('stale', 'write')]))).toMatchObject({ code: 'FENCED_OUT' });

      expect((await harness.one.store.get('stale')).kvs).toEqual([]);
      expect(hold.isHeld()).toBe(false);
      expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
      expect(await outcome(hold.release())).toMatchObject({ code: 'HOLD_LOST' });
    });

    it('reports an earlier loss on release', async () => {
      const { one, untilTickets } = at();
      const hold = await one.acquire();
      await harness.other.store.remove(hold.key);

      expect(await outcome(hold.release())).toMatchObject({ code: 'HOLD_LOST' });
      await untilTickets(0);
    });

    it('is not granted to a waiter whose ticket was deleted', async () => {
      const place = newPlace();
      const { one, other, untilTickets } = at(place);
      const hold = await one.acquire();
      const waiting = outcome(other.acquire());
      await untilTickets(2);
      const third = of(harness.another(), place);
      const behind = third.acquire();
      await untilTickets(3);
      const before = await harness.keysBelow(hold.key.slice(0, hold.key.lastIndexOf('/') + 1));
      const kvs = await Promise.all(before.map((key) => harness.one.store.get(key)));
      const [, second] = kvs
        .flatMap((result) => result.kvs)
        .sort((a, b) => (a.createRevision < b.createRevision ? -1 : 1));

      await harness.one.store.remove(second!.key);
      await hold.release();

      expect(await waiting).toMatchObject({ code: 'CONFLICT' });
      await (await behind).release();
    });

    it('is released by close, which rejects local waiters and later calls', async () => {
      const place = newPlace();
      const { one, untilTickets } = at(place);
      const closing = harness.another();
      const theirs = of(closing, place);
      const hold = await one.acquire();
      const waiting = outcome(theirs.acquire());
      await untilTickets(2);
      const elsewhere = newPlace();
      const held = await of(closing, elsewhere).acquire();

      await closing.close();

      expect(await waiting).toMatchObject({ code: 'CLOSED' });
      expect(held.signal.reason).toMatchObject({ code: 'CLOSED' });
      expect(held.isHeld()).toBe(false);
      expect(await outcome(theirs.acquire())).toMatchObject({ code: 'CLOSED' });
      expect(await outcome(theirs.tryAcquire())).toMatchObject({ code: 'CLOSED' });
      await untilTickets(1);
      expect(await ticketCount(harness.one, elsewhere)).toBe(0);
      await hold.release();
    });

    it('is released when its session ends', async () => {
      const place = newPlace();
      const { one, untilTickets } = at(place);
      const own = await harness.other.withSession();
      const hold = await of(own, place).acquire();
      const next = one.acquire();
      await untilTickets(2);

      await harness.one.store.lease.revoke(own.leaseId);

      await (await next).release();
      await until(async () => Number(hold.signal.aborted), 1);
      expect(hold.isHeld()).toBe(false);
      await own.close();
    });
  });

  it('rejects invalid options before any request', async () => {
    const lock = of(harness.one, 'options');
    for (const timeoutMs of [NaN, -1])
      expect(await outcome(lock.acquire({ timeoutMs }))).toBeInstanceOf(RangeError);
    expect(await outcome(lock.acquire({ timeout: 5 } as WaitOptions))).toBeInstanceOf(TypeError);
    expect(await outcome(lock.tryAcquire({ timeoutMs: 5 } as object))).toBeInstanceOf(TypeError);
    expect(await outcome(lock.run('work' as never))).toBeInstanceOf(TypeError);
    expect(await outcome(lock.acquire({ signal: AbortSignal.abort('enough') }))).toBe('enough');
    for (const bad of ['', '\ud800', { path: '' }, null, 5, {}])
      expect(() => of(harness.one, bad as NameOrPath)).toThrow(TypeError);
    expect(() => of(harness.one, 'x'.repeat(513))).toThrow(RangeError);
  });
}
