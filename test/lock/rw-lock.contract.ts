import { setImmediate as letOthersRun } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { NameOrPath, RwLock, RwLockState } from '../../src/index.js';
import type { Backend } from '../store/contract.js';
import { lockContract } from './lock.contract.js';
import { outcome } from './observe.js';
import { Order, places, Harness, until } from './harness.js';

/** Defines the tests that a read/write lock must pass on every backend. */
export function rwLockContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);
  const countTickets = async (lock: RwLock): Promise<number> => {
    const { holders, waiters } = await lock.inspect();
    return holders.length + waiters.length;
  };

  describe('a writer', () =>
    lockContract(harness, {
      of: (conclave, place) => conclave.rwLock(place).write,
      ticketCount: (conclave, place) => countTickets(conclave.rwLock(place)),
    }));

  describe.each(places)('a read/write lock %s', (_, newPlace) => {
    const at = (
      place: NameOrPath = newPlace(),
    ): { one: RwLock; other: RwLock; untilTickets: (count: number) => Promise<void> } => {
      const one = harness.one.rwLock(place);
      return {
        one,
        other: harness.other.rwLock(place),
        untilTickets: (count) => until(() => countTickets(one), count),
      };
    };
    const modes = ({ holders, waiters }: RwLockState): unknown => ({
      holders: holders.map(({ mode }) => mode),
      waiters: waiters.map(({ mode }) => mode),
    });

    it('is shared by readers, and a writer waits for all of them', async () => {
      const { one, other, untilTickets } = at();
      const mine = await one.read.acquire();
      const alsoMine = await one.read.acquire();
      const theirs = await other.read.tryAcquire();
      expect(theirs?.isHeld()).toBe(true);
      expect(await other.write.tryAcquire()).toBeUndefined();
      const order = new Order();
      const writing = order.record('writer', other.write.acquire());
      await untilTickets(4);

      await mine.release();
      await theirs?.release();
      await untilTickets(2);
      await letOthersRun(); // a view notifies its waiters at the end of the event loop turn
      expect(order.seen).toEqual([]);
      await alsoMine.release();

      const writer = await writing;
      expect(await one.read.tryAcquire()).toBeUndefined();
      await writer.release();
    });

    it.each([
      ['', 'WAIT_TIMEOUT'],
      ['{"mode":"read"}', 'WAIT_TIMEOUT'],
      ['{"v":1,"mode":"write"}', 'WAIT_TIMEOUT'],
      ['{"mode":"write","v":1,"since":1}', 'WAIT_TIMEOUT'],
      ['{"mode":"read","v":2,"since":1}', 'CONFLICT'],
      ['{"mode":"read","v":10,"since":1}', 'CONFLICT'],
      ['{"v":1,"since":1,"mode":"read"}', undefined],
    ])('evaluates a ticket with the value "%s" among readers', async (value, code) => {
      const { one, other } = at();
      await using first = await other.read.acquire();
      const key = `${first.key}-stored`;
      await harness.other.store.put(key, value);

      for (const timeoutMs of [0, code === 'WAIT_TIMEOUT' ? 20 : 10_000]) {
        const result = await one.read
          .run(() => ({ code: undefined }), { timeoutMs })
          .catch((error: unknown) => error);
        expect(result).toMatchObject({ code });
      }
      await harness.other.store.remove(key);
    });

    it('does not let a reader overtake a waiting writer', async () => {
      const { one, other, untilTickets } = at();
      const reader = await one.read.acquire();
      const order = new Order();
      const writing = order.record('writer', other.write.acquire());
      await untilTickets(2);
      const late = order.record('reader', one.read.acquire());
      await untilTickets(3);

      expect(await other.read.tryAcquire()).toBeUndefined();
      expect(modes(await one.inspect())).toEqual({ holders: ['read'], waiters: ['write', 'read'] });
      await reader.release();
      const writer = await writing;
      expect(modes(await one.inspect())).toEqual({ holders: ['write'], waiters: ['read'] });
      expect(order.seen).toEqual(['writer']);
      await writer.release();

      await (await late).release();
    });

    it('admits all readers that wait between two writers together', async () => {
      const { one, other, untilTickets } = at();
      const first = await one.write.acquire();
      const readers = [one.read.acquire(), other.read.acquire(), one.read.acquire()];
      await untilTickets(4);
      const last = other.write.acquire();
      await untilTickets(5);

      await first.release();

      const holds = await Promise.all(readers);
      expect(modes(await one.inspect())).toEqual({ holders: ['read', 'read', 'read'], waiters: ['write'] });
      for (const hold of holds) await hold.release();
      await (await last).release();
    });

    it('lists holders and waiters with their key, token, holder and mode', async () => {
      const { one } = at();
      await using hold = await one.write.acquire();
      const { revision, holders, waiters } = await one.inspect();
      expect(waiters).toEqual([]);
      expect(holders).toMatchObject([
        { key: hold.key, fencingToken: hold.fencingToken, mode: 'write', holder: { pid: process.pid } },
      ]);
      expect(revision).toBeGreaterThanOrEqual(hold.fencingToken);
    });

    it('keeps the position on downgrade, and admits the readers directly behind but no writer', async () => {
      const { one, other, untilTickets } = at();
      const order = new Order();
      const writer = await one.write.acquire();
      const behind = order.record('reader', other.read.acquire());
      await untilTickets(2);
      const next = order.record('writer', other.write.acquire());
      await untilTickets(3);
      const last = order.record('last', one.read.acquire());
      await untilTickets(4);

      const reader = await writer.downgrade();

      const inside = await behind;
      expect(order.seen).toEqual(['reader']);
      expect(writer.isHeld()).toBe(false);
      expect(writer.signal.aborted).toBe(false);
      expect(reader.isHeld()).toBe(true);
      expect(reader.toJSON()).toEqual(writer.toJSON());
      expect(modes(await one.inspect())).toEqual({ holders: ['read', 'read'], waiters: ['write', 'read'] });
      expect(await harness.other.store.txn({ if: reader.guard() })).toMatchObject({ succeeded: true });

      await writer.release(); // no-op, because the write hold has already ended
      expect(reader.isHeld()).toBe(true);
      await reader.release();
      await untilTickets(3);
      expect(order.seen).toEqual(['reader']);
      await inside.release();
      await (await next).release();
      await (await last).release();
      expect(order.seen).toEqual(['reader', 'writer', 'last']);
    });

    it('upgrades a sole reader to a writer with a larger token and a new key', async () => {
      const { one, other, untilTickets } = at();
      const reader = await one.read.acquire();

      const writer = await reader.tryUpgrade();

      expect(writer?.isHeld()).toBe(true);
      expect(writer?.fencingToken).toBeGreaterThan(reader.fencingToken);
      expect(writer?.key).not.toBe(reader.key);
      expect(reader.isHeld()).toBe(false);
      expect(reader.signal.aborted).toBe(false);
      expect(await harness.other.store.txn({ if: reader.guard() })).toMatchObject({ succeeded: false });
      expect(modes(await one.inspect())).toEqual({ holders: ['write'], waiters: [] });
      expect(await other.read.tryAcquire()).toBeUndefined();
      await writer?.release();
      await reader.release();
      await untilTickets(0);
    });

    it('does not upgrade a reader while another reader holds the lock', async () => {
      const { one, other } = at();
      await using reader = await one.read.acquire();
      await using second = await other.read.acquire();

      expect(await reader.tryUpgrade()).toBeUndefined();
      expect(await second.tryUpgrade()).toBeUndefined();

      expect(reader.isHeld() && second.isHeld()).toBe(true);
      expect(modes(await one.inspect())).toEqual({ holders: ['read', 'read'], waiters: [] });
    });

    it('does not upgrade a reader while a writer waits behind it', async () => {
      const { one, other, untilTickets } = at();
      // The writer's key sorts first in one iteration and last in the other.
      for (const [own, others] of [
        [one, other],
        [other, one],
      ] as const) {
        const reader = await own.read.acquire();
        const waiting = others.write.acquire();
        await untilTickets(2);

        expect(await reader.tryUpgrade()).toBeUndefined();

        expect(reader.isHeld()).toBe(true);
        await reader.release();
        await (await waiting).release();
      }
    });

    it('upgrades one of two readers once the other has released', async () => {
      const { one, other } = at();
      const reader = await one.read.acquire();
      const second = await other.read.acquire();
      expect(await reader.tryUpgrade()).toBeUndefined();
      await second.release();

      await using writer = await reader.tryUpgrade();

      expect(writer?.isHeld()).toBe(true);
    });

    it('releases the upgraded or downgraded hold when run finishes', async () => {
      const { one, other, untilTickets } = at();
      await one.write.run(async (writer) => {
        const reader = await writer.downgrade();
        await using second = await other.read.tryAcquire();
        expect(second?.isHeld()).toBe(true);
        expect(reader.isHeld()).toBe(true);
      });
      await untilTickets(0);

      const result = await one.read.run(async (reader) => {
        const writer = await reader.tryUpgrade();
        expect(await other.read.tryAcquire()).toBeUndefined();
        const again = await writer?.downgrade();
        expect(again?.isHeld()).toBe(true);
        return 'done';
      });
      expect(result).toBe('done');
      await untilTickets(0);
    });

    it('releases the downgraded hold when run fails', async () => {
      const { one, untilTickets } = at();
      const failing = one.write.run(async (writer) => {
        await writer.downgrade();
        throw new Error('from the body');
      });
      expect(await outcome(failing)).toMatchObject({ message: 'from the body' });
      await untilTickets(0);
    });

    it.each(['downgrade', 'tryUpgrade'] as const)(
      'aborts the signal of the original hold when the hold from %s is lost',
      async (change) => {
        const { one } = at();
        const first = change === 'downgrade' ? await one.write.acquire() : await one.read.acquire();
        const next = 'downgrade' in first ? await first.downgrade() : await first.tryUpgrade();

        await harness.other.store.remove(next!.key);
        expect(await outcome(next!.commit([]))).toMatchObject({ code: 'FENCED_OUT' });

        expect(next!.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
        expect(first.signal.reason).toBe(next!.signal.reason);
      },
    );

    it('rejects run if the downgraded hold was lost', async () => {
      const { one } = at();
      const losing = one.write.run(async (writer) => {
        const reader = await writer.downgrade();
        await harness.other.store.remove(reader.key);
      });
      expect(await outcome(losing)).toMatchObject({ code: 'HOLD_LOST' });
    });

    it('cannot downgrade or upgrade a released or lost hold', async () => {
      const { one } = at();
      const writer = await one.write.acquire();
      await writer.release();
      expect(await outcome(writer.downgrade())).toMatchObject({ code: 'HOLD_LOST' });
      const reader = await one.read.acquire();
      await reader.release();
      expect(await outcome(reader.tryUpgrade())).toMatchObject({ code: 'HOLD_LOST' });
      const removed = await one.read.acquire();
      await harness.other.store.remove(removed.key);
      expect(await outcome(removed.tryUpgrade())).toMatchObject({ code: 'HOLD_LOST' });
      expect(removed.isHeld()).toBe(false);
      const gone = await one.write.acquire();
      await harness.other.store.remove(gone.key);
      expect(await outcome(gone.downgrade())).toMatchObject({ code: 'HOLD_LOST' });
    });
  });

  it('rejects unknown and invalid options', () => {
    expect(() => harness.one.rwLock('options', { lockDelayMs: 5 } as object)).toThrow(TypeError);
    expect(() => harness.one.rwLock('options', { reentrant: 1 } as never)).toThrow(TypeError);
  });
}
