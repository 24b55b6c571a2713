import { describe, expect, it } from 'vitest';
import type { CountDownLatch, NameOrPath } from '../../src/index.js';
import { waitQueuePrefix } from '../../src/base/keys.js';
import { places, Order, Harness } from '../lock/harness.js';
import { outcome } from '../lock/observe.js';
import type { Backend } from '../store/contract.js';

/** Defines the tests that a latch must pass on every backend. */
export function latchContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);

  describe.each(places)('a latch %s', (_, newPlace) => {
    const at = (
      count: number,
      place: NameOrPath = newPlace(),
    ): { one: CountDownLatch; other: CountDownLatch; start: string } => ({
      one: harness.one.latch(place, { count }),
      other: harness.other.latch(place, { count }),
      start: waitQueuePrefix('conclave', 'latch', place),
    });

    it('opens for current and later waiters once the count is reached', async () => {
      const { one, other } = at(3);
      const order = new Order();
      const waiting = [order.record('one', one.wait()), order.record('other', other.wait())];
      expect(await one.remaining()).toBe(3);
      expect(await one.arrive()).toBe(true);
      expect(await other.arrive()).toBe(true);
      expect(await other.remaining()).toBe(1);
      expect(await outcome(one.wait({ timeoutMs: 0 }))).toMatchObject({
        code: 'WAIT_TIMEOUT',
        message: expect.stringMatching(/ 2\D+3\b/) as unknown,
      });
      expect(order.seen).toEqual([]);

      await other.arrive();

      await Promise.all(waiting);
      await one.wait({ timeoutMs: 0 });
      expect(await one.remaining()).toBe(0);
      await one.reset();
    });

    it('counts an id once across all clients', async () => {
      const { one, other } = at(2);
      expect(await one.arrive('a/b')).toBe(true);
      expect(await one.arrive('a/b')).toBe(false);
      expect(await other.arrive('a/b')).toBe(false);
      expect(await one.remaining()).toBe(1);
      const both = await Promise.all([one.arrive('c'), other.arrive('c')]);
      expect(both.sort()).toEqual([false, true]);
      await other.wait({ timeoutMs: 0 });
      await one.reset();
    });

    it('stays open and accepts further arrivals', async () => {
      const { one, other } = at(1);
      await Promise.all([one.arrive(), other.arrive(), one.arrive()]);
      await one.wait();
      expect(await one.remaining()).toBe(0);
      await one.reset();
    });

    it('starts over after a reset, which leaves no keys', async () => {
      const { one, other, start } = at(2);
      await one.arrive('a');
      const waiting = outcome(other.wait());
      await one.arrive('b');
      expect(await waiting).toBeUndefined();

      await other.reset();

      expect(await harness.keysBelow(start)).toEqual([]);
      expect(await one.remaining()).toBe(2);
      expect(await one.arrive('a')).toBe(true); // counts toward the new latch
      expect(await other.remaining()).toBe(1);
      await one.reset();
      await one.reset(); // no-op
    });

    it('rejects its waiters on reset', async () => {
      const { one, other } = at(2);
      await one.arrive();
      const waiting = outcome(other.wait());
      await harness.other.store.get('any');
      await one.reset();
      // If the reset came before the wait started, the wait applies to the next latch.
      await one.arrive();
      await one.arrive();
      const result = await waiting;
      if (result !== undefined) expect(result).toMatchObject({ code: 'CONFLICT' });
      await one.reset();
    });

    it('rejects a client whose count differs from the stored count', async () => {
      const place = newPlace();
      const first = harness.one.latch(place, { count: 2 });
      const other = harness.other.latch(place, { count: 3 });
      await first.arrive();
      const attempts = [other.arrive(), other.wait(), other.remaining(), other.observe().next()].map(
        (attempt: Promise<unknown>) => outcome(attempt),
      );
      for (const attempt of attempts) expect(await attempt).toMatchObject({ code: 'CONFLICT' });
      expect(await first.remaining()).toBe(1);
      await first.reset();
    });

    it('reports its progress, starting with the current state', async () => {
      const { one, other } = at(2);
      await one.arrive();
      const seen: number[] = [];
      let revision = 0n;
      const observing = (async () => {
        for await (const progress of other.observe()) {
          expect(progress.revision).toBeGreaterThan(revision);
          ({ revision } = progress);
          expect(progress.count).toBe(2);
          seen.push(progress.arrived);
          if (seen.length === 1) await one.arrive();
          if (seen.length === 2) await one.reset();
          if (seen.length === 3) return;
        }
      })();
      await observing;
      expect(seen).toEqual([1, 2, 0]);
    });
  });
}
