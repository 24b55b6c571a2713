import { randomUUID } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { compare, type Conclave, type NameOrPath, put } from '../../src/index.js';
import type { Backend } from '../store/contract.js';
import { lockContract } from './lock.contract.js';
import { outcome } from './observe.js';
import { Order, places, Harness, until } from './harness.js';

/** Defines the tests that a multi-lock must pass on every backend. */
export function multiLockContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);
  const ticketCount = async (conclave: Conclave, place: NameOrPath): Promise<number> => {
    const { holder, waiters } = await conclave.mutex(place).inspect();
    return (holder ? 1 : 0) + waiters.length;
  };
  const untilTickets = (place: NameOrPath, count: number): Promise<void> =>
    until(() => ticketCount(harness.one, place), count);

  describe('a set of one', () =>
    lockContract(harness, { of: (conclave, place) => conclave.multiLock([place]), ticketCount }));

  describe('a set of three', () =>
    lockContract(harness, {
      of: (conclave, place) => conclave.multiLock([place, ...siblingsOf(place)]),
      ticketCount,
    }));

  describe('a set with a lock delay', () =>
    lockContract(harness, {
      of: (conclave, place) => conclave.multiLock([place, ...siblingsOf(place)], { lockDelayMs: 20 }),
      ticketCount,
    }));

  describe.each(places)('a multi-lock, each %s,', (_, newPlace) => {
    it('creates all its tickets at the same revision, so one fencing token covers every lock', async () => {
      const [a, b, c] = [newPlace(), newPlace(), newPlace()];
      await using hold = await harness.one.multiLock([c, a, b]).acquire();
      const waitQueues = await Promise.all([c, a, b].map((place) => harness.one.mutex(place).inspect()));
      expect(waitQueues.map(({ holder }) => holder?.fencingToken)).toEqual(Array(3).fill(hold.fencingToken));
      expect(waitQueues.map(({ holder }) => holder?.key)).toEqual(hold.keys);
      expect(hold.key).toBe(hold.keys[0]);
    });

    it('holds each of its mutexes and waits for each', async () => {
      const [a, b] = [newPlace(), newPlace()];
      const both = harness.one.multiLock([a, b]);
      const hold = await both.acquire();
      expect(await harness.other.mutex(a).tryAcquire()).toBeUndefined();
      expect(await harness.other.mutex(b).tryAcquire()).toBeUndefined();
      await hold.release();

      const [first, second] = [
        await harness.other.mutex(a).acquire(),
        await harness.other.mutex(b).acquire(),
      ];
      expect(await both.tryAcquire()).toBeUndefined();
      const order = new Order();
      const waiting = order.record('both', both.acquire());
      await untilTickets(b, 2);
      await second.release();
      await untilTickets(b, 1);
      expect(order.seen).toEqual([]);
      await first.release();
      await (await waiting).release();
    });

    it('leaves no ticket in any wait queue if tryAcquire fails', async () => {
      const [a, b] = [newPlace(), newPlace()];
      await using hold = await harness.other.mutex(b).acquire();

      expect(await harness.one.multiLock([a, b]).tryAcquire()).toBeUndefined();

      expect(await ticketCount(harness.one, a)).toBe(0);
      expect(await ticketCount(harness.one, b)).toBe(1);
      expect(hold.isHeld()).toBe(true);
    });

    it('blocks other clients while it waits', async () => {
      const [a, b] = [newPlace(), newPlace()];
      const hold = await harness.other.mutex(b).acquire();
      const waiting = harness.one.multiLock([a, b]).acquire();
      await untilTickets(b, 2);

      expect(await harness.other.mutex(a).tryAcquire()).toBeUndefined();

      await hold.release();
      await (await waiting).release();
    });

    it.each(['in one process', 'between two processes'])(
      '%s does not deadlock with a multi-lock that has the names in reverse order',
      async (where) => {
        const [a, b, c] = [newPlace(), newPlace(), newPlace()];
        const second = where === 'in one process' ? harness.one : harness.other;
        let inside = 0;
        let rounds = 0;
        const work = async (): Promise<void> => {
          expect(++inside).toBe(1);
          await harness.one.store.get('elsewhere');
          inside--;
          rounds++;
        };

        await Promise.all(
          Array.from({ length: 10 }, async () => {
            await Promise.all([
              harness.one.multiLock([a, b, c]).run(work),
              second.multiLock([c, b, a]).run(work),
              second.multiLock([b, c]).run(work),
            ]);
          }),
        );

        expect(rounds).toBe(30);
      },
    );

    it('deduplicates repeated names', async () => {
      const [a, b] = [newPlace(), newPlace()];
      await using hold = await harness.one.multiLock([a, b, a, b, b]).acquire();
      expect(hold.keys).toHaveLength(2);
      expect(await ticketCount(harness.one, a)).toBe(1);
    });

    it('is lost entirely if any of its tickets is deleted, not only the first', async () => {
      const [a, b, c] = [newPlace(), newPlace(), newPlace()];
      const hold = await harness.one.multiLock([a, b, c]).acquire();

      await harness.other.store.remove(hold.keys[1]!);

      expect(await harness.other.store.txn({ if: hold.guard() })).toMatchObject({ succeeded: false });
      expect(await outcome(hold.commit([put('stale', 'write')]))).toMatchObject({ code: 'FENCED_OUT' });
      expect(hold.isHeld()).toBe(false);
      expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
      for (const place of [a, b, c]) await untilTickets(place, 0); // the other tickets are released
    });

    it('guards with all of its tickets', async () => {
      const [a, b] = [newPlace(), newPlace()];
      await using hold = await harness.one.multiLock([a, b]).acquire();
      expect(hold.guard()).toEqual(
        hold.keys.map((key) => compare.createRevision(key, '=', hold.fencingToken)),
      );
    });

    it('releases its remaining tickets and reports the loss', async () => {
      const [a, b, c] = [newPlace(), newPlace(), newPlace()];
      const hold = await harness.one.multiLock([a, b, c]).acquire();
      await harness.other.store.remove(hold.keys[0]!);

      expect(await outcome(hold.release())).toMatchObject({ code: 'HOLD_LOST' });

      for (const place of [a, b, c]) expect(await ticketCount(harness.one, place)).toBe(0);
    });

    it('is not granted if an already admitted ticket is deleted while it waits for another lock', async () => {
      const [a, b] = [newPlace(), newPlace()];
      const hold = await harness.other.mutex(b).acquire();
      const waiting = outcome(harness.one.multiLock([a, b]).acquire());
      await untilTickets(b, 2);
      const { holder } = await harness.one.mutex(a).inspect();
      const behind = harness.other.mutex(a).acquire();
      await untilTickets(a, 2);

      await harness.other.store.remove(holder!.key);
      await using next = await behind;
      await hold.release();

      expect(await waiting).toMatchObject({ code: 'CONFLICT' });
      await untilTickets(b, 0); // its other ticket is removed too
      expect(next.isHeld()).toBe(true);
    });

    it('lists the holder and waiters of each lock by name', async () => {
      const [a, b] = [newPlace(), newPlace()];
      const both = harness.one.multiLock([a, b]);
      await using first = await harness.other.mutex(b).acquire();
      const waiting = both.acquire();
      await untilTickets(b, 2);

      const state = await both.inspect();

      const [nameA, nameB] = [a, b].map((place) => (typeof place === 'string' ? place : place.path));
      expect([...state.keys()]).toEqual([nameA, nameB]);
      expect(state.get(nameB!)?.holder?.key).toBe(first.key);
      expect(state.get(nameB!)?.waiters).toHaveLength(1);
      expect(state.get(nameA!)?.holder?.fencingToken).toBe(state.get(nameB!)?.waiters[0]?.fencingToken);
      await first.release();
      await (await waiting).release();
    });

    it.each([
      [60, {}],
      [30, { lockDelayMs: 20 }],
    ])('accepts at most %i locks with the options %j', async (max, options) => {
      const many = Array.from({ length: max }, newPlace);
      const all = harness.one.multiLock(many, options);
      const blocker = await harness.other.mutex(many[max - 1]!).acquire();
      expect(await all.tryAcquire()).toBeUndefined();
      const waiting = all.acquire();
      await untilTickets(many[0]!, 1);
      await blocker.release();

      const hold = await waiting;
      expect(hold.keys).toHaveLength(max);
      expect((await all.inspect()).size).toBe(max);
      await hold.commit([put(`done/${randomUUID()}`, '')]);
      await hold.release();
      await using again = await all.tryAcquire();
      expect(again?.isHeld()).toBe(true);

      expect(() => harness.one.multiLock([...many, newPlace()], options)).toThrow(RangeError);
      expect(harness.one.multiLock([...many, many[0]!], options)).toBeDefined();
    });
  });

  it('rejects an invalid or overlapping list of names', () => {
    const of = (names: unknown) => (): unknown => harness.one.multiLock(names as NameOrPath[]);
    for (const bad of [[], 'a', null, undefined, 5, [''], [null], [{ path: '' }], ['a', '\ud800']])
      expect(of(bad)).toThrow(TypeError);
    expect(of(['x'.repeat(513)])).toThrow(RangeError);
    expect(of([{ path: '/a' }, { path: '/b' }, { path: '/a/b' }])).toThrow(TypeError);
    expect(of(['x', { path: 'conclave/lock' }])).toThrow(TypeError);
    expect(of([{ path: '/a' }, { path: '/ab' }])).not.toThrow();
    expect(of(['a', 'a/b'])).not.toThrow();
    expect(() => harness.one.multiLock(['a'], { lockDelayMs: -1 })).toThrow(RangeError);
    expect(() => harness.one.multiLock(['a'], { lockDelayMs: Infinity })).toThrow(RangeError);
  });
}

/** Returns two more names or paths derived from `place`. */
function siblingsOf(place: NameOrPath): readonly NameOrPath[] {
  return ['x', 'y'].map((end) =>
    typeof place === 'string' ? `${place}-${end}` : { path: `${place.path}-${end}` },
  );
}
