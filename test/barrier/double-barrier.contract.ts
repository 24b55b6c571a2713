import { describe, expect, it } from 'vitest';
import type { NameOrPath } from '../../src/index.js';
import { waitQueuePrefix } from '../../src/base/keys.js';
import { places, Order, Harness, until } from '../lock/harness.js';
import { outcome } from '../lock/observe.js';
import type { Backend } from '../store/contract.js';

/** Defines the tests that a double barrier must pass on every backend. */
export function doubleBarrierContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);

  describe.each(places)('a double barrier %s', (_, newPlace) => {
    const at = (parties: number, place: NameOrPath = newPlace()) => {
      const start = waitQueuePrefix('conclave', 'double-barrier', place);
      const count = async (): Promise<number> => (await harness.keysBelow(`${start}in/`)).length;
      return {
        one: harness.one.doubleBarrier(place, { parties }),
        other: harness.other.doubleBarrier(place, { parties }),
        untilArrived: (wanted: number) => until(count, wanted),
        /** Resolves when the barrier has no keys left. */
        untilGone: () => until(async () => (await harness.keysBelow(start)).length, 0),
      };
    };

    it('admits the parties once all have arrived, and releases them once all leave', async () => {
      const { one, other, untilArrived, untilGone } = at(2);
      const order = new Order();
      const first = order.record('in', one.enter());
      await untilArrived(1);
      expect(order.seen).toEqual([]);
      const [mine, theirs] = await Promise.all([first, other.enter()]);
      expect([mine.index, theirs.index]).toEqual([0, 1]);
      expect(mine.round).toBe(theirs.round);
      expect(mine.signal.aborted).toBe(false);

      const leaving = order.record('out', mine.leave());
      await untilArrived(1);
      expect(order.seen).toEqual(['in']);
      await theirs.leave();
      await leaving;

      await mine.leave(); // idempotent
      await untilGone();
    });

    it('runs the callbacks concurrently in every round', async () => {
      const { one, other, untilGone } = at(3);
      let inside = 0;
      const peak: number[] = [];
      const work = async (): Promise<void> => {
        inside++;
        // Once one party is inside, all the others are inside or about to enter.
        await until(() => Promise.resolve(inside), 3);
        peak.push(inside);
      };
      for (let round = 0; round < 3; round++) {
        inside = 0;
        await Promise.all([one.run(work), one.run(work), other.run(work)]);
      }
      expect(peak).toEqual(Array.from({ length: 9 }, () => 3));
      await untilGone();
    });

    it('can be entered again immediately after leaving', async () => {
      const { one, other, untilGone } = at(2);
      const loop = async (barrier: typeof one): Promise<bigint[]> => {
        const rounds: bigint[] = [];
        for (let i = 0; i < 5; i++) {
          await using pass = await barrier.enter();
          rounds.push(pass.round);
        }
        return rounds;
      };
      const [mine, theirs] = await Promise.all([loop(one), loop(other)]);
      expect(mine).toEqual(theirs);
      expect(new Set(mine).size).toBe(5);
      await untilGone();
    });

    it('rejects a party that arrives while a round is inside or full', async () => {
      const { one, other, untilArrived, untilGone } = at(2);
      const passes = await Promise.all([one.enter(), other.enter()]);
      expect(await outcome(one.enter())).toMatchObject({ code: 'CONFLICT' });
      await untilArrived(2);
      const firstOut = passes[0].leave();
      await untilArrived(1);
      expect(await outcome(other.enter())).toMatchObject({ code: 'CONFLICT' });
      await passes[1].leave();
      await firstOut;

      const all = await Promise.allSettled([one, other, one, other, one].map(async (each) => each.enter()));
      const entered = all.filter((each) => each.status === 'fulfilled').map(({ value }) => value);
      expect(entered).toHaveLength(2);
      for (const each of all)
        if (each.status === 'rejected') expect(each.reason).toMatchObject({ code: 'CONFLICT' });
      await Promise.all(entered.map((pass) => pass.leave()));
      await untilGone();
    });

    it('does not count a party that timed out', async () => {
      const { one, other, untilArrived, untilGone } = at(2);
      expect(await outcome(one.enter({ timeoutMs: 30 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
      const waiting = one.enter();
      await untilArrived(1);
      const passes = await Promise.all([waiting, other.enter()]);
      await Promise.all(passes.map((pass) => pass.leave()));
      await untilGone();
    });

    it('breaks on leave if a party closed without leaving, and identifies that party', async () => {
      const place = newPlace();
      const { one, untilArrived, untilGone } = at(3, place);
      const gone = harness.another();
      const [mine, another, theirs] = await Promise.all([
        one.enter(),
        one.enter(),
        gone.doubleBarrier(place, { parties: 3 }).enter(),
      ]);
      const leaving = outcome(mine.leave());
      await untilArrived(2);

      await gone.close();

      expect(theirs.signal.reason).toMatchObject({ code: 'CLOSED' });
      const broken = { code: 'BROKEN_BARRIER', key: theirs.key };
      expect(await leaving).toMatchObject(broken);
      expect(await outcome(another.leave())).toMatchObject(broken);
      await untilGone();
      const { one: again, other, untilGone: untilAllGone } = at(2, place);
      const passes = await Promise.all([again.enter(), other.enter()]);
      await Promise.all(passes.map((pass) => pass.leave()));
      await untilAllGone();
    });

    it('breaks for the other parties if one times out while leaving', async () => {
      const { one, other, untilArrived, untilGone } = at(2);
      const [mine, theirs] = await Promise.all([one.enter(), other.enter()]);
      expect(await outcome(mine.leave({ timeoutMs: 0 }))).toMatchObject({
        code: 'WAIT_TIMEOUT',
        message: expect.stringMatching(/ 1\D+2\b/) as unknown,
      });
      await untilArrived(1);
      expect(await outcome(theirs.leave())).toMatchObject({ code: 'BROKEN_BARRIER', key: mine.key });
      await untilGone();
    });

    it('rejects run with the error of its callback, and breaks for the other parties', async () => {
      const { one, other, untilGone } = at(2);
      const oops = new Error('oops');
      const failing = outcome(
        one.run(() => {
          throw oops;
        }),
      );
      expect(await outcome(other.run(() => {}))).toMatchObject({ code: 'BROKEN_BARRIER' });
      expect(await failing).toBe(oops);
      await untilGone();
    });

    it('leaves without waiting if the signal of run aborts during the callback', async () => {
      const { one, other, untilGone } = at(2);
      const stop = new AbortController();
      const stopped = outcome(
        one.run(
          () => {
            stop.abort('stop');
          },
          { signal: stop.signal },
        ),
      );
      const theirs = await other.enter();
      expect(await stopped).toBe('stop');
      expect(await outcome(theirs.leave())).toMatchObject({ code: 'BROKEN_BARRIER' });
      await untilGone();
    });

    it('reports the number of arrivals', async () => {
      const { one, other, untilArrived, untilGone } = at(2);
      const waiting = one.enter();
      await untilArrived(1);
      const seen: number[] = [];
      let theirs: ReturnType<typeof other.enter> | undefined;
      for await (const { arrived } of other.observe()) {
        seen.push(arrived);
        theirs ??= other.enter();
        if (arrived === 0) break;
      }
      expect(seen).toEqual([1, 2, 0]);
      await Promise.all([(await waiting).leave(), (await theirs)?.leave()]);
      await untilGone();
    });
  });
}
