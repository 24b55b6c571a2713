import { describe, expect, it } from 'vitest';
import type { NameOrPath, Semaphore, SemaphoreOptions, SemaphoreState } from '../../src/index.js';
import { waitQueuePrefix } from '../../src/base/keys.js';
import type { Backend } from '../store/contract.js';
import { lockContract } from './lock.contract.js';
import { outcome } from './observe.js';
import { Order, places, Harness, until } from './harness.js';

/** Defines the tests that a semaphore must pass on every backend. */
export function semaphoreContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);
  const countTickets = async (semaphore: Semaphore): Promise<number> => {
    const { holders, waiters } = await semaphore.inspect();
    return holders.length + waiters.length;
  };

  describe('with a single permit', () =>
    lockContract(harness, {
      of: (conclave, place) => conclave.semaphore(place, { limit: 1 }),
      ticketCount: (conclave, place) => countTickets(conclave.semaphore(place)),
    }));

  describe.each(places)('a semaphore %s', (_, newPlace) => {
    const at = (
      options: SemaphoreOptions = {},
      place: NameOrPath = newPlace(),
    ): { one: Semaphore; other: Semaphore; untilTickets: (count: number) => Promise<void> } => {
      const one = harness.one.semaphore(place, options);
      return {
        one,
        other: harness.other.semaphore(place, options),
        untilTickets: (count) => until(() => countTickets(one), count),
      };
    };
    const permits = ({ holders, waiters, limit, used, isOverLimit }: SemaphoreState): unknown => ({
      limit,
      used,
      isOverLimit,
      holders: holders.map((each) => each.permits),
      waiters: waiters.map((each) => each.permits),
    });

    it('grants permits up to its limit', async () => {
      const { one, other, untilTickets } = at({ limit: 3 });
      const held = [await one.acquire(), await other.acquire(), await one.acquire()];
      expect(await one.tryAcquire()).toBeUndefined();
      const order = new Order();
      const waiting = order.record('fourth', other.acquire());
      await untilTickets(4);
      expect(permits(await one.inspect())).toEqual({
        limit: 3,
        used: 3,
        isOverLimit: false,
        holders: [1, 1, 1],
        waiters: [1],
      });
      expect(order.seen).toEqual([]);

      await held[1]?.release();

      held.push(await waiting);
      for (const hold of held) await hold.release();
      await untilTickets(0);
    });

    it('grants several permits atomically', async () => {
      const { one, other } = at({ limit: 5 });
      await using three = await one.acquire({ permits: 3 });
      expect(await other.tryAcquire({ permits: 3 })).toBeUndefined();

      await using two = await other.tryAcquire({ permits: 2 });

      expect(three.isHeld() && two?.isHeld()).toBe(true);
      expect(await one.inspect()).toMatchObject({ used: 5, limit: 5 });
      expect(await other.tryAcquire()).toBeUndefined();
    });

    it('does not let small requests starve a large request', async () => {
      const { one, other, untilTickets } = at({ limit: 3 });
      const [first, second] = [await one.acquire(), await one.acquire()];
      const order = new Order();
      const heavy = order.record('heavy', other.acquire({ permits: 3 }));
      await untilTickets(3);
      // One permit is free, but it must not be granted.
      expect(await one.tryAcquire()).toBeUndefined();
      const light = order.record('light', one.acquire());
      await untilTickets(4);

      await first.release();
      await untilTickets(3);
      expect(order.seen).toEqual([]);
      await second.release();
      const all = await heavy;
      expect(order.seen).toEqual(['heavy']);
      await all.release();

      await (await light).release();
    });

    it('admits all waiters that fit together', async () => {
      const { one, other, untilTickets } = at({ limit: 4 });
      const all = await one.acquire({ permits: 4 });
      const waiting = [other.acquire({ permits: 2 }), one.acquire(), other.acquire()];
      await untilTickets(4);

      await all.release();

      const holds = await Promise.all(waiting);
      expect(holds.map((hold) => hold.isHeld())).toEqual([true, true, true]);
      for (const hold of holds) await hold.release();
    });

    it('keeps the limit of every holder if clients differ, and leaves no key', async () => {
      const place = newPlace();
      const higher = harness.other.semaphore(place, { limit: 3 });
      const hold = await harness.one.semaphore(place, { limit: 2 }).acquire();
      expect(await higher.tryAcquire({ permits: 2 })).toBeUndefined();
      const waiting = higher.acquire({ permits: 3 });
      await until(() => countTickets(higher), 2);

      await hold.release();

      await (await waiting).release();
      expect(await harness.keysBelow(waitQueuePrefix('conclave', 'semaphore', place))).toEqual([]);
    });

    it('applies a stored limit to clients that omit it', async () => {
      const place = newPlace();
      await harness.one.semaphore(place).resize(2);
      const { one, other } = at({}, place);
      await using both = await other.acquire({ permits: 2 });
      expect(both.isHeld()).toBe(true);
      expect(await one.tryAcquire()).toBeUndefined();
      expect(await one.inspect()).toMatchObject({ limit: 2 });
    });

    it.each(['acquire', 'tryAcquire'] as const)(
      'rejects %s with a mismatched limit and leaves no ticket',
      async (method) => {
        const place = newPlace();
        await harness.one.semaphore(place).resize(2);
        await using hold = await harness.one.semaphore(place, { limit: 2 }).acquire();
        const disagreeing = harness.other.semaphore(place, { limit: 3 });

        expect(await outcome(disagreeing[method]())).toMatchObject({ code: 'CONFLICT' });

        expect(permits(await harness.one.semaphore(place).inspect())).toMatchObject({
          limit: 2,
          holders: [1],
          waiters: [],
        });
        expect(hold.isHeld()).toBe(true);
      },
    );

    it('rejects tryAcquire with a mismatched limit even if no permit is free', async () => {
      const place = newPlace();
      await harness.one.semaphore(place).resize(1);
      await using hold = await harness.one.semaphore(place, { limit: 1 }).acquire();

      const trying = harness.other.semaphore(place, { limit: 3 }).tryAcquire();

      expect(await outcome(trying)).toMatchObject({ code: 'CONFLICT' });
      expect(hold.isHeld()).toBe(true);
    });

    it.each(['acquire', 'tryAcquire'] as const)(
      'rejects %s if no limit is set and leaves no keys',
      async (method) => {
        const place = newPlace();

        expect(await outcome(harness.one.semaphore(place)[method]())).toMatchObject({ code: 'CONFLICT' });

        expect(await harness.keysBelow(waitQueuePrefix('conclave', 'semaphore', place))).toEqual([]);
        expect(await harness.one.semaphore(place).inspect()).toMatchObject({ limit: undefined, used: 0 });
      },
    );

    it('admits waiters when the limit is raised', async () => {
      const place = newPlace();
      await harness.one.semaphore(place).resize(1);
      await using first = await harness.one.semaphore(place).acquire();
      const { one, other, untilTickets } = at({}, place);
      const waiting = other.acquire();
      await untilTickets(2);

      await one.resize(2);

      await using second = await waiting;
      expect(first.isHeld() && second.isHeld()).toBe(true);
      expect(await one.inspect()).toMatchObject({ limit: 2, used: 2, isOverLimit: false });
    });

    it('keeps existing holds when the limit is lowered, reports isOverLimit, and waits for enough releases', async () => {
      const place = newPlace();
      const owner = harness.one.semaphore(place, { limit: 3 });
      const held = [await owner.acquire(), await owner.acquire(), await owner.acquire()];
      const { one, other, untilTickets } = at({}, place);

      await one.resize(1);

      expect(held.every((hold) => hold.isHeld())).toBe(true);
      expect(permits(await one.inspect())).toMatchObject({ limit: 1, used: 3, isOverLimit: true });
      const order = new Order();
      const waiting = order.record('next', other.acquire());
      await untilTickets(4);
      for (const hold of held.slice(0, 2)) {
        await hold.release();
        expect(await one.tryAcquire()).toBeUndefined();
      }
      await untilTickets(2);
      expect(order.seen).toEqual([]);
      expect(await one.inspect()).toMatchObject({ used: 1, isOverLimit: false });
      await held[2]?.release();

      await (await waiting).release();
    });

    it('rejects a waiter that needs more than a lowered limit, and later waiters continue', async () => {
      const place = newPlace();
      await harness.one.semaphore(place).resize(3);
      const hold = await harness.one.semaphore(place).acquire();
      const { one, other, untilTickets } = at({}, place);
      const heavy = outcome(other.acquire({ permits: 3 }));
      await untilTickets(2);
      const light = other.acquire();
      await untilTickets(3);

      await one.resize(2);

      expect(await heavy).toMatchObject({ code: 'CONFLICT' });
      await using behind = await light; // alongside the first holder
      expect(hold.isHeld() && behind.isHeld()).toBe(true);
      await hold.release();
    });

    it.each(['acquire', 'tryAcquire'] as const)(
      'rejects %s for more permits than the stored limit and leaves no ticket',
      async (method) => {
        const { one, untilTickets } = at();
        await one.resize(2);
        expect(await outcome(one[method]({ permits: 3 }))).toMatchObject({ code: 'CONFLICT' });
        await untilTickets(0);
        await using hold = await one.acquire();
        expect(await outcome(one[method]({ permits: 3 }))).toMatchObject({ code: 'CONFLICT' });
        await untilTickets(1);
        expect(hold.isHeld()).toBe(true);
      },
    );

    it('rejects the previous limit after a resize', async () => {
      const place = newPlace();
      await (await harness.one.semaphore(place, { limit: 2 }).acquire()).release();
      await harness.one.semaphore(place, { limit: 2 }).resize(3);
      const late = harness.other.semaphore(place, { limit: 2 });
      expect(await outcome(late.acquire())).toMatchObject({ code: 'CONFLICT' });
    });

    it('ends up with one of the limits after concurrent resizes', async () => {
      const { one, other } = at();
      await Promise.all([one.resize(5), other.resize(7), one.resize(6)]);
      const { limit } = await one.inspect();
      expect([5, 6, 7]).toContain(limit);
      await one.resize(1);
      expect(await one.inspect()).toMatchObject({ limit: 1, isOverLimit: false });
    });

    it('never exceeds its limit under contention', async () => {
      const place = newPlace();
      const { one, other, untilTickets } = at({ limit: 4 }, place);
      let acquired = 0;
      let peak = 0;
      const use = async (semaphore: Semaphore, count: number): Promise<void> =>
        semaphore.run(
          async () => {
            peak = Math.max(peak, (acquired += count));
            await harness.one.store.get('elsewhere');
            acquired -= count;
          },
          { permits: count },
        );
      const uses = [1, 2, 3, 4, 1, 2, 3, 1, 4, 2].flatMap((count) => [use(one, count), use(other, count)]);

      await Promise.all(uses);

      expect(peak).toBe(4);
      await untilTickets(0);
    });
  });

  it('rejects invalid numbers before any request', async () => {
    const semaphore = harness.one.semaphore('numbers', { limit: 3 });
    for (const permits of [0, -1, 1.5, NaN, Infinity, 4, 2 ** 53]) {
      expect(await outcome(semaphore.acquire({ permits }))).toBeInstanceOf(RangeError);
      expect(await outcome(semaphore.tryAcquire({ permits }))).toBeInstanceOf(RangeError);
    }
    for (const limit of [0, -1, 1.5, NaN, Infinity]) {
      expect(() => harness.one.semaphore('numbers', { limit })).toThrow(RangeError);
      expect(await outcome(semaphore.resize(limit))).toBeInstanceOf(RangeError);
    }
    expect(await outcome(semaphore.acquire({ permits: '2' as never }))).toBeInstanceOf(TypeError);
    expect(await outcome(semaphore.resize('2' as never))).toBeInstanceOf(TypeError);
    expect(() => harness.one.semaphore('numbers', { limit: '2' as never })).toThrow(TypeError);
    expect(() => harness.one.semaphore('numbers', { permits: 2 } as object)).toThrow(TypeError);
    expect(await harness.keysBelow(waitQueuePrefix('conclave', 'semaphore', 'numbers'))).toEqual([]);
  });
}
